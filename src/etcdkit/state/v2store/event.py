"""Events of the v2 store, and the history of the last events: at most 1000, and at most 32 MiB.

    action: get set update create delete expire compareAndSwap compareAndDelete

The history is a ring buffer. Events have the same places in it as in etcd, because a `.snap` contains the whole buffer.
etcd has no limit in bytes. Ours depends only on the events, so all our members drop the same ones. The price: with
values above 16 KiB, a watcher that is far behind gets `event index cleared` sooner than upstream.

Upstream: server/etcdserver/api/v2store/event.go, event_queue.go, event_history.go.
"""

from collections.abc import Iterator
from typing import Final

GET: Final = "get"
SET: Final = "set"
UPDATE: Final = "update"
CREATE: Final = "create"
DELETE: Final = "delete"
EXPIRE: Final = "expire"
COMPARE_AND_SWAP: Final = "compareAndSwap"
COMPARE_AND_DELETE: Final = "compareAndDelete"

# As in etcd. A watcher can get only those past events that are still in the history.
EVENT_HISTORY_MAX: Final = 1000
# A quarter of the limit of the keys. The history is in memory, and in each `.snap`.
EVENT_HISTORY_BYTES_MAX: Final = 32 << 20


class NodeView:
    """A node as clients see it at one moment. `value` is None if it is not shown, `ttl` is 0 if it does not expire."""

    __slots__ = ("key", "value", "is_dir", "expire_ns", "ttl", "nodes", "modified_index", "created_index")

    def __init__(
        self,
        key: str,
        *,
        modified_index: int = 0,
        created_index: int = 0,
        value: str | None = None,
        is_dir: bool = False,
    ) -> None:
        self.key = key
        self.value = value
        self.is_dir = is_dir
        self.expire_ns = 0
        self.ttl = 0
        self.nodes: list[NodeView] | None = None
        self.modified_index = modified_index
        self.created_index = created_index

    def size(self) -> int:
        """Return the length of its key and value."""
        return len(self.key) + (0 if self.value is None else len(self.value))

    def __repr__(self) -> str:
        return f"NodeView({self.key}, {self.value!r}, modified={self.modified_index}, created={self.created_index})"


class V2Event:
    """One change, or the answer to a get. `etcd_index` is the store's index at that time; snapshots do not have it."""

    __slots__ = ("action", "node", "prev_node", "etcd_index", "is_refresh")

    def __init__(self, action: str, node: NodeView, prev_node: NodeView | None = None, etcd_index: int = 0) -> None:
        self.action = action
        self.node = node
        self.prev_node = prev_node
        self.etcd_index = etcd_index
        self.is_refresh = False  # only the time to live changed: watchers do not get it

    def size(self) -> int:
        """The previous value counts, too: only until a restart does it share its memory with an earlier event."""
        return self.node.size() + (0 if self.prev_node is None else self.prev_node.size())

    def __repr__(self) -> str:
        return f"Event({self.action}, {self.node}, prev={self.prev_node})"


class EventHistory:
    """The last events, in a ring buffer. The oldest is at place `front`."""

    __slots__ = ("places", "size", "size_bytes", "front", "back", "start_index", "last_index")

    def __init__(self, capacity: int = EVENT_HISTORY_MAX) -> None:
        self.places: list[V2Event | None] = [None] * capacity
        self.size = 0
        self.size_bytes = 0  # Invariant: the sum of the events' sizes.
        self.front = 0
        self.back = 0  # the place of the next event
        self.start_index = 0  # index of the oldest event held
        self.last_index = 0

    def add(self, event: V2Event) -> None:
        capacity = len(self.places)
        self.size_bytes += event.size()
        while self.size == capacity or (self.size and self.size_bytes > EVENT_HISTORY_BYTES_MAX):
            self._drop_oldest()
        self.places[self.back] = event
        self.back = (self.back + 1) % capacity
        self.size += 1
        oldest = self.places[self.front]
        assert oldest is not None
        self.start_index = oldest.node.modified_index
        self.last_index = event.node.modified_index

    def _drop_oldest(self) -> None:
        oldest = self.places[self.front]
        assert oldest is not None
        self.places[self.front] = None
        self.front = (self.front + 1) % len(self.places)
        self.size -= 1
        self.size_bytes -= oldest.size()

    def copy(self) -> EventHistory:
        """Return a copy for a snapshot. It shares the events, which never change."""
        copied = EventHistory(0)
        copied.places = self.places.copy()
        copied.size, copied.front, copied.back = self.size, self.front, self.back
        copied.size_bytes = self.size_bytes
        copied.start_index, copied.last_index = self.start_index, self.last_index
        return copied

    def events(self) -> list[V2Event]:
        """Return the events, oldest first."""
        return list(self._events_from(0))

    def events_since(self, index: int) -> Iterator[V2Event]:
        """Yield the events from `index` on, oldest first. Indexes have no gaps, so the first place can be computed."""
        return self._events_from(index - self.start_index)

    def _events_from(self, offset: int) -> Iterator[V2Event]:
        capacity = len(self.places)
        for place in range(offset, self.size):
            event = self.places[(self.front + place) % capacity]
            if event is not None:
                yield event
