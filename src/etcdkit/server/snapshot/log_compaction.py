"""Compacts the raft log in memory, independently of the snapshots on disk. The WAL keeps all entries.

    removed ... | kept for a connected follower | catch-up entries | applied index | not applied yet

Rules
  * Every 100 applied entries, the log is cut down to the catch-up entries, and to a limit in bytes.
  * The leader keeps more for a connected follower that is behind, up to `--snapshot-count`. Under load the catch-up
    entries last for a fraction of a second, and a stall of its disk must not cost a snapshot.
  * If a follower gets a snapshot (`send.py`), the leader keeps the later entries, even beyond `--snapshot-count`.
  * What stays for followers beyond the limit in bytes goes to disk (`log_spill.py`), which has a limit of its own.
  * If the disk has no room, it stays in memory, within smaller limits. The disk is tried again once those are too small
    for a snapshot. So a follower catches up if either has enough room.

Upstream: EtcdServer.snapshotIfNeededAndCompactRaftLog (3.6), which counts only entries and does not look at followers.
"""

import logging
from bisect import bisect_left
from collections.abc import Callable
from typing import Final, NamedTuple

from etcdkit.base.log import log_warn
from etcdkit.pb.raft_values import ConfState, Entry
from etcdkit.raft.sizes import payload_size
from etcdkit.raft.storage import MemoryStorage
from etcdkit.server.snapshot.log_spill import LogSpill
from etcdkit.transport.flow.reserve import Reserve

# The log is compacted after so many entries (upstream's memorySnapshotCount), or so many bytes.
STEP_ENTRIES: Final = 100
STEP_BYTES = 2 << 20  # not Final, so that tests can change it in the compiled module
# The memory of an entry without its data: the object, its numbers, the head of its bytes.
ENTRY_BYTES: Final = 150
# Removed entries that are freed in one turn: 5,000 large transactions at once took 140 ms.
FREED_ENTRIES_MIN: Final = 200
# If a link is faster than the writes, less than the store's size is written during a transfer. Small entries count
# about three times their size on the wire (ENTRY_BYTES), and the installation takes time, too.
KEPT_STORES_MAX: Final = 4


class _Mark(NamedTuple):
    """The bytes of all entries that were counted up to an index."""

    last_index: int
    total_bytes: int


