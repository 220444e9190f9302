"""One Watch call, and the group of all Watch calls of a connection.

    active    events are sent as they happen
    full      the client has not read the data of this call: no events are made for it until `on_drain`
    paused    too much is queued on the connection: messages made already are kept until it has room

A client may have thousands of streams on a connection, each with a message in memory. So when one of them finds the
connection crowded, all are paused, and resume one after the other (`paused_streams`). Exception: small messages of
streams that are read and need no history are still sent.
"""

from __future__ import annotations

from typing import Final, Protocol

from etcdkit.state.watch.response import Item
from etcdkit.transport.grpc.call import Call

# Limit of the kept messages of a connection; above it even small messages wait. Messages shared by several calls count
# for each call.
KEPT_BYTES_MAX: Final = 64 << 20
# From this size on, a response is not copied for each of its receivers.
SHARED_BYTES_MIN: Final = 4096


class CallOwner(Protocol):
    """Handles what happens to a call: the Watch service."""

    def handle(self, handler: WatchCall, message: bytes) -> None: ...

    def drained(self, handler: WatchCall) -> None: ...

    def closed(self, handler: WatchCall) -> None: ...

    def resumed(self, handler: WatchCall) -> None: ...


class ConnectionStreams:
    """The watch calls of one connection."""

    __slots__ = ("connection", "active", "paused", "kept_bytes")

    def __init__(self, connection: object) -> None:
        self.connection = connection
        # Invariant: each open call of the connection is in exactly one of the two.
        self.active: set[WatchCall] = set()
        self.paused: set[WatchCall] = set()
        self.kept_bytes = 0  # Invariant: the sum over its calls.

    def pause(self, handler: WatchCall, *, is_synced: bool) -> None:
        """Pause `handler`."""
        self.active.remove(handler)
        self.paused.add(handler)
        handler.is_paused = True
        handler.is_synced = is_synced

    def forget(self, handler: WatchCall) -> None:
        """Remove a call that is over."""
        self.active.discard(handler)
        self.paused.discard(handler)


class WatchCall:
    """One call of Watch: the transport's StreamHandler."""

    __slots__ = (
        "call",
        "stream_id",
        "requires_leader",
        "streams",
        "is_full",
        "is_paused",
        "is_synced",
        "delays",
        "kept_bytes",
        "_kept",
        "_owner",
    )

    def __init__(
        self, owner: CallOwner, call: Call, stream_id: int, streams: ConnectionStreams, *, requires_leader: bool
    ) -> None:
        self._owner = owner
        self.call = call
        self.stream_id = stream_id
        self.requires_leader = requires_leader
        self.streams = streams
        self.is_full = self.is_paused = self.is_synced = False
        self.delays = 0  # how often the request that waits for the limits was tried; 0: none waits
        self._kept: list[Item] = []  # Invariant: empty unless is_paused.
        self.kept_bytes = 0
        streams.active.add(self)

    def on_message(self, message: bytes, /) -> None:
        self._owner.handle(self, message)

    def on_end(self) -> None:
        """The client sends no more requests, but still reads events."""

    def on_close(self, error: int, /) -> None:
        self._owner.closed(self)

    def on_drain(self) -> None:
        self._owner.drained(self)

    def keep(self, items: list[Item]) -> None:
        """Keep `items` until there is room on the connection."""
        size = size_of(items)
        self._kept += items
        self.kept_bytes += size
        self.streams.kept_bytes += size

    def resume(self) -> int:
        """End the pause and write the kept messages, if there is room: see `paused_streams.Resume`."""
        if not self.may_write(self.kept_bytes, is_synced=self.is_synced):
            return 0
        self.is_paused = False
        self.streams.paused.remove(self)
        self.streams.active.add(self)
        if self._kept:
            self.write_all(self._take_kept())
        self._owner.resumed(self)
        return 1

    def write_all(self, items: list[Item]) -> None:
        """Write all items, even if the call reports that it is full; `is_full` tells whether it accepts more."""
        write = self.call.write
        has_room = True
        for item in items:
            if isinstance(item, bytes):
                has_room = write(item)
                continue
            head, tail = item.head, item.tail
            if isinstance(tail, bytes) and len(tail) < SHARED_BYTES_MIN:
                for field in item.id_fields:
                    has_room = write(head + field + tail)
            else:
                pieces = [tail] if isinstance(tail, bytes) else tail
                for field in item.id_fields:
                    has_room = write([head + field, *pieces])
        self.is_full = not has_room

    def end(self) -> None:
        """The call is over."""
        self.streams.forget(self)
        self._take_kept()

    def may_write(self, size: int, *, is_synced: bool) -> bool:
        """Return whether `size` bytes may be written now. `is_synced`: the call is synced, it needs only new events.

        On a crowded connection only small messages of synced calls may, if their streams are read: so stalled streams
        do not starve them, and the kept messages are limited.
        """
        if not self.call.is_crowded:
            return True
        return is_synced and self.call.has_room(size) and self.streams.kept_bytes <= KEPT_BYTES_MAX

    def _take_kept(self) -> list[Item]:
        items, self._kept = self._kept, []
        self.streams.kept_bytes -= self.kept_bytes
        self.kept_bytes = 0
        return items


def size_of(items: list[Item]) -> int:
    """Return the total size of the messages in `items`, in bytes."""
    return sum(len(item) if isinstance(item, bytes) else item.message_bytes * len(item.id_fields) for item in items)
