"""No connection decides by what it sends how long others wait: turns, offences, unread answers."""

import gc
import socket
import sys
import weakref
from typing import Any

import pytest

from etcdkit.transport.grpc import Call, StreamMethod, UnaryMethod
from etcdkit.transport.http2.server import Session, make_endpoint
from tests.support.faults.floods import gzip_bombs, half_sent_uploads, huge_lengths, requests
from tests.support.transport import wire
from tests.support.transport.by_hand import ByHand
from tests.support.transport.pair import IS_SERVER_ON_H2, Wire
from tests.unit.transport.served_turns import (
    PATH,
    SLOW_SECONDS,
    Clock,
    Served,
    opened_calls,
    slow,
    some,
    spend,
)

TCP_NOTSENT_LOWAT = 25  # Python's socket module has no name for it.


@pytest.fixture(autouse=True)
def steady_clock(monkeypatch):
    if IS_SERVER_ON_H2:
        for module in ("pure.server.session", "conduct"):
            monkeypatch.setattr(f"etcdkit.transport.http2.{module}.monotonic", Clock.read)


class SocketWire(Wire):
    def __init__(self, sock: socket.socket) -> None:
        super().__init__()
        self._sock = sock

    def get_extra_info(self, name: str) -> Any:
        return self._sock if name == "socket" else super().get_extra_info(name)


def test_calls_of_one_read_wait_for_the_next_turn_when_they_take_long() -> None:
    handled: list[Any] = []
    served = Served(UnaryMethod(slow(handled)))

    served.session.data_received(some(requests(PATH, b""), 3))
    for count in (1, 2):
        assert len(handled) == count and not served.wire.reading
        served.loop.turn()

    assert len(handled) == 3
    if IS_SERVER_ON_H2:  # the last turn has also parsed
        served.loop.turn()
    assert served.wire.reading


def test_a_read_that_was_full_is_the_last_one_of_its_turn() -> None:
    """The loop would read on and on from a socket whose client sends as fast as it can."""
    served = Served(UnaryMethod(lambda call: call.respond(b"")))
    frames = half_sent_uploads(PATH)
    begin, upload = some(frames, 1000), some(frames, 9)
    served.session.data_received(begin)
    while not served.wire.reading:
        served.loop.turn()
    assert len(begin) < len(upload)

    served.session.data_received(upload)
    assert not served.wire.reading
    for _ in range(9):  # a slow machine parses one piece of 16 KiB per turn
        served.loop.turn()

    assert served.wire.reading and served.session.alive


def test_a_turn_that_parses_the_rest_of_a_read_does_not_read_again():
    served = Served(UnaryMethod(lambda call: call.respond(b"")))

    served.session.data_received(opened_calls(10_000))
    while served.session.open_streams < 10_000:
        served.loop.turn()
        assert not served.wire.reading
    served.loop.turn()

    assert served.wire.reading


class Costly:
    """A streaming call whose start and end each take longer than a short turn, and a fraction of a normal one."""

    def __init__(self, call, done, response):
        self.done = done
        call.write(response)
        self.work()

    def work(self):
        self.done.append(self)
        spend(0.0003)

    def on_close(self, error):
        self.work()


def most_per_turn(served, done):
    counts = []
    while served.loop.due:
        before = len(done)
        served.loop.turn()
        counts.append(len(done) - before)
    return max(counts)


@pytest.mark.parametrize(("unread_mib", "is_short"), [(25, True), (23, False)])
def test_turns_are_short_only_above_the_limit_of_unread_data(unread_mib, is_short):
    done = []
    responses = iter([bytes(unread_mib << 20)])
    served = Served(StreamMethod(lambda call: Costly(call, done, next(responses, b""))))
    served.budget.reserve.limit_bytes = 0
    served.session.data_received(opened_calls(100))

    assert (most_per_turn(served, done) == 1) == is_short
    assert len(done) == 100 and served.session.alive

    served.session.connection_lost(None)
    assert (most_per_turn(served, done) == 1) == is_short
    assert len(done) == 200


def test_thousands_of_lost_calls_are_freed_over_several_turns():
    served = Served(UnaryMethod(lambda call: call.respond(b"")))
    without_calls = sys.getrefcount(served.session)  # each call refers to its session
    served.session.data_received(opened_calls(5000))
    while served.loop.due:
        served.loop.turn()

    served.session.connection_lost(None)
    after_first_turn = sys.getrefcount(served.session)
    while served.loop.due:
        served.loop.turn()
    at_the_end = sys.getrefcount(served.session)

    assert after_first_turn > 3000
    assert at_the_end <= without_calls


def test_a_lost_connection_leaves_nothing_for_later() -> None:
    handled: list[Any] = []
    served = Served(UnaryMethod(slow(handled)))
    served.session.data_received(some(requests(PATH, b""), 3))

    served.session.connection_lost(None)
    served.loop.turn()

    assert len(handled) == 1
    assert served.session.open_streams == 0


class Deaf:
    """A streaming call that never reads on, and how it ended."""

    def __init__(self, call: Call, ended: list[Any]) -> None:
        self.call = call
        self.ended = ended

    def on_message(self, message: bytes, /) -> None:
        self.call.pause_reading()

    def on_end(self) -> None:
        raise AssertionError("reading is paused")

    def on_drain(self) -> None:
        raise AssertionError("nothing was written")

    def on_close(self, error: int, /) -> None:
        self.ended.append(self)
        spend(SLOW_SECONDS)