class LogCompactor:
    """Removes applied entries from the log in memory; see the top of the file."""

    def __init__(
        self,
        storage: MemoryStorage,
        spill: LogSpill,
        *,
        catchup_entries: int,
        reserve: Reserve,
        follower_indexes: Callable[[], list[int]],
        is_log_needed: Callable[[int], bool],
        store_bytes: Callable[[], int],
        schedule: Callable[[], None],
        log: logging.Logger,
    ) -> None:
        """`follower_indexes`: for each connected follower, the index after which it needs the log.

        `is_log_needed`: whether a follower needs the log up to an index, to continue after the snapshot that it gets.
        `schedule` starts another turn, which calls `poll`.
        """
        self._storage = storage
        self._catchup_entries = catchup_entries
        self._reserve = reserve
        self._catchup_bytes = reserve.plan.catchup_log_bytes
        self._follower_bytes = reserve.plan.follower_log_bytes
        self._transfer_bytes = reserve.plan.transfer_log_bytes
        self._store_bytes = store_bytes
        self._spill = spill
        self._has_spilled = False  # ever; most members never do
        self._log = log
        self._follower_indexes = follower_indexes
        self._is_log_needed = is_log_needed
        self._schedule = schedule
        self._counted_index = storage.first_index() - 1
        self.total_bytes = 0  # of all entries that were applied since the start
        self._is_step_complete = False
        # Invariant: ascending, one for each step or spill; the first one is before the first entry of the log.
        self._marks = [_Mark(self._counted_index, 0)]
        self._dropped: list[Entry] = []  # removed from the log, and not freed yet

    def poll(self, applied_index: int, conf_state: ConfState) -> None:
        """Compact the log if that is due, and free some removed entries. Call it at a turn's end."""
        self.count(applied_index)
        if self._is_step_complete:
            self._is_step_complete = False
            self._compact_step(applied_index, conf_state)
            self._report_memory()
        elif self._reserve.follower_bytes:  # a snapshot can shorten the log, too
            self._report_memory()
        if self._has_spilled:
            self._spill.release()
        if self._dropped:
            # More if there are many: under load, a turn brings a thousand new entries.
            del self._dropped[-max(FREED_ENTRIES_MIN, len(self._dropped) // 32) :]
            if self._dropped:
                self._schedule()

    def recheck_spilled(self) -> None:
        """Compact at the next `poll` if entries are on disk. Without writes, they would stay there for ever."""
        if self._storage.spilled_index() >= self._storage.first_index():
            self._is_step_complete = True
            self._schedule()

    def maybe_compact_behind(self, snapshot_index: int, conf_state: ConfState) -> int | None:
        """Keep only the catch-up entries before a snapshot on disk. Return the last removed index, if there is one."""
        index = snapshot_index - self._catchup_entries
        self._describe_state(snapshot_index, conf_state)
        return index if index > 1 and self._maybe_compact(index) else None

    def cut(self, index: int, applied_index: int, conf_state: ConfState) -> None:
        """Remove the entries up to `index`, also if a follower needs them: it gets a snapshot instead."""
        self._describe_state(applied_index, conf_state)
        self._maybe_compact(index, is_forced=True)

    def count(self, applied_index: int) -> None:
        """Add the bytes of newly applied entries."""
        if applied_index <= self._counted_index:
            return
        storage, marks = self._storage, self._marks
        if self._counted_index < storage.first_index() - 1:  # a snapshot of the leader has replaced the log
            self._counted_index = storage.first_index() - 1
            marks[:] = [_Mark(self._counted_index, self.total_bytes)]
        while self._counted_index < applied_index:
            entries = storage.entries(self._counted_index + 1, applied_index + 1, STEP_BYTES)
            self._counted_index += len(entries)
            self.total_bytes += payload_size(entries) + ENTRY_BYTES * len(entries)
            index, total_bytes = marks[-1]
            if self._counted_index - index >= STEP_ENTRIES or self.total_bytes - total_bytes >= STEP_BYTES:
                marks.append(_Mark(self._counted_index, self.total_bytes))
                self._is_step_complete = True

    def _compact_step(self, applied_index: int, conf_state: ConfState) -> None:
        offset = self._storage.first_index() - 1
        index = max(applied_index - self._catchup_entries, self._index_within(self._catchup_bytes))
        if index <= offset:
            return
        # A follower that is behind the whole log gets a snapshot anyway.
        needed = [each for each in self._follower_indexes() if offset <= each < index]
        if needed:
            is_limit_small = self._spill.has_failed and not self._is_log_needed(index)
            lowest = self._index_within(self._follower_bytes if is_limit_small else self._kept_bytes_max())
            needed = [each for each in needed if each >= lowest]
        self._describe_state(applied_index, conf_state)
        self._maybe_compact(min(needed, default=index))
        if self._spill.has_failed:
            self._spill.drop_if_disk_is_low(self._store_bytes(), self._on_spilled)
        else:
            self._spill_excess()

    def _report_memory(self) -> None:
        first = self._marks[self._find_mark(self._storage.spilled_index())]
        self._reserve.follower_bytes = max(self.total_bytes - first.total_bytes - self._catchup_bytes, 0)

    def _kept_bytes_max(self) -> int:
        if self._spill.has_failed:
            return self._transfer_bytes
        return self._transfer_bytes + KEPT_STORES_MAX * self._store_bytes()

    def _spill_excess(self) -> None:
        marks = self._marks
        first = self._find_mark(self._storage.spilled_index())
        last = self._find_mark(self._index_within(self._catchup_bytes))
        if self._spill.is_busy or marks[last].total_bytes - marks[first].total_bytes < STEP_BYTES:
            return
        self._has_spilled = True
        self._spill.begin(marks[last].last_index, self._store_bytes(), self._on_spilled)
        del marks[first + 1 : last]

    def _on_spilled(self, dropped: list[Entry]) -> None:
        self._dropped += dropped
        self._spill.release()  # under load, the spill is never idle in `poll`
        self._is_step_complete = True  # more may be due by now
        self._schedule()

    def _find_mark(self, index: int) -> int:
        """Return the position of the last mark up to `index`."""
        return bisect_left(self._marks, index + 1, key=lambda mark: mark.last_index) - 1

    def _index_within(self, bytes_max: int) -> int:
        """Return the first mark's index after which the applied entries have at most `bytes_max`."""
        assert bytes_max >= STEP_BYTES, "the entries after the last mark must fit"
        at = bisect_left(self._marks, self.total_bytes - bytes_max, key=lambda mark: mark.total_bytes)
        return self._marks[at].last_index

    def _describe_state(self, index: int, conf_state: ConfState) -> None:
        """Give raft a snapshot to offer to followers. It has no data: the state is exported when it is sent."""
        if index > self._storage.snapshot().index:
            self._storage.create_snapshot(index, conf_state, b"")

    def _maybe_compact(self, index: int, *, is_forced: bool = False) -> bool:
        """Remove the entries up to `index`; return False if they must stay."""
        if index < self._storage.first_index():
            return True
        if not is_forced and self._is_log_needed(index):
            first = self._marks[self._find_mark(self._storage.first_index() - 1)]
            if self.total_bytes - first.total_bytes <= self._kept_bytes_max():
                return False
            log_warn(
                self._log,
                "writes are faster than a follower catches up; it needs another snapshot",
                limit_bytes=self._kept_bytes_max(),
            )
            self._spill.has_failed = False
        self._dropped += self._storage.compact(index)
        del self._marks[: self._find_mark(index)]
        return True
