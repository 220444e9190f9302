"""What a simulated WAL holds durably, by the simulator's own account: it reads no bytes, and uses no shipped reader."""

from collections import deque
from collections.abc import Mapping, Sequence
from typing import NamedTuple

from etcdkit.pb.raft_values import Entry, HardState

# Index and term.
type Position = tuple[int, int]


class _Write(NamedTuple):
    number: int  # of its batch
    entries: list[Position]
    state: HardState | None
    snapshot: Position | None


class DurableLog:
    """The log of one process, as of its last sync."""

    def __init__(self, snapshot_index: int, terms: Mapping[int, int], state: HardState) -> None:
        """`terms`: by index, of the snapshot and of the entries after it."""
        self.term, self.vote, self.commit = state.term, state.vote, state.commit
        self.snapshot_index = snapshot_index  # a restart would begin here
        self.terms = dict(terms)
        self.last_index = max(terms)
        self._held = set(terms.items())  # also those that were replaced later
        self._snapshot: Position | None = None  # has its record, and waits for the commit index
        self._unsynced: deque[_Write] = deque()

    def has_held(self, index: int, term: int) -> bool:
        return index <= self.snapshot_index or (index, term) in self._held

    def has_voted(self, term: int, candidate: int) -> bool:
        """Return whether no restart can lead to another vote in this term."""
        return self.term > term or (self.term, self.vote) == (term, candidate)

    def find_safe_index(self) -> int:
        """Return the last index that survives any crash. An unsynced write may have replaced later ones."""
        return min([self.last_index, *(write.entries[0][0] - 1 for write in self._unsynced if write.entries)])

    def note_encoded(
        self,
        number: int,
        entries: Sequence[Entry] = (),
        state: HardState | None = None,
        snapshot: Position | None = None,
    ) -> None:
        self._unsynced.append(_Write(number, [(entry.index, entry.term) for entry in entries], state, snapshot))

    def note_synced(self, number: int) -> None:
        """All batches up to this one are durable."""
        while self._unsynced and self._unsynced[0].number <= number:
            write = self._unsynced.popleft()
            if write.entries:
                self._add_entries(write.entries)
            if write.state is not None:
                self.term, self.vote = write.state.term, write.state.vote
                self.commit = max(self.commit, write.state.commit)
            self._snapshot = write.snapshot or self._snapshot
            if self._snapshot is not None and self._snapshot[0] <= self.commit:
                self._adopt_snapshot(*self._snapshot)

    def _add_entries(self, entries: list[Position]) -> None:
        for index in range(entries[0][0], self.last_index + 1):
            self.terms.pop(index, None)
        self.terms.update(entries)
        self._held.update(entries)
        self.last_index = entries[-1][0]

    def _adopt_snapshot(self, index: int, term: int) -> None:
        self._snapshot = None
        if index > self.snapshot_index:
            self.snapshot_index = index
            if self.terms.get(index) != term:
                self.terms, self.last_index = {index: term}, index