def test_the_calls_of_a_lost_connection_are_told_in_turns_and_let_go() -> None:
    """Also those that have not read everything; and nothing of them waits for a collection of garbage."""
    ended: list[Any] = []
    opened: list[weakref.ref[Deaf]] = []

    def open_deaf(call: Call) -> Deaf:
        handler = Deaf(call, ended)
        opened.append(weakref.ref(handler))
        return handler

    served = Served(StreamMethod(open_deaf))
    for stream_id in (1, 3, 5):
        body = wire.data(stream_id, wire.message(b"a"), end=False)
        served.session.data_received(wire.headers(stream_id, wire.request_fields(PATH)) + body + body)
    assert len(opened) == 3

    served.session.connection_lost(None)
    for count in (1, 2, 3):
        assert len(ended) == count
        served.loop.turn()
    gc.disable()
    try:
        ended.clear()
        assert [handler() for handler in opened] == [None, None, None]
    finally:
        gc.enable()


def test_a_connection_is_read_while_very_many_calls_are_handled() -> None:
    handled: list[Call] = []
    served = Served(UnaryMethod(handled.append))
    served.session.data_received(some(requests(PATH, b""), 3000))
    for _ in range(1000):
        served.loop.turn()

    assert served.wire.reading and len(handled) == 3000


def test_refusals_are_offences() -> None:
    for frames, enough in ((huge_lengths(PATH), 600), (gzip_bombs(PATH), 30)):
        served = Served(UnaryMethod(lambda call: call.respond(b"")))
        served.session.data_received(some(frames, enough))
        for _ in range(1000):
            served.loop.turn()

        assert not served.session.alive


def test_uploads_of_a_connection_that_ends_are_forgotten_at_once() -> None:
    served = Served(UnaryMethod(lambda call: call.respond(b"")))
    frames = half_sent_uploads(PATH)
    served.session.data_received(some(frames, 200) + some(frames, 800))
    for _ in range(1000):
        served.loop.turn()
    assert served.session.alive

    for _ in range(20):
        served.session.data_received(some(frames, 10))
        served.loop.turn()
    assert served.session.held_bytes > 1 << 20

    served.session.data_received(wire.frame(wire.SETTINGS, 0, 0) * 1000)
    for _ in range(100):
        served.loop.turn()

    assert not served.session.alive
    assert served.session.held_bytes < 1 << 20


def test_a_path_without_a_slash_reaches_no_handler() -> None:
    """CVE-2026-33186: it must not be taken for the method behind it."""
    handled: list[Call] = []
    served = Served(UnaryMethod(handled.append))

    served.session.data_received(some(requests(PATH[1:], b""), 3))
    served.loop.turn()

    assert not handled


def test_who_is_ended_is_told_why_and_nothing_after_it() -> None:
    served = Served(UnaryMethod(lambda call: call.respond(b"x")))
    served.wire.written.clear()

    served.session.data_received(wire.frame(wire.PING, 0, 0, bytes(8)) * 10 + some(requests(PATH, b""), 3))
    served.loop.turn()

    frames = [frame for frame in wire.frames_of(b"".join(served.wire.written)) if frame[0] != wire.PING]
    assert [frame[0] for frame in frames] == [wire.GOAWAY]
    assert frames[0][3].endswith(b"\x00\x00\x00\x0btoo_many_pings")
    assert served.wire.closed


@pytest.mark.parametrize(
    ("rounds", "pings", "is_flood"), [(1, 100, False), (400, 3, False), (1, 5000, True)], ids=["quiet", "busy", "flood"]
)
def test_only_a_flood_of_pings_ends_a_connection_that_also_serves_http(rounds, pings, is_flood):
    served = Served(UnaryMethod(lambda call: call.respond(b"x")))
    served.session.bridge = lambda call: pytest.fail("all requests are gRPC")
    calls = requests(PATH, b"")

    for _ in range(rounds):
        served.session.data_received(wire.frame(wire.PING, 0, 0, bytes(8)) * pings + next(calls))
        while served.loop.due:
            served.loop.turn()

    kinds = [frame[0] for frame in wire.frames_of(b"".join(served.wire.written))]
    assert (wire.GOAWAY in kinds) == is_flood
    assert (kinds.count(wire.PING) < rounds * pings) == is_flood


def test_a_client_that_reads_quickly_is_sent_a_piece_each_turn() -> None:
    served = Served(UnaryMethod(lambda call: call.respond(bytes(4 << 20))))
    served.session.data_received(
        wire.frame(wire.SETTINGS, 0, 0, (4).to_bytes(2, "big") + (1 << 30).to_bytes(4, "big"))
        + wire.frame(wire.WINDOW_UPDATE, 0, 0, (1 << 30).to_bytes(4, "big"))
    )
    served.wire.written.clear()

    served.session.data_received(next(requests(PATH, b"")))
    sizes = []
    while served.wire.written:
        served.session.flush()  # sends no more in the same turn
        sizes.append(sum(map(len, served.wire.written)))
        served.wire.written.clear()
        served.loop.turn()

    assert sum(sizes) > 4 << 20
    assert max(sizes) < 512 * 1024


def test_a_socket_holds_little_that_it_has_not_sent() -> None:
    with socket.socket() as sock:
        session = Session(make_endpoint(None, methods={}, hooks=None, budget=ByHand(1 << 30).budget))
        session.connection_made(SocketWire(sock))

        assert sock.getsockopt(socket.IPPROTO_TCP, TCP_NOTSENT_LOWAT) == 65536
