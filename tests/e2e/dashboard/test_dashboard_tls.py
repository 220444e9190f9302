"""The dashboard of members that speak TLS, with Go's etcd among them: `make browser`."""

import json
import subprocess
from pathlib import Path
from typing import Any

import pytest

from etcdkit.base.version import RELEASE
from tests.support.harness import clean_environment
from tests.support.harness_cluster import start_etcd_cluster
from tests.support.lent_dashboard import lent
from tests.support.ours import ours_binary
from tests.support.patience import PATIENCE_SECONDS, wait_until
from tests.support.printed import wait_printed
from tests.support.reference import reference_binary

pytestmark = [pytest.mark.slow(order=5), pytest.mark.needs("curl")]


def ask(address: str, secret: str, *options: str) -> Any:
    """Return the answer to `overview` once it has all members: on a busy machine, one may miss its two seconds."""

    def whole() -> Any:
        overview = ask_once(address, secret, *options)
        return (
            all(each.get("version") and "puts" in each.get("numbers", ()) for each in overview["members"]) and overview
        )

    return wait_until(whole, "all members have answered")


def ask_once(address: str, secret: str, *options: str) -> Any:
    command = ["curl", "-sS", "-f", *options, "-H", f"X-Etcd-Dashboard: {secret}", "-d", "{}", f"{address}api/overview"]
    done = subprocess.run(
        command, capture_output=True, env=clean_environment(), timeout=PATIENCE_SECONDS, check=False, text=True
    )
    assert done.returncode == 0, done.stderr
    return json.loads(done.stdout)


def test_all_members_are_reached(tmp_path: Path) -> None:
    with start_etcd_cluster(
        tmp_path,
        3,
        binaries=[ours_binary("etcd"), ours_binary("etcd"), reference_binary("etcd")],
        tls=True,
        steady=True,
    ) as cluster:
        for member in cluster.members:
            wait_printed(cluster, member, "OK\n", "put", "a", "b")
        authority = cluster.tls.authority
        ours = cluster.members[0]
        trust = f"--cacert={authority.cert}"
        found = [
            ask(f"{ours.client_url}/dashboard/", "1", "--cacert", str(authority.cert), version)
            for version in ("--http1.1", "--http2")
        ]
        with lent(ours.client_url, trust) as address:
            page, _, secret = address.partition("#secret=")
            found.append(ask(page, secret))
        for overview in found:
            assert overview["verdict"]["text"] == "Healthy: tolerates 1 failure", overview["members"]
            assert {member["version"] for member in overview["members"]} == {"3.5.37", "3.5.1"}
            assert sorted(member["release"] for member in overview["members"]) == ["", RELEASE, RELEASE]
            assert all("puts" in member["numbers"] for member in overview["members"])
