"""One Watch call.

active    events are sent as they happen
full      the client has not read the data of this call: no events are made for it until `on_drain`
paused    its older events wait for room in the memory budget
"""

from collections.abc import Callable
from typing import Final, Protocol

from etcdkit.api.v3.local import LocalCall, WebOrigin
from etcdkit.state.watch.response import Item
from etcdkit.transport.grpc.call import Call

# From this size on, a response is not copied for each of its receivers.
SHARED_BYTES_MIN: Final = 4096
# The gateway holds a response and its JSON, whose values are in base64.
JSON_COPIES: Final = 1 + 4 / 3


class Scheduler(Protocol):
    """The event loop's methods that watches need."""

    def call_soon(self, callback: Callable[[], None], /) -> object: ...

    def call_later(self, seconds: float, callback: Callable[[], None], /) -> object: ...


class CallOwner(Protocol):
    """Handles what happens to a call: the Watch service."""

    def handle(self, handler: WatchCall, message: bytes) -> None: ...

    def is_paused(self, handler: WatchCall) -> bool: ...

    def finish_if_spent(self, handler: WatchCall) -> None: ...

    def drained(self, handler: WatchCall) -> None: ...

    def closed(self, handler: WatchCall) -> None: ...


class WatchCall:
    """One call of Watch: the transport's StreamHandler."""

    __slots__ = ("call", "stream_id", "requires_leader", "is_full", "has_ended", "delays", "guard_id", "_owner")

    def __init__(self, owner: CallOwner, call: Call, stream_id: int, *, requires_leader: bool) -> None:
        self._owner = owner
        self.call = call
        self.stream_id = stream_id
        self.requires_leader = requires_leader
        self.is_full = False
        self.has_ended = False  # the client sends no more requests
        self.delays = 0  # how often the request that waits for the limits was tried; 0: none waits
        self.guard_id = 0  # of its permission, from its first watcher on

    @property
    def is_paused(self) -> bool:
        return self._owner.is_paused(self)

    @property
    def copies(self) -> float:
        """The memory that an unread response takes, as a multiple of its size."""
        return 1.0 if self.web_origin is None else JSON_COPIES

    @property
    def web_origin(self) -> WebOrigin | None:
        local = self.call.connection
        if isinstance(local, LocalCall) and isinstance(local.origin, WebOrigin):
            return local.origin
        return None

    def on_message(self, message: bytes, /) -> None:
        self._owner.handle(self, message)

    def on_end(self) -> None:
        self.has_ended = True
        self._owner.finish_if_spent(self)

    def on_close(self, error: int, /) -> None:
        self._owner.closed(self)

    def on_drain(self) -> None:
        self._owner.drained(self)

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
