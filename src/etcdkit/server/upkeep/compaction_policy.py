"""Compaction policy: decides when to compact automatically, and to which revision. Only the leader uses it.

    compactor = make_compactor(period_seconds=3600.0, revisions=0, now=now)      None: no automatic compaction
    revision = compactor.poll(now, store.current_revision)                       at or after `next_poll_at`
    if revision is not None:
        ... propose the compaction ...
        compactor.on_compacted(revision, now)      or on_failed(): a later poll returns a revision again

Periodic mode keeps the history of the last `period`: it records the current revision ten times per interval and
compacts to the one recorded a period ago. The first compaction comes after one period, further ones every interval,
which is the period, but at most an hour.

Revision mode keeps the last n revisions and checks every five minutes.

Upstream: server/etcdserver/api/v3compactor.
"""

from collections import deque
from typing import Final

INTERVAL_SECONDS_MAX: Final = 3_600.0
SAMPLES_PER_INTERVAL: Final = 10
REVISION_INTERVAL_SECONDS: Final = 300.0


class PeriodicCompactor:
    def __init__(self, period_seconds: float, now: float) -> None:
        self._interval_seconds = min(period_seconds, INTERVAL_SECONDS_MAX)
        self._sample_seconds = self._interval_seconds / SAMPLES_PER_INTERVAL
        # One sample more than a period has: so the oldest is exactly one period old.
        # round() first, because such a quotient may be slightly less than a whole number.
        self._noted: deque[int] = deque(maxlen=int(round(period_seconds / self._sample_seconds, 6)) + 1)
        self._wait_seconds = period_seconds  # until the next compaction, from the last success
        self._last_success_at = now
        self._last_revision = 0
        self._is_paused = False
        self.next_poll_at = now

    def poll(self, now: float, current_revision: int) -> int | None:
        """Return the revision to compact to, if it is time."""
        if now < self.next_poll_at:
            return None
        self.next_poll_at = now + self._sample_seconds
        wanted = self._find_wanted(now)
        self._noted.append(current_revision)
        return wanted

    def _find_wanted(self, now: float) -> int | None:
        if self._is_paused or not self._noted:
            return None
        revision = self._noted[0]
        # Tolerance of half a sample: polls come a little late, and this must not delay a compaction by a whole sample.
        is_early = now - self._last_success_at < self._wait_seconds - self._sample_seconds / 2
        if is_early or revision == self._last_revision:
            return None
        self._wait_seconds = self._interval_seconds
        return revision

    def on_compacted(self, revision: int, now: float) -> None:
        """The compaction was done, now or before."""
        self._last_revision = revision
        self._last_success_at = now

    def on_failed(self) -> None:
        """Does nothing: the next sample tries again."""

    def pause(self) -> None:
        """This member does not lead: record revisions, but return none."""
        self._is_paused = True

    def resume(self) -> None:
        self._is_paused = False


class RevisionCompactor:
    def __init__(self, kept_revisions: int, now: float) -> None:
        self._kept_revisions = kept_revisions
        self._last_revision = 0
        self._is_paused = False
        self.next_poll_at = now + REVISION_INTERVAL_SECONDS

    def poll(self, now: float, current_revision: int) -> int | None:
        """Return the revision to compact to, if it is time."""
        if now < self.next_poll_at:
            return None
        self.next_poll_at = now + REVISION_INTERVAL_SECONDS
        revision = current_revision - self._kept_revisions
        if self._is_paused or revision <= 0 or revision == self._last_revision:
            return None
        return revision

    def on_compacted(self, revision: int, now: float) -> None:
        """The compaction was done, now or before."""
        self._last_revision = revision

    def on_failed(self) -> None:
        """Does nothing: the next check tries again."""

    def pause(self) -> None:
        """This member does not lead."""
        self._is_paused = True

    def resume(self) -> None:
        self._is_paused = False


type Compactor = PeriodicCompactor | RevisionCompactor


def make_compactor(*, period_seconds: float, revisions: int, now: float) -> Compactor | None:
    """Return the compactor for these settings; None if automatic compaction is off."""
    if period_seconds > 0:
        return PeriodicCompactor(period_seconds, now)
    return RevisionCompactor(revisions, now) if revisions > 0 else None
