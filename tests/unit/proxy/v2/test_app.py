"""What the v2 proxy does with a request, by what members do with it."""

import asyncio
import random
from collections.abc import Sequence

import pytest
from starlette.types import Message

from etcdkit.base.log import silent_logger
from etcdkit.proxy.v2.app import V2Proxy
from etcdkit.proxy.v2.director import Director
from tests.support.patience import PATIENCE_SECONDS
from tests.unit.proxy.v2.scripted import HELLO, Scripted, open_upstream, scripted

CUT_OFF = b"HTTP/1.1 200 OK\r\nContent-Length: 9\r\n\r\nhello..."


class Unshuffled(random.Random):
    def shuffle(self, x: object) -> None:
        pass


class Client:
    """One request; `sent` is the answer. It stays until the answer is complete, or `leaves`."""

    def __init__(self, method: str = "GET", body: bytes = b"") -> None:
        self._method = method
        self._coming: list[Message] = [{"type": "http.request", "body": body}]
        self.sent: list[Message] = []
        self.leaves = asyncio.Event()

    async def ask(self, *urls: str, is_readonly: bool = False) -> tuple[int, bytes]:
        """Send the request to a proxy before these members; return status and body."""

        async def find_urls() -> Sequence[str]:
            return urls

        log = silent_logger()
        director = Director(find_urls, failure_wait_seconds=1000, refresh_seconds=1000, rng=Unshuffled(), log=log)
        await director.refresh()
        scope = {
            "type": "http",
            "method": self._method,
            "path": "/v2/keys/a",
            "raw_path": b"/v2/keys/a",
            "query_string": b"x=%20",
            "headers": [(b"host", b"h"), (b"connection", b"close"), (b"x-forwarded-for", b"10.0.0.1")],
            "client": ("10.0.0.2", 1),
        }
        with open_upstream() as upstream:
            proxy = V2Proxy(director, upstream, is_readonly=is_readonly, log=log)
            async with asyncio.timeout(PATIENCE_SECONDS):
                await proxy(scope, self._receive, self._send)
        return (self.sent[0]["status"] if self.sent else 0), b"".join(each.get("body", b"") for each in self.sent)

    async def _receive(self) -> Message:
        if self._coming:
            return self._coming.pop()
        await self.leaves.wait()
        return {"type": "http.disconnect"}

    async def _send(self, message: Message) -> None:
        self.sent.append(message)

    @property
    def has_whole_answer(self) -> bool:
        return bool(self.sent) and not self.sent[-1].get("more_body", False)


async def ask_two(client: Client, first: bytes) -> tuple[int, bytes, Scripted]:
    """Ask a proxy before two members, the second of which is well; return the answer and the second member."""
    async with scripted(first) as one, scripted(HELLO) as other:
        return *await client.ask(one.url, other.url), other


def test_the_request_arrives_as_it_was_sent() -> None:
    async def run() -> None:
        async with scripted(HELLO) as member:
            assert await Client("PUT", b"value=1").ask(member.url) == (200, b"hello")
            assert member.requests == [
                "PUT /v2/keys/a?x=%20 HTTP/1.1\r\nhost: h\r\nx-forwarded-for: 10.0.0.1, 10.0.0.2\r\n"
                "content-length: 7\r\n\r\nvalue=1"
            ]

    asyncio.run(run())


def test_a_read_without_an_answer_goes_to_the_next_member() -> None:
    async def run() -> None:
        status, body, other = await ask_two(Client(), b"")
        assert (status, body, len(other.requests)) == (200, b"hello", 1)

    asyncio.run(run())


def test_a_write_that_a_member_may_have_carried_out_is_not_repeated() -> None:
    async def run() -> None:
        status, _, other = await ask_two(Client("POST"), b"")
        assert (status, other.requests) == (502, [])

    asyncio.run(run())


def test_an_answer_that_is_cut_off_does_not_look_complete() -> None:
    async def run() -> None:
        client = Client()
        assert (await ask_two(client, CUT_OFF))[1] == b"hello"
        assert not client.has_whole_answer

    asyncio.run(run())


def test_a_client_that_leaves_ends_the_request_to_the_member() -> None:
    async def run() -> None:
        client = Client()
        async with scripted(b"HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n") as member:
            asking = asyncio.create_task(client.ask(member.url))
            async with asyncio.timeout(PATIENCE_SECONDS):
                while not client.sent:
                    await asyncio.sleep(0.001)  # The pause between two looks.
            client.leaves.set()
            assert await asking == (200, b"")
        assert not client.has_whole_answer

    asyncio.run(run())


@pytest.mark.parametrize(("method", "status"), [("GET", 503), ("PUT", 501), ("HEAD", 501)])
def test_a_readonly_proxy_takes_nothing_but_get(method: str, status: int) -> None:
    async def run() -> None:
        assert (await Client(method).ask(is_readonly=True))[0] == status

    asyncio.run(run())
