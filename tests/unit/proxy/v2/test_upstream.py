"""Requests to members that answer, wait, hang up, or are gone."""

import asyncio
from pathlib import Path

import pytest

from etcdkit.proxy.v2.upstream import NotSent, ProxiedRequest, Upstream
from tests.support.harness import free_port
from tests.unit.proxy.v2.scripted import HELLO, open_upstream, scripted

GET = ProxiedRequest(method="GET", target=b"/v2/keys/a?wait=true", headers=[(b"host", b"h")], body=b"")


async def ask(upstream: Upstream, url: str) -> tuple[int, bytes]:
    answer = await upstream.send(url, GET)
    try:
        body = b""
        while piece := await answer.read():
            body += piece
        return answer.head.status, body
    finally:
        answer.close()


def test_a_connection_is_kept() -> None:
    async def run() -> None:
        async with scripted(HELLO, HELLO) as member:
            with open_upstream() as upstream:
                assert [await ask(upstream, member.url) for _ in range(2)] == [(200, b"hello")] * 2
            assert member.connections == 1
            assert member.requests[0] == "GET /v2/keys/a?wait=true HTTP/1.1\r\nhost: h\r\n\r\n"

    asyncio.run(run())


@pytest.mark.parametrize(
    ("answer", "body"),
    [
        (b"HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n3\r\nabc\r\n0\r\n\r\n", b"abc"),
        (b"HTTP/1.1 100 Continue\r\n\r\n" + HELLO, b"hello"),
        (b"HTTP/1.1 200 OK\r\nConnection: close\r\n\r\nuntil the end...", b"until the end"),
    ],
)
def test_bodies(answer: bytes, body: bytes) -> None:
    async def run() -> None:
        async with scripted(answer) as member:
            with open_upstream() as upstream:
                assert await ask(upstream, member.url) == (200, body)

    asyncio.run(run())


@pytest.mark.parametrize(
    "answer", [b"", b"HTTP/1.1 200 OK\r\nContent-Length: 9\r\n\r\nhello...", b"SSH-2.0\r\n\r\n..."]
)
def test_what_is_cut_off_or_no_http_fails(answer: bytes) -> None:
    async def run() -> None:
        async with scripted(answer) as member:
            with open_upstream() as upstream, pytest.raises(OSError) as caught:
                await ask(upstream, member.url)
            assert not isinstance(caught.value, NotSent)

    asyncio.run(run())


def test_a_member_that_is_gone_has_not_seen_the_request(tmp_path: Path) -> None:
    async def run() -> None:
        for url in (f"http://127.0.0.1:{free_port()}", f"unix://{tmp_path.name}:1", "http://a..b:1"):
            with open_upstream() as upstream, pytest.raises(NotSent):
                await ask(upstream, url)

    asyncio.run(run())


def test_a_silent_member_is_given_up() -> None:
    async def run() -> None:
        async with scripted(b"HTTP/1.1 ") as member:
            with open_upstream(read_seconds=0.01) as upstream, pytest.raises(TimeoutError):
                await ask(upstream, member.url)

    asyncio.run(run())


def test_a_member_is_not_read_faster_than_the_client_reads():
    size = 32 * 1024 * 1024  # more than the buffers of the kernel hold

    async def run():
        async with scripted(b"HTTP/1.1 200 OK\r\nContent-Length: %d\r\n\r\n" % size + bytes(size), HELLO) as member:
            with open_upstream() as upstream:
                answer = await upstream.send(member.url, GET)
                for _ in range(2_000):
                    await asyncio.sleep(0)
                assert not answer.head.is_complete
                count = 0
                while piece := await answer.read():
                    count += len(piece)
                answer.close()
                assert count == size and await ask(upstream, member.url) == (200, b"hello")
            assert member.connections == 1

    asyncio.run(run())


def test_a_connection_is_not_used_again_after_half_a_response():
    async def run():
        async with scripted(HELLO[:-1], HELLO) as member:
            with open_upstream() as upstream:
                (await upstream.send(member.url, GET)).close()
                assert await ask(upstream, member.url) == (200, b"hello")
            assert member.connections == 2

    asyncio.run(run())
