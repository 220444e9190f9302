"""Proxies that do not do what they are asked. Those that do: tests/compat/discovery/test_discovery_tls_real.py."""

import asyncio

import pytest

from etcdkit.base.log import silent_logger
from etcdkit.transport.http1.fetch import HttpFailed, fetch
from etcdkit.transport.tls import Credentials, TlsClient, TlsSettings
from tests.support.patience import PATIENCE_SECONDS

TARGET = "https://discovery.invalid/v2/keys/t"


def tunnel(answer: bytes) -> str:
    """Ask a proxy that says `answer` and hangs up; return what it was asked."""
    asked: list[bytes] = []

    async def serve(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        asked.append(await reader.readuntil(b"\r\n\r\n"))
        writer.write(answer)
        writer.close()
        await writer.wait_closed()

    async def scenario() -> None:
        server = await asyncio.start_server(serve, "127.0.0.1", 0)
        async with server:
            proxy = f"http://127.0.0.1:{server.sockets[0].getsockname()[1]}"
            tls = TlsClient(Credentials(TlsSettings(), silent_logger()), loop=asyncio.get_running_loop())
            await fetch(TARGET, proxy=proxy, tls=tls, timeout_seconds=PATIENCE_SECONDS)

    with pytest.raises(OSError) as caught:
        asyncio.run(scenario())
    assert isinstance(caught.value, HttpFailed), caught.value
    assert asked[0].startswith(b"CONNECT discovery.invalid:443 HTTP/1.1\r\nHost: discovery.invalid:443\r\n")
    return str(caught.value)


@pytest.mark.parametrize(
    ("answer", "reason"),
    [
        (b"HTTP/1.1 502 Bad Gateway\r\n\r\n", "Bad Gateway"),
        (b"HTTP/1.1 407\r\n\r\n", "Proxy Authentication Required"),
        (b"HTTP/1.1 200 OK\r\nX: y", "unexpected EOF"),
        (b"", "unexpected EOF"),
        (b"HTTP/1.1 200 OK\r\nX: " + b"x" * 100_000, "longer than allowed"),
    ],
)
def test_a_proxy_that_does_not_connect(answer: bytes, reason: str) -> None:
    text = tunnel(answer)
    assert text.startswith("CONNECT discovery.invalid:443: ") and reason in text
