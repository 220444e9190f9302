"""A connection on which plain requests are answered without the application: who waits for whom, and how it ends."""

import asyncio
from collections.abc import Awaitable, Callable

from etcdkit.transport.http1.plain import HttpRequest, PlainReply
from etcdkit.transport.http1.server import (
    BODY_WAIT_SECONDS,
    HALF_CLOSED_SECONDS,
    HEAD_BYTES_MAX,
    HELD_BYTES_MAX,
    GuardedHttp,
    HttpServer,
)
from tests.support.patience import PATIENCE_SECONDS
from tests.unit.transport.http1.in_memory import Clock, Line, echo, settle


def get(path: str) -> bytes:
    return f"GET {path} HTTP/1.1\r\nHost: x\r\n\r\n".encode()


class Service:
    """Answers /now at once, /later when the test says so, and leaves all else to the application."""

    def __init__(self) -> None:
        self.waiting: PlainReply | None = None
        self.gone = 0

    def serve(self, request: HttpRequest, reply: PlainReply) -> bool:
        if request.path not in ("/now", "/later"):
            return False
        reply.open()
        if request.path == "/now":
            reply.send(200, b"", b"plain")
        else:
            self.waiting, reply.on_gone = reply, self.note_gone
        return True

    def note_gone(self) -> None:
        self.gone += 1


class Pausable(Line):
    is_paused = False
    is_aborted = False

    def abort(self) -> None:
        self.is_aborted = True

    def pause_reading(self) -> None:
        self.is_paused = True

    def resume_reading(self) -> None:
        self.is_paused = False


def connected(test: Callable[[GuardedHttp, Pausable, Clock, Service], Awaitable[None]]) -> None:
    async def run() -> None:
        clock, line, service = Clock(asyncio.get_running_loop()), Pausable(), Service()
        connection = HttpServer(echo, loop=clock, plain=service).connection()  # type: ignore[arg-type]
        connection.connection_made(line)
        await test(connection, line, clock, service)
        connection.connection_lost(None)

    asyncio.run(run())


def bodies(line: Line) -> list[bytes]:
    return [answer.partition(b"\r\n\r\n")[2] for answer in b"".join(line.written).split(b"HTTP/1.1 200 OK\r\n")[1:]]


def test_both_ways_take_turns_on_one_connection() -> None:
    async def test(connection: GuardedHttp, line: Pausable, clock: Clock, service: Service) -> None:
        for path in ("/now", "/echo", "/now", "/echo"):
            connection.data_received(get(path))
            await settle()

        assert bodies(line) == [b"plain", b"", b"plain", b""]

    connected(test)


def put_head(path: str, body_bytes: int = 4) -> bytes:
    return f"PUT {path} HTTP/1.1\r\nHost: x\r\nContent-Length: {body_bytes}\r\n\r\n".encode()


def test_a_body_that_follows_its_head_is_served_as_if_they_came_together() -> None:
    async def test(connection, line, clock, service):
        for path, pieces in (("/now", [b"body"]), ("/echo", [b"body"]), ("/echo", [b"pa", b"rt"]), ("/now", [b"body"])):
            for piece in (put_head(path), *pieces):
                connection.data_received(piece)
            await settle()

        assert bodies(line) == [b"plain", b"body", b"part", b"plain"]

    connected(test)


def test_a_head_whose_body_is_late_goes_to_the_application() -> None:
    async def test(connection, line, clock, service):
        connection.data_received(put_head("/now"))
        clock.let_pass(BODY_WAIT_SECONDS)
        connection.data_received(b"late")
        await settle()

        assert bodies(line) == [b"late"]

    connected(test)


def test_a_body_may_come_in_packets_unless_it_is_large():
    async def test(connection, line, clock, service):
        for size in (HELD_BYTES_MAX - 100, HELD_BYTES_MAX):
            request = put_head("/now", size) + b"x" * size
            for at in range(0, len(request), 1400):
                connection.data_received(request[at : at + 1400])
            await settle()

        assert bodies(line) == [b"plain", b"x" * HELD_BYTES_MAX]

    connected(test)


def test_further_pieces_do_not_prolong_the_wait_for_a_body():
    async def test(connection, line, clock, service):
        size = HELD_BYTES_MAX - 100
        for piece in (put_head("/now", size), b"x" * (size - 1)):
            connection.data_received(piece)
            clock.let_pass(0.6 * BODY_WAIT_SECONDS)
        connection.data_received(b"x")
        await settle()

        assert bodies(line) == [b"x" * size]

    connected(test)


