"""The proxies know every flag of upstream's."""

import re
import subprocess

import pytest

from etcdkit.cli.etcd.proxy_command import PROXIES
from tests.support.machine import GO_VERSIONS, go_etcd
from tests.support.ours import ours_binary
from tests.support.patience import PATIENCE_SECONDS


@pytest.mark.parametrize("version", GO_VERSIONS)
@pytest.mark.parametrize("proxy", PROXIES)
def test_every_flag_is_known(proxy, version):
    page = subprocess.check_output([go_etcd(version) / "etcd", proxy, "start", "--help"], text=True)
    upstream = set(re.findall(r"(?m)^ +--([\w-]+)", page))

    assert "endpoints" in upstream
    assert upstream <= {flag.name for flag in PROXIES[proxy].flags}


def test_an_ignored_flag_causes_a_warning():
    # The invalid TTL makes the proxy exit.
    command = [ours_binary("etcd"), "grpc-proxy", "start", "--experimental-enable-grpc-logging", "--resolver-ttl=1"]
    done = subprocess.run(command, capture_output=True, text=True, timeout=PATIENCE_SECONDS, check=False)

    assert "ignoring --experimental-enable-grpc-logging" in done.stderr
    assert "invalid resolver-prefix" in done.stderr
