"""HTTP/1.1 without a socket: bytes go in, writes are looked at, and the test is the clock."""

import asyncio
from collections.abc import Awaitable, Callable
from typing import Any

import pytest
from starlette.types import Receive, Scope, Send

from etcdkit.transport.http1.server import (
    HALF_CLOSED_SECONDS,
    HEAD_SECONDS_MAX,
    KEEP_ALIVE_SECONDS,
    GuardedHttp,
    HttpServer,
)
from tests.unit.transport.http1.in_memory import Clock, Line, echo, settle

BODY = b'{"key":"YQ=="}'
# What the JDK's HttpClient sends with its first request.
OFFER = b"connection: Upgrade, HTTP2-Settings\r\nupgrade: h2c\r\nhttp2-settings: AAEAAEAA\r\n"


async def show_path(scope: Scope, receive: Receive, send: Send) -> None:
    """Answer with the path, as it came."""
    await send({"type": "http.response.start", "status": 200, "headers": []})
    await send({"type": "http.response.body", "body": b"<%s>" % scope["raw_path"]})


async def stream(scope: Scope, receive: Receive, send: Send) -> None:
    """Answer in two pieces, of a length that is not known before."""
    await send({"type": "http.response.start", "status": 200, "headers": []})
    await send({"type": "http.response.body", "body": b"one ", "more_body": True})
    await send({"type": "http.response.body", "body": b"two"})


def connected(test: Callable[[GuardedHttp, Line, Clock], Awaitable[None]], app: Any = echo) -> None:
    """Run a test with a new connection to an application."""

    async def run() -> None:
        clock, line = Clock(asyncio.get_running_loop()), Line()
        connection = HttpServer(app, loop=clock).connection()  # type: ignore[arg-type]
        connection.connection_made(line)
        await test(connection, line, clock)
        connection.connection_lost(None)
        await settle()

    asyncio.run(run())


def post(headers: bytes = b"", body: bytes = BODY) -> bytes:
    return b"POST / HTTP/1.1\r\nhost: x\r\n%scontent-length: %d\r\n\r\n%s" % (headers, len(body), body)


@pytest.mark.parametrize("piece_bytes", [1, 4096])
def test_an_offer_to_upgrade_does_not_cost_the_body(piece_bytes: int) -> None:
    chunked = b"POST / HTTP/1.1\r\nhost: x\r\n" + OFFER + b"transfer-encoding: chunked\r\n\r\n5\r\nhello\r\n0\r\n\r\n"
    sent = post(OFFER) + chunked + b"GET / HTTP/1.1\r\nhost: x\r\n" + OFFER + b"\r\n" + post(body=b"the last")

    async def test(connection: GuardedHttp, line: Line, clock: Clock) -> None:
        for at in range(0, len(sent), piece_bytes):
            connection.data_received(sent[at : at + piece_bytes])
        await settle()

        answers = b"".join(line.written).split(b"HTTP/1.1 200 OK\r\n")[1:]
        assert [answer.partition(b"\r\n\r\n")[2] for answer in answers] == [BODY, b"hello", b"", b"the last"]

    connected(test)


def test_lines_of_a_head_may_end_in_lf() -> None:
    async def test(connection: GuardedHttp, line: Line, clock: Clock) -> None:
        for _ in range(2):
            connection.data_received(post().replace(b"\r\n", b"\n"))
            await settle()

        assert b"".join(line.written).count(b"\r\n\r\n" + BODY) == 2

    connected(test)


@pytest.mark.parametrize("piece_bytes", [1, 4096])
def test_a_path_may_hold_any_letter(piece_bytes: int) -> None:
    async def test(connection: GuardedHttp, line: Line, clock: Clock) -> None:
        for sent in ("GET /é#1 HTTP/1.1\r\nhost: é\r\n\r\n".encode(), b"GET /\xff HTTP/1.1\r\nhost: x\r\n\r\n"):
            for at in range(0, len(sent), piece_bytes):
                connection.data_received(sent[at : at + piece_bytes])
            await settle()

        answers = b"".join(line.written)
        assert b"</%C3%A9%231>" in answers and b"</%FF>" in answers

    connected(test, show_path)