def test_a_shutdown_waits_for_the_body_of_a_head() -> None:
    async def test(connection, line, clock, service):
        line.get_write_buffer_size = lambda: 0
        connection.data_received(put_head("/echo"))
        assert connection.is_busy(lambda target: False)
        connection.shutdown()
        assert not line.is_closed
        connection.data_received(b"body")
        await settle()

        assert bodies(line) == [b"body"] and line.is_closed

    connected(test)


def test_the_next_requests_wait_for_an_answer_that_takes_long() -> None:
    async def test(connection: GuardedHttp, line: Pausable, clock: Clock, service: Service) -> None:
        connection.data_received(get("/later"))
        connection.data_received(get("/now"))
        await settle()
        assert line.written == []

        assert service.waiting is not None
        service.waiting.send(200, b"", b"late")
        await settle()
        assert bodies(line) == [b"late", b"plain"]

    connected(test)


def test_a_client_that_sends_on_and_on_meanwhile_is_read_no_more() -> None:
    async def test(connection: GuardedHttp, line: Pausable, clock: Clock, service: Service) -> None:
        connection.data_received(get("/later"))
        body = b"x" * HEAD_BYTES_MAX
        connection.data_received(b"PUT /echo HTTP/1.1\r\nHost: x\r\nContent-Length: %d\r\n\r\n" % len(body))
        assert not line.is_paused
        connection.data_received(body)
        assert line.is_paused

        assert service.waiting is not None
        service.waiting.send(200, b"", b"late")
        async with asyncio.timeout(PATIENCE_SECONDS):
            while len(bodies(line)) < 2 or line.is_paused:
                await asyncio.sleep(0)
        assert bodies(line) == [b"late", body]

    connected(test)


def test_a_client_that_waits_for_events_and_sends_on_and_on_is_cut_off() -> None:
    async def test(connection: GuardedHttp, line: Pausable, clock: Clock, service: Service) -> None:
        connection.data_received(get("/later"))
        assert service.waiting is not None
        service.waiting.start(200, b"")
        connection.data_received(b"x" * HEAD_BYTES_MAX)
        assert not line.is_aborted
        connection.data_received(b"x")
        assert line.is_aborted

    connected(test)


def test_a_client_that_hangs_up_is_forgotten() -> None:
    async def test(connection: GuardedHttp, line: Pausable, clock: Clock, service: Service) -> None:
        connection.data_received(get("/later"))
        connection.connection_lost(None)
        assert service.gone == 1

    connected(test)


def test_a_client_that_sends_no_more_gets_its_answer() -> None:
    async def test(connection: GuardedHttp, line: Pausable, clock: Clock, service: Service) -> None:
        connection.data_received(get("/later"))
        assert connection.eof_received()
        assert service.waiting is not None
        service.waiting.send(200, b"", b"late")
        assert bodies(line) == [b"late"] and line.is_closed

    connected(test)


def test_such_a_client_gets_the_answers_to_its_next_requests_too() -> None:
    async def test(connection: GuardedHttp, line: Pausable, clock: Clock, service: Service) -> None:
        connection.data_received(get("/later"))
        connection.data_received(get("/now"))
        assert connection.eof_received()
        assert service.waiting is not None
        service.waiting.send(200, b"", b"late")
        await settle()
        assert bodies(line) == [b"late", b"plain"] and line.is_closed

    connected(test)


def test_it_may_stop_sending_just_before_its_next_request_is_read() -> None:
    async def test(connection: GuardedHttp, line: Pausable, clock: Clock, service: Service) -> None:
        connection.data_received(get("/later"))
        connection.data_received(get("/now"))
        assert service.waiting is not None
        service.waiting.send(200, b"", b"late")
        assert connection.eof_received()
        await settle()
        assert bodies(line) == [b"late", b"plain"] and line.is_closed

    connected(test)


def test_such_a_client_is_not_waited_for_long() -> None:
    async def test(connection: GuardedHttp, line: Pausable, clock: Clock, service: Service) -> None:
        connection.data_received(get("/later"))
        assert connection.eof_received()
        clock.let_pass(HALF_CLOSED_SECONDS)
        assert line.is_closed

    connected(test)


def test_an_orderly_stop_lets_the_answer_out_first() -> None:
    async def test(connection: GuardedHttp, line: Pausable, clock: Clock, service: Service) -> None:
        connection.data_received(get("/later"))
        connection.shutdown()
        assert not line.is_closed
        assert service.waiting is not None
        service.waiting.send(200, b"", b"late")
        assert bodies(line) == [b"late"] and line.is_closed

    connected(test)
