"""Calls on a crowded connection pause and resume; what a call writes."""

from __future__ import annotations

from types import SimpleNamespace
from typing import Any

from etcdkit.api.v3.watch_call import KEPT_BYTES_MAX, SHARED_BYTES_MIN, ConnectionStreams, WatchCall
from etcdkit.state.watch.response import Fanout
from tests.unit.api.v3.fake_call import FakeCall


class Chunks(FakeCall):
    """Keeps messages as they are given."""

    def __init__(self) -> None:
        super().__init__()
        self.given: list[bytes | list[bytes]] = []

    def write(self, message: bytes | list[bytes]) -> bool:
        self.given.append(message)
        return super().write(message)


def make(streams: ConnectionStreams, stream_id: int, call: FakeCall | None = None) -> WatchCall:
    owner: Any = SimpleNamespace(resumed=lambda handler: None)
    return WatchCall(owner, call or FakeCall(), stream_id, streams, requires_leader=False)


def test_large_bodies_are_the_same_object_for_everybody() -> None:
    streams = ConnectionStreams(None)
    tail = bytes(SHARED_BYTES_MIN)
    calls = [Chunks(), Chunks()]
    for number, call in enumerate(calls):
        handler = make(streams, number, call)
        handler.write_all([b"created", Fanout(b"head", (b"1", b"2"), tail), Fanout(b"head", (b"3",), b"small")])

    for call in calls:
        assert call.written == [b"created", b"head1" + tail, b"head2" + tail, b"head3small"]
        assert [message[-1] is tail for message in call.given if isinstance(message, list)] == [True, True]


class Roomy(FakeCall):
    """A call with nothing unsent on a crowded connection."""

    def has_room(self, size: int) -> bool:
        return size < 100


def test_small_messages_overtake_stalled_streams() -> None:
    streams = ConnectionStreams(None)
    handler, other = make(streams, 1, Roomy()), make(streams, 2)
    assert handler.may_write(100, is_synced=True), "there is none"
    handler.call.is_crowded = True  # type: ignore[misc]

    assert handler.may_write(99, is_synced=True)
    assert not handler.may_write(100, is_synced=True)
    assert not handler.may_write(99, is_synced=False)
    other.keep([bytes(KEPT_BYTES_MAX + 1)])
    assert not handler.may_write(99, is_synced=True)
    other.end()
    assert handler.may_write(99, is_synced=True)


def test_what_is_kept_is_written_once_and_in_order() -> None:
    call = FakeCall(room=3)
    handler = make(ConnectionStreams(None), 1, call)
    handler.keep([b"a", b"b"])
    handler.keep([b"c"])
    assert not call.written

    handler.streams.pause(handler, is_synced=True)
    handler.resume()
    assert (call.take(), handler.is_full) == ([b"a", b"b", b"c"], True)
    handler.streams.pause(handler, is_synced=True)
    handler.resume()
    assert handler.is_full and not call.written
