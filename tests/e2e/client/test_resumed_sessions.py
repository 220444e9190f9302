"""Every port of every program refuses a revoked certificate that resumes its session."""

import socket
import subprocess
from contextlib import ExitStack

import pytest

from tests.support.certificates import Authority
from tests.support.harness import free_port, start_etcd
from tests.support.ours import ours_binary
from tests.support.patience import wait_until
from tests.support.resuming_client import HTTP1, HTTP2, ResumingClient

pytestmark = pytest.mark.slow

PORTS = ("client", "client http", "peer", "metrics", "grpc-proxy", "metrics of grpc-proxy", "v2 proxy")


def is_open(port):
    with socket.socket() as probe:
        return probe.connect_ex(("127.0.0.1", port)) == 0


@pytest.fixture(scope="module")
def cluster(tmp_path_factory):
    """Yield the CA, its CRL, and the ports by name."""
    folder = tmp_path_factory.mktemp("resumed")
    authority = Authority(folder, "ca")
    pair, crl = authority.issue("server"), authority.revoke(folder / "crl", [])
    ports = {name: free_port() for name in PORTS}
    url = {name: f"https://127.0.0.1:{port}" for name, port in ports.items()}
    tls = [*pair.flags(), f"--trusted-ca-file={authority.cert}", f"--client-crl-file={crl}"]
    peer_tls = [*pair.flags("peer-"), f"--peer-trusted-ca-file={authority.cert}", f"--peer-crl-file={crl}"]
    with ExitStack() as stack:

        def start(*arguments):
            process = stack.enter_context(subprocess.Popen([ours_binary("etcd"), *arguments], cwd=folder))
            stack.callback(process.kill)

        plain = stack.enter_context(start_etcd(folder, name="plain", binary=ours_binary("etcd")))
        start(
            *tls,
            *peer_tls,
            f"--listen-client-urls={url['client']}",
            f"--advertise-client-urls={url['client']}",
            f"--listen-client-http-urls={url['client http']}",
            f"--listen-metrics-urls={url['metrics']}",
            f"--listen-peer-urls={url['peer']}",
            f"--initial-advertise-peer-urls={url['peer']}",
            f"--initial-cluster=default={url['peer']}",
        )
        start(
            "grpc-proxy",
            "start",
            *tls,
            f"--endpoints={plain.endpoint}",
            f"--listen-addr=127.0.0.1:{ports['grpc-proxy']}",
            f"--metrics-addr={url['metrics of grpc-proxy']}",
        )
        start(
            *tls,
            "--proxy=on",
            "--data-dir=proxy",
            f"--listen-client-urls={url['v2 proxy']}",
            f"--initial-cluster=plain={plain.peer_url}",
        )
        wait_until(lambda: all(map(is_open, ports.values())), "all ports are open")
        yield authority, crl, ports


@pytest.mark.parametrize("name", PORTS)
def test_a_revoked_certificate_does_not_resume(cluster, name):
    authority, crl, ports = cluster
    pair = authority.issue("client")
    client, request = ResumingClient(pair), HTTP2 if name == "client" else HTTP1
    assert [client.visit(ports[name], request) for _ in range(2)] == ["full", "resumed"]

    authority.revoke(crl, [pair])

    assert [client.visit(ports[name], request) for _ in range(3)] == ["refused"] * 3
