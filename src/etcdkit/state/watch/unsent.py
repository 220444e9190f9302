"""Keeps responses for a large revision that are built, but did not fit into the outbox of their stream.

A pass over the revision builds much more than one outbox takes. If the rest were dropped, a stream with many watchers
would need a pass for each megabyte. The responses use the memory of a pass, so the next pass builds that much less.
Any of them may be dropped at any time: its watcher then takes part in another pass.
"""

from collections.abc import Callable

from etcdkit.state.watch.event import Unit
from etcdkit.state.watch.watcher import SLOW_CLIENT_TICKS, UNSYNCED, Stream, Watcher


class UnsentResponses:
    """At most one response for each watcher: that for the revision of its cursor."""

    def __init__(self) -> None:
        self._by_stream: dict[Stream, dict[Watcher, Unit]] = {}  # Invariant: none is empty.

    def holds(self, stream: Stream) -> bool:
        return stream in self._by_stream

    def add(self, watcher: Watcher, unit: Unit) -> None:
        self._by_stream.setdefault(watcher.stream, {})[watcher] = unit

    def send(self, stream: Stream, maybe_send: Callable[[Watcher, list[Unit]], bool]) -> None:
        """Send the responses of a stream, until one is refused."""
        for watcher, unit in list(self._by_stream[stream].items()):
            if watcher.state == UNSYNCED:
                assert watcher.cursor == unit.first_revision
                if not maybe_send(watcher, [unit]):
                    return
            self._remove(watcher)

    def trim(self, bytes_max: int) -> int:
        """Drop what exceeds `bytes_max`, and return the size of the rest. A shared response counts once."""
        kept: set[Unit] = set()
        size = 0
        for responses in list(self._by_stream.values()):
            for watcher, unit in list(responses.items()):
                if unit in kept:
                    continue
                if size + unit.size > bytes_max:
                    self._remove(watcher)
                else:
                    kept.add(unit)
                    size += unit.size
        return size

    def drop_idle(self, tick: int) -> None:
        """Drop the responses of streams that wait for memory or for a slow client, or need them no more."""
        for stream in list(self._by_stream):
            is_stalled = stream.is_blocked and tick - stream.blocked_at_tick >= SLOW_CLIENT_TICKS
            is_needed = any(watcher.state == UNSYNCED for watcher in self._by_stream[stream])
            if is_stalled or stream.is_paused or not is_needed:
                del self._by_stream[stream]

    def clear(self) -> None:
        self._by_stream.clear()

    def _remove(self, watcher: Watcher) -> None:
        responses = self._by_stream[watcher.stream]
        del responses[watcher]
        if not responses:
            del self._by_stream[watcher.stream]
