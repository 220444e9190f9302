"""Reading a member's memory from /metrics."""

import ssl
import threading
from collections.abc import Iterator
from contextlib import contextmanager
from http.server import BaseHTTPRequestHandler, HTTPServer
from pathlib import Path

import pytest

from etcdkit.admin.member_metrics import NoMetrics, read_resident_bytes
from etcdkit.client.tls import default_context
from tests.support.certificates import Authority
from tests.support.patience import PATIENCE_SECONDS


@contextmanager
def member_with(metrics: bytes, tls: ssl.SSLContext | None = None) -> Iterator[str]:
    """Serve this text for one request of HTTP/1.1."""

    class Handler(BaseHTTPRequestHandler):
        def do_GET(self) -> None:
            speaks_http_1 = tls is None or self.connection.selected_alpn_protocol() == "http/1.1"
            self.send_response(200)
            self.end_headers()
            self.wfile.write(metrics if speaks_http_1 and self.path == "/metrics" else b"")

        def log_message(self, format: str, *arguments: object) -> None:
            pass

    with HTTPServer(("127.0.0.1", 0), Handler) as server:
        if tls is not None:
            server.socket = tls.wrap_socket(server.socket, server_side=True)
        thread = threading.Thread(target=server.handle_request)
        thread.start()
        yield f"127.0.0.1:{server.server_port}"
        thread.join()


@pytest.mark.parametrize("scheme", ["", "http://"])
def test_it_is_one_of_the_metrics(scheme: str) -> None:
    with member_with(b"# HELP process_resident_memory_bytes x\nprocess_resident_memory_bytes 4.2e+07\n") as endpoint:
        assert read_resident_bytes(scheme + endpoint, None, seconds=PATIENCE_SECONDS) == 42e6


def test_with_tls_the_context_of_the_grpc_clients_serves(tmp_path: Path) -> None:
    authority = Authority(tmp_path, "ca")
    pair = authority.issue("server")
    theirs = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    theirs.load_cert_chain(pair.cert, pair.key)
    theirs.set_alpn_protocols(["h2", "http/1.1"])
    ours = default_context(str(authority.cert))
    ours.set_alpn_protocols(["h2"])
    with member_with(b"process_resident_memory_bytes 1\n", theirs) as endpoint:
        assert read_resident_bytes(endpoint, ours, seconds=PATIENCE_SECONDS) == 1


def test_a_server_may_not_tell_it() -> None:
    with (
        member_with(b"up 1\n") as endpoint,
        pytest.raises(NoMetrics, match="^could not find: process_resident_memory_bytes$"),
    ):
        read_resident_bytes(endpoint, None, seconds=PATIENCE_SECONDS)


def test_there_may_be_no_server() -> None:
    with pytest.raises(NoMetrics, match="^fetch error: dial tcp 127.0.0.1:1: connect: connection refused$"):
        read_resident_bytes("127.0.0.1:1", None, seconds=PATIENCE_SECONDS)
