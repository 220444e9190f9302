"""A large revision: collects the responses for a revision with many events or large previous values, slice by slice.

A watcher gets all events of a revision at once, but to encode 100,000 of them takes a second. So each group of watchers
with equal keys and options has a response that grows, and that is sent after the last slice.

Memory is bounded. The first group has a limit of its own. Beyond it, its response is only measured, so that its
watchers can ask for that much memory. The others share a limit; a group that exceeds it is postponed. Both need another
pass, and their watchers are unsynced until then.
"""

from collections.abc import Hashable, Iterator
from typing import Final

from etcdkit.state.mvcc.answer import SLICE_BYTES, Content, size_of
from etcdkit.state.watch.event import PREV_KV, PreviousValues, Unit, UnitBuilder, WatchEvent

# Events that are encoded between two yields: about 2 ms with their previous values. Fewer if they are large or slow.
STEP_EVENTS: Final = 250
# Previous values up to this size stay with their slice, for the other groups.
KEPT_PREVIOUS_BYTES_MAX: Final = 8192


class LargeRevision:
    """The responses for one revision, by group."""

    def __init__(
        self, revision: int, source: PreviousValues, *, fragment_bytes_max: int, first_bytes_max: int, bytes_max: int
    ) -> None:
        self.revision = revision
        self.postponed: set[Hashable] = set()
        self.first_bytes = 0
        self._first_bytes_max = first_bytes_max
        self._first_group: Hashable = None
        self._source = source
        self._fragment_bytes_max = fragment_bytes_max
        self._room_bytes = bytes_max
        self._responses: dict[Hashable, UnitBuilder] = {}
        self._finished: dict[Hashable, Unit] = {}
        self._step_events = self._step_bytes = 0

    def add_steps(self, group: Hashable, events: list[WatchEvent], bits: int) -> Iterator[None]:
        """Encode the next events of a group, whose watchers have the options `bits`."""
        chunks: list[Content] = []
        for event in events:
            if not chunks and group in self.postponed:
                return
            if not bits & event.skip_bit:
                chunks.append(event.encode_with_previous(self._source) if bits & PREV_KV else event.encode())
                self._step_bytes += len(event.change.kv_bytes) + event.previous_bytes
                if event.previous_bytes > KEPT_PREVIOUS_BYTES_MAX:
                    event.forget_previous()
                if event is events[0] and self._is_hopeless(group, size_of(chunks[0]) * len(events)):
                    self.postponed.add(group)
                    chunks = []
            self._step_events += 1
            if self._step_events >= STEP_EVENTS or self._step_bytes >= SLICE_BYTES or self._source.is_step_overdue:
                self._add(group, chunks, bits)
                chunks = []
                self._step_events = self._step_bytes = 0
                yield
        self._add(group, chunks, bits)

    def _is_hopeless(self, group: Hashable, estimated_bytes: int) -> bool:
        """If another pass is needed anyway, a response that is unlikely to fit is not begun."""
        is_new = group != self._first_group and group not in self._responses
        return is_new and bool(self.postponed) and estimated_bytes > self._room_bytes

    def _add(self, group: Hashable, chunks: list[Content], bits: int) -> None:
        if not chunks:
            return
        if self._first_group is None:
            self._first_group = group
        response = self._responses.setdefault(group, UnitBuilder(bits, self._fragment_bytes_max))
        size = sum(map(size_of, chunks))
        if group == self._first_group:
            self.first_bytes += size
        elif size <= self._room_bytes:
            self._room_bytes -= size
        else:
            self._room_bytes += response.size
            self.postponed.add(group)
        if self.is_dropped(group):
            del self._responses[group]
        else:
            response.add(chunks)

    def is_dropped(self, group: Hashable) -> bool:
        """Return whether the response of a group has exceeded its limit."""
        if group == self._first_group:
            return self.first_bytes > self._first_bytes_max
        return group in self.postponed

    def units(self, group: Hashable) -> list[Unit]:
        """Return what the watchers of a group get: one unit, or none if they have no events."""
        assert not self.is_dropped(group)
        if group in self._responses:
            self._finished[group] = self._responses.pop(group).finish(self.revision)
        return [self._finished[group]] if group in self._finished else []
