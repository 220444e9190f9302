"""A discovery service with TLS, a proxy before it, and members that use it."""

import asyncio
import json
import ssl
import urllib.request
from collections.abc import AsyncIterator, Iterator
from contextlib import asynccontextmanager, contextmanager, suppress
from pathlib import Path

from etcdkit.client.tls import default_context
from tests.compat.security.tls_member import start_secure
from tests.support.certificates import Authority, Pair
from tests.support.etcdctl import real_ctl
from tests.support.harness import EtcdProcess, start_etcd
from tests.support.ours import ours_binary
from tests.support.patience import PATIENCE_SECONDS

READY = "ready to serve client requests"


class Service:
    """A member with TLS, a token of size 1 in both kinds of keys, and where its authority's certificate is."""

    def __init__(self, etcd: EtcdProcess, authority: Authority, pair: Pair) -> None:
        self.etcd = etcd
        self.authority = authority
        self.pair = pair
        self.url = f"https://127.0.0.1:{etcd.port}"

    def ctl(self, *arguments: str, user: str = "") -> str:
        flags = [f"--cacert={self.authority.cert}", f"--cert={self.pair.cert}", f"--key={self.pair.key}"]
        return real_ctl(self.url, *flags, *([f"--user={user}"] if user else []), *arguments)

    def make_v2_token(self, name: str) -> str:
        url = f"{self.url}/v2/keys/{name}"
        context = default_context(str(self.authority.cert))
        request = urllib.request.Request(f"{url}/_config/size", data=b"value=1", method="PUT")
        with urllib.request.urlopen(request, context=context, timeout=PATIENCE_SECONDS) as answer:
            assert answer.status == 201
        return url

    def v2_registrations(self, url: str) -> list[str]:
        context = default_context(str(self.authority.cert))
        with urllib.request.urlopen(url, context=context, timeout=PATIENCE_SECONDS) as answer:
            nodes = json.loads(answer.read())["node"].get("nodes", [])
        return [node["value"] for node in nodes]


@contextmanager
def running_service(folder: Path) -> Iterator[Service]:
    """A real one with TLS, and nothing else to ask of its clients."""
    authority = Authority(folder, "ca")
    pair = authority.issue("server")
    with start_secure(folder, "real", [*pair.flags(), "--enable-v2"]) as etcd:
        yield Service(etcd, authority, pair)


class Proxy:
    """Invariant: `asked` has the first line of each request."""

    def __init__(self) -> None:
        self.asked: list[str] = []
        self.heads: list[str] = []
        self.url = ""
        self._tasks: set[asyncio.Task[None]] = set()

    def accept(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        self._tasks.add(asyncio.ensure_future(self._serve(reader, writer)))

    async def _serve(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        with suppress(OSError, asyncio.IncompleteReadError), _dropped(writer):
            head = (await reader.readuntil(b"\r\n\r\n")).decode()
            self.heads.append(head)
            self.asked.append(head.partition("\r\n")[0])
            host, _, port = head.split(" ")[1].rpartition(":")
            there, to_there = await asyncio.open_connection(host, int(port))
            with _dropped(to_there):
                writer.write(b"HTTP/1.1 200 Connection established\r\n\r\n")
                await asyncio.gather(_copy(reader, to_there), _copy(there, writer))

    async def finish(self) -> None:
        for task in self._tasks:
            task.cancel()
        await asyncio.gather(*self._tasks, return_exceptions=True)


@contextmanager
def _dropped(writer: asyncio.StreamWriter) -> Iterator[None]:
    """Whatever happens, the connection does not outlive this."""
    try:
        yield
    finally:
        writer.transport.abort()


async def _copy(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
    with suppress(OSError):
        while data := await reader.read(65536):
            writer.write(data)
            await writer.drain()
    writer.transport.abort()


@asynccontextmanager
async def running_proxy(pair: Pair | None) -> AsyncIterator[Proxy]:
    context: ssl.SSLContext | None = None
    if pair is not None:
        context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
        context.load_cert_chain(pair.cert, pair.key)
    proxy = Proxy()
    server = await asyncio.start_server(proxy.accept, "127.0.0.1", 0, ssl=context)
    port = server.sockets[0].getsockname()[1]
    proxy.url = f"{'http' if pair is None else 'https'}://u:p%20w@127.0.0.1:{port}"
    try:
        yield proxy
    finally:
        server.close()
        await proxy.finish()
        await server.wait_closed()
        await asyncio.sleep(0)  # transports tell of their end in the next turn


def start_member(folder: Path, extra: dict[str, str], *flags: str, binary: Path | None = None) -> EtcdProcess:
    """It is not forked: the variables of the test, which may name a proxy, must not reach it."""
    binary = binary or ours_binary("etcd")
    return start_etcd(
        folder, name="m", binary=binary, initial_cluster="", flags=flags, environment=extra, wait=False, is_forked=False
    )


def run_member_until(text: str, folder: Path, extra: dict[str, str], *flags: str) -> Path:
    """Run a member of ours until it says `text`, and return its log. One that is ready ends when it is asked to."""
    member = start_member(folder, extra, *flags)
    try:
        member.wait_logged(text)
    finally:
        member.process.terminate() if text == READY else member.process.kill()
        member.process.wait(PATIENCE_SECONDS)
    return member.log_path
