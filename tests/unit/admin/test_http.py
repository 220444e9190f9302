"""One request, one answer; what goes wrong has Go's words."""

import socket
import ssl
import threading
from math import inf
from pathlib import Path
from time import monotonic

import pytest

from etcdkit.admin.http import HttpMessage, Limits, NoResponse, TlsMaker, exchange
from etcdkit.base.go.urls import parse_url
from etcdkit.client.tls import default_context
from etcdkit.transport.http1.request_head import HttpAnswer
from tests.support.certificates import Authority
from tests.support.harness import free_port
from tests.support.patience import PATIENCE_SECONDS
from tests.unit.admin.plain_http import no_tls
from tests.unit.cli.etcdctl2.fake_member import answer, member_with

NO_LIMITS = Limits(head=inf, whole=inf, dial=inf)
BROKEN = "net/http: HTTP/1.x transport connection broken: "


def fetch(url: str, limits: Limits = NO_LIMITS) -> HttpAnswer:
    tls: TlsMaker = no_tls  # type: ignore[assignment]
    return exchange(parse_url(url), HttpMessage("GET", "/x?a=b"), limits=limits, tls=tls)


def failure(url: str, limits: Limits = NO_LIMITS) -> tuple[str, bool]:
    with pytest.raises(NoResponse) as error:
        fetch(url, limits)
    return str(error.value), error.value.is_connection


def test_answers_with_and_without_a_length() -> None:
    chunked = b"HTTP/1.1 100 Continue\r\n\r\nHTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n3\r\nabc\r\n0\r\n\r\n"
    with member_with(answer(b"abc", X_Etcd_Index="7"), b"HTTP/1.1 200 OK\r\n\r\nabc", chunked) as member:
        assert fetch(member.url) == HttpAnswer(200, {"content-length": "3", "x-etcd-index": "7"}, b"abc")
        assert fetch(member.url) == HttpAnswer(200, {}, b"abc")
        assert fetch(member.url).body == b"abc"
    assert member.requests == ["GET /x?a=b"] * 3


@pytest.mark.parametrize(
    ("given", "text"),
    [
        (b"", "EOF"),
        (b"garbage\r\n\r\n", f'{BROKEN}malformed HTTP response "garbage"'),
        (b"HTTP/1.1 200", f"{BROKEN}unexpected EOF"),
        (b"HTTP/1.1 200 OK\r\nContent-Length: 10\r\n\r\nabc", "unexpected EOF"),
    ],
)
def test_broken_answers(given: bytes, text: str) -> None:
    with member_with(given) as member:
        assert failure(member.url) == (text, False)


def test_servers_that_are_not_there(tmp_path: Path) -> None:
    port = free_port()
    assert failure(f"http://127.0.0.1:{port}") == (f"dial tcp 127.0.0.1:{port}: connect: connection refused", True)
    assert failure("ftp://127.0.0.1:1") == ('unsupported protocol scheme "ftp"', False)
    assert failure("http://a..b:1") == ("dial tcp: lookup a..b: no such host", True)
    assert failure("unix://nosuch:1") == ("dial unix nosuch:1: connect: no such file or directory", True)


def test_every_wait_ends() -> None:
    with member_with(answer(b"late")) as member:
        with pytest.raises(TimeoutError):
            fetch(member.url, NO_LIMITS._replace(head=monotonic() - 1))
        with pytest.raises(TimeoutError):
            fetch(member.url, NO_LIMITS._replace(whole=monotonic() - 1))
        fetch(member.url)


def refuse_certificate(listener: socket.socket, context: ssl.SSLContext) -> None:
    """Take one connection, refuse its client, and read what it sends, so that the refusal is not lost."""
    incoming, outgoing = ssl.MemoryBIO(), ssl.MemoryBIO()
    tls = context.wrap_bio(incoming, outgoing, server_side=True)
    connection, _ = listener.accept()
    with connection:
        connection.settimeout(PATIENCE_SECONDS)
        is_refused = False
        while not is_refused:
            try:
                tls.do_handshake()
            except ssl.SSLWantReadError:
                pass
            except ssl.SSLError:
                is_refused = True
            connection.sendall(outgoing.read())
            if not is_refused:
                incoming.write(connection.recv(65536))
        connection.shutdown(socket.SHUT_WR)
        while connection.recv(65536):
            pass


def test_a_server_that_wants_a_certificate_says_so(tmp_path: Path) -> None:
    authority = Authority(tmp_path, "ca")
    pair = authority.issue("server")
    wanting = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    wanting.load_cert_chain(pair.cert, pair.key)
    wanting.verify_mode = ssl.CERT_REQUIRED
    trusting = default_context(str(authority.cert))
    with socket.create_server(("127.0.0.1", 0)) as listener:
        thread = threading.Thread(target=refuse_certificate, args=(listener, wanting))
        thread.start()
        url = parse_url(f"https://127.0.0.1:{listener.getsockname()[1]}")
        with pytest.raises(NoResponse) as error:
            exchange(url, HttpMessage("GET", "/"), limits=NO_LIMITS, tls=lambda host: (trusting, host))
        thread.join()
    assert str(error.value) == "remote error: tls: certificate required"
    assert not error.value.is_connection
