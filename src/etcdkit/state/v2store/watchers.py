"""Watchers of the v2 store: each gets the events of one path.

    store changes -> WatcherHub.notify -> events are queued in the watchers, has_woken -> take_woken -> sent to clients

Rules
  * A watcher gets the events of its own path; if recursive, those of all paths below it; and the removal of a directory
    above it, if its own path existed.
  * Events of a hidden node (`_name`), and of nodes below it, go only to watchers of this node or of a path below it.
  * Without `is_stream`, a watcher ends with its first event.
  * A stream ends if an event comes while EVENTS_WAITING_MAX others wait for its client.
  * A snapshot from the leader ends all watchers, because they may have missed events.
  * A stream gets the removal of its own path twice, as in etcd.

Upstream: server/etcdserver/api/v2store/watcher_hub.go, watcher.go, event_history.go (scan).
"""

from collections.abc import Callable, Iterable
from typing import Final

from etcdkit.state.v2store.errors import EVENT_INDEX_CLEARED, V2Error
from etcdkit.state.v2store.event import DELETE, EXPIRE, EventHistory, V2Event

# As in etcd: the events that are queued for a client that does not read.
EVENTS_WAITING_MAX: Final = 100


class V2Watcher:
    """One watch of a client. `start_index` is the store's index at its start."""

    __slots__ = (
        "path",
        "is_recursive",
        "is_stream",
        "since_index",
        "start_index",
        "is_over",
        "is_woken",
        "wake",
        "_events",
    )

    def __init__(self, path: str, *, is_recursive: bool, is_stream: bool, since_index: int, start_index: int) -> None:
        self.path = path
        self.is_recursive = is_recursive
        self.is_stream = is_stream
        self.since_index = since_index
        self.start_index = start_index
        self.is_over = False  # no further events will come
        self.is_woken = False  # the hub has it in its list of watchers to wake
        self.wake: Callable[[], None] = _is_not_heard  # called if there are events to take, or it is over
        self._events: list[V2Event] = []  # Invariant: at most EVENTS_WAITING_MAX.

    def add(self, event: V2Event) -> None:
        """Queue an event; if the queue is full, end the watcher."""
        if len(self._events) == EVENTS_WAITING_MAX:
            self.is_over = True
            return
        self._events.append(event)
        self.is_over = not self.is_stream

    def take_events(self) -> list[V2Event]:
        events, self._events = self._events, []
        return events


class WatcherHub:
    """All watchers of one store."""

    def __init__(self) -> None:
        self.count = 0
        self.asked_total = 0
        self._by_path: dict[str, dict[V2Watcher, None]] = {}  # Invariant: no empty inner dict.
        self._woken: list[V2Watcher] = []  # watchers to wake: they have events to take, or are over

    def add(self, watcher: V2Watcher) -> None:
        self._by_path.setdefault(watcher.path, {})[watcher] = None
        self.count += 1

    def remove(self, watcher: V2Watcher) -> None:
        """Remove a watcher, if it was not removed before."""
        at_path = self._by_path.get(watcher.path, {})
        if watcher in at_path:
            self.count -= 1
            del at_path[watcher]
            if not at_path:
                del self._by_path[watcher.path]

    def notify(self, event: V2Event, removed_paths: Iterable[str] = ()) -> None:
        """Give an event to its watchers. `removed_paths`: all paths that it removed."""
        if not self.count:
            return
        for path in removed_paths:
            if path in self._by_path:
                self._notify_at(path, event, is_removed=True)
        key = event.node.key
        self._notify_at("/", event)
        end = key.find("/", 1)
        while end > 0:
            self._notify_at(key[:end], event)
            end = key.find("/", end + 1)
        self._notify_at(key, event)

    def end_all(self) -> None:
        """End every watcher."""
        for at_path in list(self._by_path.values()):
            for watcher in list(at_path):
                self.end(watcher)

    def end(self, watcher: V2Watcher) -> None:
        """End a watcher after the events that it has."""
        watcher.is_over = True
        self.remove(watcher)
        self._wake(watcher)

    @property
    def has_woken(self) -> bool:
        """Whether `take_woken` would return any."""
        return bool(self._woken)

    def take_woken(self) -> list[V2Watcher]:
        """Return the watchers to wake, and forget them."""
        woken, self._woken = self._woken, []
        for watcher in woken:
            watcher.is_woken = False
        return woken

    def _notify_at(self, path: str, event: V2Event, *, is_removed: bool = False) -> None:
        watchers = self._by_path.get(path)
        if watchers is None:
            return
        is_exact = path == event.node.key
        if not is_exact and _is_hidden_from(path, event.node.key):
            return
        # Usually all of them end, and a new dict is faster than a removal of each.
        staying: dict[V2Watcher, None] = {}
        for watcher in watchers:
            if (watcher.is_recursive or is_exact or is_removed) and event.node.modified_index >= watcher.since_index:
                watcher.add(event)
                self._wake(watcher)
            if not watcher.is_over:
                staying[watcher] = None
        self.count -= len(watchers) - len(staying)
        if staying:
            self._by_path[path] = staying
        else:
            del self._by_path[path]

    def _wake(self, watcher: V2Watcher) -> None:
        if not watcher.is_woken:
            watcher.is_woken = True
            self._woken.append(watcher)


def find_event(history: EventHistory, path: str, since_index: int, *, is_recursive: bool) -> V2Event | None:
    """Return the first event for `path` from `since_index` on; None if it has not happened yet.

    Raise V2Error, without the store's index, if the history does not go back to `since_index`.
    """
    if since_index < history.start_index:
        cause = f"the requested history has been cleared [{history.start_index}/{since_index}]"
        raise V2Error(EVENT_INDEX_CLEARED, cause, 0)
    below = path if path == "/" else path + "/"
    for event in history.events_since(since_index):
        if event.is_refresh:
            continue
        key = event.node.key
        if key == path or (is_recursive and key.startswith(below)):
            return event
        previous = event.prev_node
        if event.action in (DELETE, EXPIRE) and previous is not None and previous.is_dir:
            if path.startswith(previous.key):
                return event
    return None


def _is_hidden_from(watched: str, changed: str) -> bool:
    """Return whether `changed` has a hidden name below `watched`: then the watcher does not get the event."""
    return len(watched) <= len(changed) and "/_" in "/" + changed[len(watched) :].lstrip("/")


def _is_not_heard() -> None:
    """The default of `wake`."""
