"""The stable log, in memory. Raft only reads it: writes go through Ready.

    compacted ... | first_index ... spilled_index | ... offset | offset+1 ... last_index
                    spilled                         recovered    entries

Rules
  * Entries are contiguous: entry number i of the list has index offset + 1 + i.
  * The recovered entries are the committed ones that a start found. Their sequence may read them from disk on demand.
  * The spilled entries are applied ones that only followers need. If they cannot be read, they count as compacted.
  * The term before `first_index` is known, so a follower whose log ends exactly there can still receive appends.
  * Only entries that are on disk may be appended here: raft treats everything in it as durable.
  * A `LogError` is a normal answer: the position is not in the log.

The log is one list. Compaction deletes its head in place (one memmove of pointers: 100,000 kept entries take about 30
us), appending extends its tail; neither copies entries.

Upstream: raft/storage.go.
"""

from bisect import bisect_left
from collections.abc import Callable, Iterator, Sequence
from typing import NamedTuple

from etcdkit.base.invariant import InvariantError
from etcdkit.pb.raft_values import ConfState, Entry, HardState, Snapshot
from etcdkit.raft.errors import LogCompacted, LogUnavailable, SnapshotOutOfDate
from etcdkit.raft.sizes import NO_LIMIT, entry_size, take_within


class SpilledPiece(NamedTuple):
    """Consecutive entries of one term that are not in memory."""

    first_index: int
    last_index: int
    term: int
    read: Callable[[], list[Entry]]  # raises LogCompacted


