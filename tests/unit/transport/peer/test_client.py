"""The asking end: answers in any form, limits on what a peer may answer, connections that are kept."""

import asyncio
import select
import socket
from collections.abc import Awaitable, Callable
from dataclasses import replace
from pathlib import Path

import pytest

from etcdkit.transport.http1.message import HEAD_BYTES_MAX, HttpAnswer
from etcdkit.transport.peer.client import (
    ANSWER_BODY_BYTES_MAX,
    ConnectionPool,
    PeerFailure,
    RefusedAsRemoved,
    check_post_answer,
    dial,
    request_head,
)
from etcdkit.transport.peer.settings import Timeouts
from etcdkit.transport.peer.urls import parse_peer_url
from tests.support.patience import PATIENCE_SECONDS
from tests.support.transport.members import Member, run
from tests.support.transport.secure import late_port, secure, settings_of

Ask = Callable[[], Awaitable[HttpAnswer]]


def with_answers(tmp_path: Path, answers: list[bytes], test: Callable[[Ask, list[int]], Awaitable[None]]) -> None:
    """Run `test` with a way to ask a server that gives these answers, and the count of its connections."""

    async def body() -> None:
        opened: list[int] = []

        async def serve(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
            opened.append(1)
            try:
                while answers:
                    await reader.readuntil(b"\r\n\r\n")
                    writer.write(answers.pop(0))
                await reader.read()
            except asyncio.IncompleteReadError, ConnectionError:
                return
            finally:
                writer.close()

        server = await asyncio.start_server(serve, "127.0.0.1", 0)
        one = await Member(tmp_path / "1", 1).start()
        url = parse_peer_url(f"http://127.0.0.1:{server.sockets[0].getsockname()[1]}")
        kept = ConnectionPool(one.network.world)
        try:
            await test(lambda: kept.fetch(url, request_head(one.network.world, url, "GET", "/x")), opened)
        finally:
            kept.close()
            await one.stop()
            server.close()

    run(body())


OK = b"HTTP/1.1 200 OK\r\nContent-Length: 2\r\n\r\nok"


def test_a_name_that_cannot_be_looked_up_is_a_failure(tmp_path: Path) -> None:
    """A member with such a URL may be added; before, that ended all others."""

    async def body() -> None:
        one = await Member(tmp_path / "1", 1).start()
        try:
            with pytest.raises(PeerFailure, match=r"^dial a\.\.b:2380: .*label empty"):
                await dial(one.network.world, parse_peer_url("http://a..b:2380"))
        finally:
            await one.stop()

    run(body())


def test_an_idle_connection_is_used_again(tmp_path: Path) -> None:
    async def test(ask: Ask, opened: list[int]) -> None:
        for _ in range(3):
            assert (await ask()).text == "ok"
        assert len(opened) == 1

    with_answers(tmp_path, [OK, OK, OK], test)


@pytest.mark.parametrize(
    "first", [b"HTTP/1.1 200 OK\r\nConnection: close\r\nContent-Length: 2\r\n\r\nok", OK + OK], ids=["close", "unasked"]
)
def test_a_doubtful_connection_is_not_used_again(tmp_path: Path, first: bytes) -> None:
    async def test(ask: Ask, opened: list[int]) -> None:
        assert (await ask()).text == "ok"
        assert (await ask()).text == "ok"
        assert len(opened) == 2

    with_answers(tmp_path, [first, OK], test)


def test_a_chunked_answer_is_read(tmp_path: Path) -> None:
    async def test(ask: Ask, opened: list[int]) -> None:
        answer = await ask()
        assert (answer.status, answer.headers["x-a"], answer.text) == (412, "b", "cluster ID mismatch")

    chunked = (
        b"HTTP/1.1 412 X\r\nX-A: b\r\nTransfer-Encoding: chunked\r\n\r\n8\r\ncluster \r\nb\r\nID mismatch\r\n0\r\n\r\n"
    )
    with_answers(tmp_path, [chunked], test)


@pytest.mark.slow
@pytest.mark.parametrize(
    "bad",
    [
        b"garbage\r\n\r\n",
        b"HTTP/1.1 200 OK\r\nX: " + b"x" * (HEAD_BYTES_MAX + 1),
        b"HTTP/1.1 200 OK\r\nContent-Length: 9999999\r\n\r\n" + b"x" * (ANSWER_BODY_BYTES_MAX + 1),
        b"HTTP/1.1 200 OK\r\nContent-Length: 9\r\n\r\nok",
    ],
    ids=["garbage", "head", "body", "stops"],
)
def test_a_bad_answer_is_a_failure(tmp_path: Path, bad: bytes) -> None:
    async def test(ask: Ask, opened: list[int]) -> None:
        with pytest.raises(PeerFailure):
            await ask()
        assert (await ask()).text == "ok"

    with_answers(tmp_path, [bad, OK], test)


@pytest.mark.parametrize(
    ("status", "text", "failure"),
    [
        (204, "", None),
        (410, "", RefusedAsRemoved),
        (403, '{"message":"cannot process message from removed member"}', RefusedAsRemoved),
        (403, '{"message":"cannot process message to mismatch member"}', PeerFailure),
        (412, "cluster ID mismatch\n", PeerFailure),
        (412, "else", PeerFailure),
        (500, "", PeerFailure),
    ],
)
def test_what_an_answer_to_a_post_means(status: int, text: str, failure: type[PeerFailure] | None) -> None:
    answer = HttpAnswer(status, {}, text.encode())
    if failure is None:
        check_post_answer(answer, "/raft", 1)
        return
    with pytest.raises(PeerFailure) as caught:
        check_post_answer(answer, "/raft", 1)
    assert type(caught.value) is failure


@pytest.mark.slow
def test_the_dial_timeout_does_not_include_the_tls_handshake(tmp_path: Path) -> None:
    async def body() -> None:
        one = await Member(tmp_path / "1", 1).start()
        async with secure(settings_of(tmp_path)) as made, late_port(made.port, 2.5) as port:
            world = replace(one.network.world, tls=made.client, timeouts=Timeouts(dial_seconds=2.0))
            connection = await dial(world, parse_peer_url(f"https://127.0.0.1:{port}"))
            assert connection.is_usable
            connection.close()
        await one.stop()

    run(body())


@pytest.mark.parametrize("scheme", ["http", "https"])
def test_the_dial_timeout_ends_the_wait_for_tcp(tmp_path: Path, scheme: str) -> None:
    """The kernel does not answer connections to a port whose queue is full."""

    async def body() -> None:
        one = await Member(tmp_path / "1", 1).start()
        async with secure(settings_of(tmp_path)) as made:
            world = replace(one.network.world, tls=made.client, timeouts=Timeouts(dial_seconds=0.05))
            with (
                socket.create_server(("127.0.0.1", 0), backlog=0) as full,
                socket.create_connection(full.getsockname()),
            ):
                assert select.select([full], [], [], PATIENCE_SECONDS)[0]
                with pytest.raises(PeerFailure, match=r"^dial .*: i/o timeout$"):
                    await dial(world, parse_peer_url(f"{scheme}://127.0.0.1:{full.getsockname()[1]}"))
        await one.stop()

    run(body())