def test_what_comes_behind_another_request_keeps_its_headers() -> None:
    async def show_host(scope: Scope, receive: Receive, send: Send) -> None:
        await send({"type": "http.response.start", "status": 200, "headers": []})
        await send({"type": "http.response.body", "body": b"<%s>" % dict(scope["headers"])[b"host"]})

    async def test(connection: GuardedHttp, line: Line, clock: Clock) -> None:
        connection.data_received(b"GET / HTTP/1.1\r\nhost: a\r\n\r\nGET / HTTP/1.1\r\nhost:")
        connection.data_received("é#\r\n\r\n".encode())
        await settle()
        assert "<é#>".encode() in b"".join(line.written)

    connected(test, show_host)


def test_a_path_with_a_bad_escape_is_refused() -> None:
    async def test(connection: GuardedHttp, line: Line, clock: Clock) -> None:
        connection.data_received(b"GET /%zz HTTP/1.1\r\nhost: x\r\n\r\n")
        await settle()
        assert line.is_closed and b"".join(line.written).startswith(b"HTTP/1.1 400 ")

    connected(test, show_path)


def test_a_small_answer_leaves_in_one_write() -> None:
    async def test(connection: GuardedHttp, line: Line, clock: Clock) -> None:
        connection.data_received(post())
        await settle()

        (answer,) = line.written
        head, _, body = answer.partition(b"\r\n\r\n")
        assert body == BODY
        assert head.count(b"\r\nDate: ") == 1

    connected(test)


def test_http_1_0_gets_no_chunks() -> None:
    async def test(connection: GuardedHttp, line: Line, clock: Clock) -> None:
        connection.data_received(b"GET / HTTP/1.0\r\n\r\n")
        await settle()

        head, _, body = b"".join(line.written).partition(b"\r\n\r\n")
        assert b"Transfer-Encoding" not in head
        assert body == b"one two"
        assert line.is_closed

    connected(test, stream)


def test_http_1_0_gets_the_length_where_it_is_known() -> None:
    async def test(connection: GuardedHttp, line: Line, clock: Clock) -> None:
        connection.data_received(post().replace(b"HTTP/1.1", b"HTTP/1.0"))
        await settle()

        head, _, body = b"".join(line.written).partition(b"\r\n\r\n")
        assert b"\r\nContent-Length: %d\r\n" % len(BODY) in head
        assert body == BODY

    connected(test)


def test_a_client_that_only_sends_no_more_gets_its_answer() -> None:
    async def test(connection: GuardedHttp, line: Line, clock: Clock) -> None:
        connection.data_received(post() + post())

        assert connection.eof_received()
        await settle()

        assert b"".join(line.written).count(BODY) == 2
        assert line.is_closed

    connected(test)


def test_a_client_that_sends_no_more_is_not_waited_for_long() -> None:
    async def wait(scope: Scope, receive: Receive, send: Send) -> None:
        while (await receive())["type"] != "http.disconnect":
            pass

    async def test(connection: GuardedHttp, line: Line, clock: Clock) -> None:
        connection.data_received(post())
        assert connection.eof_received()
        assert not line.is_closed

        clock.let_pass(HALF_CLOSED_SECONDS)

        assert line.is_closed

    connected(test, wait)


@pytest.mark.parametrize("is_reader_slow", [False, True])
def test_a_half_closed_connection_stays_while_its_response_makes_progress(is_reader_slow: bool) -> None:
    pieces: asyncio.Queue[bytes] = asyncio.Queue()

    async def relay(scope: Scope, receive: Receive, send: Send) -> None:
        await send({"type": "http.response.start", "status": 200, "headers": []})
        for _ in range(3):
            await send({"type": "http.response.body", "body": await pieces.get(), "more_body": True})
            pieces.task_done()
        while (await receive())["type"] != "http.disconnect":
            pass

    async def test(connection: GuardedHttp, line: Line, clock: Clock) -> None:
        connection.data_received(post())
        assert connection.eof_received()
        for _ in range(3):
            pieces.put_nowait(b"piece")
            await pieces.join()
            if is_reader_slow:
                connection.pause_writing()
                for _ in range(5):
                    clock.let_pass(HALF_CLOSED_SECONDS)
                connection.resume_writing()
            clock.let_pass(HALF_CLOSED_SECONDS)
            assert not line.is_closed
        assert b"".join(line.written).count(b"piece") == 3

        clock.let_pass(HALF_CLOSED_SECONDS)

        assert line.is_closed

    connected(test, relay)