class MemoryStorage:
    """The stable log in memory; the WAL holds the same on disk."""

    __slots__ = (
        "_hard_state",
        "_snapshot",
        "_entries",
        "_offset",
        "_offset_term",
        "_recovered",
        "_spilled",
        "_spilled_index",
        "_compacted",
        "_compacted_term",
    )

    def __init__(self) -> None:
        self._hard_state = HardState()
        self._snapshot = Snapshot()
        self._entries: list[Entry] = []  # Invariant: indexes offset+1, offset+2, ...
        self._offset = 0
        self._offset_term = 0
        self._recovered: Sequence[Entry] = ()  # Invariant: indexes spilled_index+1 ... offset
        self._spilled: list[SpilledPiece] = []  # Invariant: ascending; they cover compacted+1 ... spilled_index
        self._spilled_index = 0
        self._compacted = 0
        self._compacted_term = 0

    def recover(self, committed: Sequence[Entry]) -> None:
        """Begin an empty log with these entries. The sequence is kept instead of copied."""
        if not committed:
            return
        last = committed[-1]
        if self.last_index() != self._compacted or last.index != self._compacted + len(committed):
            raise InvariantError(f"{len(committed)} entries up to {last.index} do not follow {self.last_index()}")
        self._recovered = committed
        self._offset, self._offset_term = last.index, last.term

    def initial_state(self) -> tuple[HardState, ConfState]:
        """Return the state that the last run stored."""
        return self._hard_state, self._snapshot.conf_state

    def set_hard_state(self, hard_state: HardState) -> None:
        self._hard_state = hard_state

    def first_index(self) -> int:
        return self._compacted + 1

    def spilled_index(self) -> int:
        """Return the index of the last entry that is spilled or compacted."""
        return self._spilled_index

    def last_index(self) -> int:
        return self._offset + len(self._entries)

    def snapshot(self) -> Snapshot:
        return self._snapshot

    def term(self, index: int) -> int:
        """Return the term of the entry at `index`, which may be the one before the first. Raise a LogError."""
        position = index - self._offset - 1
        if 0 <= position < len(self._entries):
            return self._entries[position].term
        if position == -1:
            return self._offset_term
        if position >= 0:
            raise LogUnavailable
        if index < self._compacted:
            raise LogCompacted
        if index == self._compacted:
            return self._compacted_term
        if index <= self._spilled_index:
            return self._spilled[self._count_pieces_before(index)].term
        return self._recovered[index - self._spilled_index - 1].term

    def entries(self, lo: int, hi: int, max_size: int = NO_LIMIT) -> list[Entry]:
        """Return entries of [lo, hi) within `max_size` bytes, at least one. The caller may change the list."""
        offset = self._offset
        if lo <= self._compacted:
            raise LogCompacted
        if hi > offset + len(self._entries) + 1:
            raise InvariantError(f"entries' hi({hi}) is out of bound lastindex({self.last_index()})")
        if lo <= offset:
            return self._read_stored(lo, hi, max_size)
        if not self._entries:
            raise LogUnavailable
        return take_within(self._entries, lo - offset - 1, hi - offset - 1, max_size)

    def _read_stored(self, lo: int, hi: int, max_size: int) -> list[Entry]:
        """Take entries one by one, so that little more than `max_size` is read."""
        taken: list[Entry] = []
        size = 0
        for entry in self._iterate(lo, hi):
            size += entry_size(entry)
            if taken and size > max_size:
                break
            taken.append(entry)
        return taken

    def _iterate(self, lo: int, hi: int) -> Iterator[Entry]:
        while lo < hi and lo <= self._spilled_index:
            piece = self._spilled[self._count_pieces_before(lo)]
            try:
                entries = piece.read()
            except LogCompacted:
                self.compact(piece.last_index)
                raise
            yield from entries[lo - piece.first_index : hi - piece.first_index]
            lo = piece.last_index + 1
        if lo < hi:
            yield from self._recovered[lo - self._spilled_index - 1 : hi - self._spilled_index - 1]
            yield from self._entries[: max(0, hi - self._offset - 1)]

    def _count_pieces_before(self, index: int) -> int:
        return bisect_left(self._spilled, index, key=lambda piece: piece.last_index)

    def append(self, entries: list[Entry]) -> None:
        """Add `entries`; they replace all existing ones from their first index on."""
        if not entries:
            return
        position = entries[0].index - self._offset - 1
        if position < 0:
            entries = entries[-position:]
            position = 0
            if not entries:
                return
        if position > len(self._entries):
            raise InvariantError(f"missing log entry [last: {self.last_index()}, append at: {entries[0].index}]")
        if position < len(self._entries):
            del self._entries[position:]
        self._entries.extend(entries)

    def apply_snapshot(self, snapshot: Snapshot) -> None:
        """Replace the whole log by `snapshot`."""
        if self._snapshot.index >= snapshot.index:
            raise SnapshotOutOfDate
        self._snapshot = snapshot
        self._entries = []
        self._recovered = ()
        self._spilled = []
        self._offset = self._spilled_index = self._compacted = snapshot.index
        self._offset_term = self._compacted_term = snapshot.term

    def create_snapshot(self, index: int, conf_state: ConfState | None, data: bytes) -> Snapshot:
        """Make and keep a snapshot of the state machine at `index`. The log stays as it is: see compact()."""
        if index <= self._snapshot.index:
            raise SnapshotOutOfDate
        if index > self.last_index():
            raise InvariantError(f"snapshot {index} is out of bound lastindex({self.last_index()})")
        if conf_state is None:
            conf_state = self._snapshot.conf_state
        self._snapshot = Snapshot(data, index, self.term(index), conf_state)
        return self._snapshot

    def compact(self, index: int) -> list[Entry]:
        """Drop the entries up to and including `index`, which must be applied. Return those that were in memory."""
        if index <= self._compacted:
            raise LogCompacted
        if index > self.last_index():
            raise InvariantError(f"compact {index} is out of bound lastindex({self.last_index()})")
        self._compacted_term = self.term(index)
        self._compacted = index
        del self._spilled[: self._count_pieces_before(index + 1)]
        return self._unload(index, self._compacted_term) if index > self._spilled_index else []

    def spill(self, pieces: list[SpilledPiece]) -> list[Entry]:
        """Replace applied entries by their copies in `pieces`. Return those that were in memory."""
        dropped: list[Entry] = []
        for piece in pieces:
            if piece.last_index <= self._spilled_index:  # it was compacted while it was written
                continue
            if piece.first_index > self._spilled_index + 1 or piece.term != self.term(piece.last_index):
                raise InvariantError(f"{piece} does not continue the log after {self._spilled_index}")
            self._spilled.append(piece)
            dropped += self._unload(piece.last_index, piece.term)
        return dropped

    def _unload(self, index: int, term: int) -> list[Entry]:
        self._recovered = self._recovered[index - self._spilled_index :]
        self._spilled_index = index
        if index <= self._offset:
            return []
        self._offset_term = term
        dropped = self._entries[: index - self._offset]
        del self._entries[: len(dropped)]
        self._offset = index
        return dropped

    def check_invariants(self) -> None:
        """Raise unless the log is contiguous and its terms never decrease."""
        term = self._offset_term
        for position, entry in enumerate(self._entries):
            if entry.index != self._offset + 1 + position:
                raise InvariantError(f"entry {entry.index} stands at {self._offset + 1 + position}")
            if entry.term < term:
                raise InvariantError(f"term falls from {term} to {entry.term} at index {entry.index}")
            term = entry.term
