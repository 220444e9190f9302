"""Which implementation of HTTP/2 a member and the gRPC proxy use, and how they say so."""

import json
import subprocess
import sys
import urllib.request

import pytest

from etcdkit import Client
from etcdkit.transport.http2.choice import BINDING, VARIABLE, find_binding_fault
from etcdkit.transport.http2.server import IMPLEMENTATION
from tests.support.compat.proxies import running_proxy
from tests.support.harness import clean_environment, free_port, start_etcd
from tests.support.ours import ours_binary
from tests.support.patience import PATIENCE_SECONDS

needs_binding = pytest.mark.skipif(bool(find_binding_fault()), reason="needs the binding to libnghttp2")


@pytest.fixture
def without_binding(tmp_path):
    """An `etcd` for which the binding does not load."""
    path = tmp_path / "etcd-without-binding"
    code = f"import sys\nsys.modules[{BINDING!r}] = None\nfrom etcdkit.cli.programs import etcd\netcd()\n"
    path.write_text(f"#!{sys.executable}\n{code}")
    path.chmod(0o755)
    return path


def build_metric(member):
    with urllib.request.urlopen(f"{member.client_url}/metrics", timeout=PATIENCE_SECONDS) as response:
        return [line for line in response.read().decode().splitlines() if line.startswith("etcdkit_build_info")]


def warnings_in(log_path):
    lines = [json.loads(line) for line in log_path.read_text().splitlines() if "HTTP/2 runs in pure Python" in line]
    assert all(line["level"] == "warn" for line in lines)
    return [line["advice"] for line in lines]


def run_version(binary, wanted):
    environment = clean_environment({VARIABLE: wanted})
    return subprocess.run([binary, "--version"], env=environment, capture_output=True, text=True, check=False)


def test_without_the_binding_a_member_and_a_proxy_serve_and_warn_once(without_binding, tmp_path):
    address = f"127.0.0.1:{free_port()}"
    with start_etcd(tmp_path, binary=without_binding, environment={VARIABLE: ""}) as member:
        words = ["grpc-proxy", "start", f"--endpoints={member.endpoint}", f"--listen-addr={address}"]
        with running_proxy(without_binding, words, tmp_path / "proxy.log", ready="started gRPC proxy") as proxy:
            with Client(address, timeout=PATIENCE_SECONDS) as client:
                client.put("key", "value")
                assert client.get("key").value == b"value"
        assert build_metric(member) == ['etcdkit_build_info{http2="h2"} 1']

    for log_path in (member.log_path, proxy.log_path):
        [advice] = warnings_in(log_path)
        assert "libnghttp2" in advice and "pip" in advice and "[server]" in advice
    assert "etcdkit HTTP/2: h2" in run_version(without_binding, "").stdout.splitlines()


@pytest.mark.parametrize("wanted", ["nghttp2", "nghttp"])
def test_a_member_that_must_use_the_binding_does_not_start_without_it(without_binding, wanted):
    done = run_version(without_binding, wanted)

    assert (done.returncode, done.stderr.count("\n")) == (1, 1)
    assert done.stderr.startswith(f"etcd needs a compiled installation for ETCDKIT_HTTP2={wanted}: install ")


@needs_binding
@pytest.mark.parametrize(("wanted", "used", "advice"), [("", "nghttp2", []), ("h2", "h2", ["unset ETCDKIT_HTTP2"])])
def test_with_the_binding_only_the_variable_selects_h2(wanted, used, advice, tmp_path):
    with start_etcd(tmp_path, binary=ours_binary("etcd"), environment={VARIABLE: wanted}) as member:
        assert build_metric(member) == [f'etcdkit_build_info{{http2="{used}"}} 1']
        doctor = [ours_binary("etcdctl"), f"--endpoints={member.endpoint}", "--command-timeout=4m", "doctor"]
        findings = subprocess.run(doctor, env=clean_environment(), capture_output=True, text=True, check=False).stdout
        assert findings and ("serves HTTP/2 in pure Python" in findings) == (used == "h2")

    assert warnings_in(member.log_path) == advice
    assert f"etcdkit HTTP/2: {used}" in run_version(ours_binary("etcd"), wanted).stdout.splitlines()


@pytest.mark.parametrize("is_forked", [True, False])
def test_members_of_the_tests_follow_the_variable(is_forked, tmp_path):
    with start_etcd(tmp_path, binary=ours_binary("etcd"), is_forked=is_forked) as member:
        assert build_metric(member) == [f'etcdkit_build_info{{http2="{IMPLEMENTATION}"}} 1']