def test_half_a_request_is_not_waited_for() -> None:
    async def test(connection: GuardedHttp, line: Line, clock: Clock) -> None:
        connection.data_received(post()[:-1])

        assert not connection.eof_received()

    connected(test)


REFUSED = {
    "nonsense": (b"nonsense\r\n\r\n", b"400"),
    "no host": (b"GET / HTTP/1.1\r\naccept: */*\r\n\r\n", b"400"),
    "tunnel": (b"CONNECT x:1 HTTP/1.1\r\nhost: x\r\n" + OFFER + b"\r\n", b"400"),
    "chunk that ends in lf": (
        b"POST / HTTP/1.1\r\nhost: a\r\ntransfer-encoding: chunked\r\n\r\n2\nab\r\n0\r\n\r\n",
        b"400",
    ),
    "large field": (b"GET / HTTP/1.1\r\nhost: x\r\na: " + b"b" * 70_000 + b"\r\n\r\n", b"431"),
    "large body": (post(body=bytes(5_000_000)), b"413"),
    "large trailer": (
        b"POST / HTTP/1.1\r\nhost: a\r\ntransfer-encoding: chunked\r\n\r\n0\r\na: " + b"b" * 200_000 + b"\r\n\r\n",
        b"431",
    ),
}


@pytest.mark.parametrize("name", REFUSED)
def test_a_request_that_costs_too_much_is_refused(name: str) -> None:
    sent, status = REFUSED[name]

    async def test(connection: GuardedHttp, line: Line, clock: Clock) -> None:
        connection.data_received(sent)
        while not line.is_closed:
            await asyncio.sleep(0)

        assert line.written[0].startswith(b"HTTP/1.1 " + status)

    connected(test)


def test_a_connection_is_closed_when_it_was_idle_for_long() -> None:
    async def test(connection, line, clock):
        for _ in range(3):
            connection.data_received(post())
            await settle()
            clock.let_pass(KEEP_ALIVE_SECONDS - 1)
            assert not line.is_closed
        clock.let_pass(1)
        assert line.is_closed and b"408" not in line.written[-1][:12]

    connected(test)


def test_a_later_head_has_no_more_time_than_the_first() -> None:
    async def test(connection, line, clock):
        connection.data_received(post())
        await settle()
        clock.let_pass(HEAD_SECONDS_MAX)
        connection.data_received(b"GET / HT")
        clock.let_pass(HEAD_SECONDS_MAX)
        assert line.written[-1].startswith(b"HTTP/1.1 408 ")

    connected(test)


@pytest.mark.parametrize(
    "header", [(b"a", b"1\r\nb: 2"), (b"a: 1\r\nb", b"2"), (b"content-length", b"3"), (b"content-length", b"5")]
)
def test_a_response_that_would_break_the_framing_ends_the_connection(header) -> None:
    async def app(scope, receive, send):
        await send({"type": "http.response.start", "status": 200, "headers": [header]})
        await send({"type": "http.response.body", "body": b"four"})

    async def test(connection, line, clock):
        connection.data_received(post())
        await settle()
        assert line.is_closed and b"b: 2" not in b"".join(line.written).lower()

    connected(test, app)


def test_a_head_that_does_not_end_is_cut() -> None:
    async def test(connection: GuardedHttp, line: Line, clock: Clock) -> None:
        connection.data_received(b"GET / HTTP/1.1\r\n")

        clock.let_pass(HEAD_SECONDS_MAX)

        assert line.written[0].startswith(b"HTTP/1.1 408 ")
        assert line.is_closed

    connected(test)


def test_nothing_is_written_after_a_client_with_two_requests_has_hung_up(caplog: pytest.LogCaptureFixture) -> None:
    may_answer = asyncio.Event()

    async def answer_late(scope: Scope, receive: Receive, send: Send) -> None:
        await may_answer.wait()
        await show_path(scope, receive, send)

    async def test(connection: GuardedHttp, line: Line, clock: Clock) -> None:
        connection.data_received(b"GET /a HTTP/1.1\r\nHost: x\r\n\r\n" * 2)
        line.close()
        connection.connection_lost(None)
        may_answer.set()
        await settle()
        assert line.written == [] and not caplog.records

    connected(test, answer_late)
