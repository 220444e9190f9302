"""A member that answers each request with the next piece of a script, and remembers what it was asked."""

import asyncio
from collections.abc import AsyncIterator, Iterator
from contextlib import asynccontextmanager, closing, contextmanager
from typing import Final

from etcdkit.base.log import silent_logger
from etcdkit.proxy.v2.upstream import Upstream, UpstreamTimeouts
from etcdkit.transport.tls import Credentials, TlsClient, TlsSettings

HELLO: Final = b"HTTP/1.1 200 OK\r\nX-Etcd-Index: 7\r\nContent-Length: 5\r\n\r\nhello"


class Scripted:
    """`requests` has head and body of each request; `connections` counts them."""

    def __init__(self, *answers: bytes) -> None:
        """An empty answer closes the connection. One that ends with `...` is cut off there."""
        self._answers = list(answers)
        self.url = ""
        self.requests: list[str] = []
        self.connections = 0

    async def serve(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        self.connections += 1
        try:
            while True:
                head = (await reader.readuntil(b"\r\n\r\n")).decode()
                length = int(head.partition("content-length: ")[2].partition("\r\n")[0] or "0")
                self.requests.append(head + (await reader.readexactly(length)).decode())
                answer = self._answers.pop(0)
                writer.write(answer.removesuffix(b"..."))
                if not answer or answer.endswith(b"..."):
                    return
        except asyncio.IncompleteReadError:
            pass
        finally:
            writer.close()


@asynccontextmanager
async def scripted(*answers: bytes) -> AsyncIterator[Scripted]:
    member = Scripted(*answers)
    server = await asyncio.start_server(member.serve, "127.0.0.1", 0)
    member.url = f"http://127.0.0.1:{server.sockets[0].getsockname()[1]}"
    try:
        yield member
    finally:
        server.close()


@contextmanager
def open_upstream(read_seconds: float | None = None) -> Iterator[Upstream]:
    tls = TlsClient(Credentials(TlsSettings(), silent_logger()), loop=asyncio.get_running_loop())
    with closing(Upstream(tls, UpstreamTimeouts(dial=None, write=None, read=read_seconds))) as upstream:
        yield upstream
