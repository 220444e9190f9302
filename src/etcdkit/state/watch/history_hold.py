"""The watchers' hold on the history: compacted revisions are removed only when the watchers have received them.

A watcher is often behind although its client reads at once: outboxes are small, and large revisions take many steps.
etcd has made all events of such a watcher before the compaction, so it does not cancel it.

    compaction at R  ->  wait while a watcher needs R or less  ->  the hold moves to R  ->  those below are canceled

The wait has limits, so that no client keeps the store from shrinking. A stream's wait for memory does not count, unless
its own client is slow, or the store nears its quota: clients that barely read can hold the memory for hours. A stream
whose time is over loses its hold alone, and so leaves the memory to the others.
"""

from collections import defaultdict
from collections.abc import Iterable
from typing import Final

from etcdkit.state.mvcc.keyspace import NO_HOLD
from etcdkit.state.watch.event import ChangeSource
from etcdkit.state.watch.watcher import BLOCKED, UNSYNCED, UP_TO_DATE, Stream

# The time, in all, for which only streams with a full socket are behind. `etcdctl compaction --physical` waits 5 s.
BLOCKED_SECONDS_MAX: Final = 2.0
# The wait for one stream: enough for several passes over a revision of a million events.
WAIT_SECONDS_MAX: Final = 60.0


class HistoryHold:
    """Moves `source.watch_hold`."""

    def __init__(self, source: ChangeSource) -> None:
        self._source = source
        self._target: int | None = None  # the compaction that waits
        self._ticked_at: float | None = None  # during this wait
        self._paused_seconds: defaultdict[int, float] = defaultdict(float)  # by stream id
        self._waited_seconds = self._blocked_seconds = 0.0

    @property
    def is_waiting(self) -> bool:
        return self._target is not None

    def begin(self) -> None:
        """There are watchers now, or the history was replaced."""
        self._move_to(self._source.compact_revision)

    def end(self) -> None:
        """The last watcher has gone."""
        self._move_to(NO_HOLD)

    def on_compaction(self, streams: Iterable[Stream]) -> None:
        """Let a new compaction pass, or begin to wait."""
        source = self._source
        if self._target is None and source.watch_hold < source.compact_revision:
            self._target = source.compact_revision
            if not self._find_behind(streams, self._target):
                self._move_to(self._target)

    def tick(self, now: float, streams: Iterable[Stream], is_quota_near: bool) -> None:
        """End the wait if no watcher is behind, or if it has taken too long."""
        if self._target is not None:
            behind = self._find_behind(streams, self._target)
            seconds = 0.0 if self._ticked_at is None else now - self._ticked_at
            self._ticked_at = now
            self._waited_seconds += seconds
            if all(stream.state == BLOCKED for stream in behind):
                self._blocked_seconds += seconds
            for stream in behind:
                if stream.is_paused and not stream.is_blocked:
                    self._paused_seconds[stream.stream_id] += seconds
                excused = 0.0 if stream.has_slow_client or is_quota_near else self._paused_seconds[stream.stream_id]
                if self._waited_seconds - excused >= WAIT_SECONDS_MAX:
                    stream.lost_below = self._target
            is_over = self._blocked_seconds >= BLOCKED_SECONDS_MAX
            if is_over or all(stream.lost_below == self._target for stream in behind):
                self._move_to(self._target)
        self.on_compaction(streams)

    def _move_to(self, revision: int) -> None:
        self._paused_seconds.clear()
        self._source.hold_for_watchers(revision)
        self._target = self._ticked_at = None
        self._waited_seconds = self._blocked_seconds = 0.0

    def _find_behind(self, streams: Iterable[Stream], revision: int) -> list[Stream]:
        """Return the streams that need held events up to `revision`; those of `revision` need their previous values."""
        held = range(self._source.watch_hold, revision + 1)
        return [
            stream
            for stream in streams
            if (stream.state != UP_TO_DATE and stream.cursor in held)
            or (
                stream.unsynced_count
                and any(w is not None and w.state == UNSYNCED and w.cursor in held for w in stream.watchers.values())
            )
        ]
