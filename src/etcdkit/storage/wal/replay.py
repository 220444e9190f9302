"""Rebuilds the state of the log from its records, and refuses records that no correct raft node can have written.

Rules, each of which finds damage that the checksum does not find
  * the metadata is the same in every segment;
  * an entry continues the log or replaces its tail: index <= last + 1; no entry at or below a known commit is replaced;
  * terms of consecutive entries, and terms and commits of hard states, never decrease;
  * a commit never passes the last entry;
  * the snapshot that the reader starts from is recorded in the log, with its term, and committed.

If a snapshot was received from a leader (its record is beyond the commit), the log continues after it, unless the log
holds that very entry; raft did the same when the snapshot came. The record takes effect with the hard state that
commits the snapshot, or with the entry after the snapshot, which 3.5 members write before that state. If neither
follows, the record is left over from a crash, and the entries before it stay, because other members count on them. The
same holds if the log continues with entries that the snapshot would cover. The record of an older snapshot has no
effect if it is before the first entry that is read: an earlier segment may hold that entry, as after a self-repair.

A log written by Go's `etcdctl backup` begins right after a snapshot, and records that snapshot after its entries. The
member may have taken later ones since.

Upstream: WAL.ReadAll in server/wal/wal.go, which checks only the metadata and for missing entries.
"""

from etcdkit.pb.raft_values import Entry, HardState
from etcdkit.storage.wal.file_bytes import Readable
from etcdkit.storage.wal.record import (
    ENTRY,
    METADATA,
    STATE,
    MalformedRecord,
    WalSnapshot,
    decode_entry,
    decode_hard_state,
    decode_snapshot,
)
from etcdkit.storage.wal.stored_entries import StoredEntries


class WalContents:
    """The state of the log after a restart. `entries` are those after the snapshot that the member starts from."""

    __slots__ = ("metadata", "hard_state", "entries")

    def __init__(self, metadata: bytes, hard_state: HardState, entries: StoredEntries) -> None:
        self.metadata = metadata
        self.hard_state = hard_state
        self.entries = entries

    def __repr__(self) -> str:
        return f"WalContents({self.hard_state}, {len(self.entries)} entries)"


class Replay:
    """The state of the log after the records read so far.

    Invariant: `entries` have consecutive indexes, the first is start.index + 1, the last (if any) is `last_index`.
    `last_index` is None until the first entry or snapshot, because a purged log does not begin at index 1.
    """

    __slots__ = (
        "start",
        "metadata",
        "hard_state",
        "entries",
        "last_index",
        "last_term",
        "last_saved_index",
        "_received",
        "_terms",
        "_is_matched",
        "_unrecorded_index",
    )

    def __init__(self, start: WalSnapshot) -> None:
        self.start = start
        self.metadata: bytes | None = None
        self.hard_state = HardState()
        self.entries = StoredEntries()
        self.last_index: int | None = None
        self.last_term = 0
        self.last_saved_index = 0  # of the newest entry or snapshot record: the next segment is named after it
        self._received: WalSnapshot | None = None  # a snapshot record that has not taken effect yet
        self._terms: list[tuple[int, int]] = []  # (first index, term), ascending; also of entries before the start
        self._is_matched = False
        self._unrecorded_index: int | None = None  # the log begins after it, and its snapshot record must follow

    def add(self, record_type: int, data: bytes, source: Readable, end: int) -> None:
        """Apply one record, whose data ends at `end` in `source`. Raise MalformedRecord if it contradicts others."""
        if record_type == ENTRY:
            self._add_entry(decode_entry(data), source, end)
        elif record_type == STATE:
            self._add_hard_state(decode_hard_state(data))
        elif record_type == METADATA:
            self._add_metadata(data)
        else:
            self._add_snapshot(decode_snapshot(data))

    def finish(self) -> WalContents:
        """Return the state of the log. Raise MalformedRecord if it is incomplete."""
        if self.metadata is None:
            raise MalformedRecord("metadata is missing")
        if not self._is_matched:
            raise MalformedRecord(f"snapshot not found: no record of the snapshot at index {self.start.index}")
        self._check_beginning()
        commit = self.hard_state.commit
        if commit < self.start.index:
            raise MalformedRecord(f"the snapshot at index {self.start.index} is newer than the commit {commit}")
        last_index = self.start.index + len(self.entries)
        if commit > last_index:
            raise MalformedRecord(f"commit {commit} is beyond the last entry {last_index}")
        return WalContents(self.metadata, self.hard_state, self.entries)

    def _add_entry(self, entry: Entry, source: Readable, end: int) -> None:
        index = entry.index
        if self._received is not None:
            self._settle_received(index)
        if self.last_index == 0:
            self._begin_after(index - 1)
        if self.last_index is None or index == self.last_index + 1:
            if entry.term < self.last_term:
                raise MalformedRecord(f"entry {index} has term {entry.term}, the one before {self.last_term}")
            if index > self.start.index + 1 + len(self.entries):
                raise MalformedRecord(f"entries are missing: {index} follows {self.start.index + len(self.entries)}")
        else:
            self._replace_tail(entry)
        if index <= self.hard_state.commit:
            raise MalformedRecord(f"entry {index} is written again, but {self.hard_state.commit} was committed")
        if index > self.start.index:
            self.entries.add(entry, source, end)
        if not self._terms or self._terms[-1][1] != entry.term:
            self._terms.append((index, entry.term))
        self.last_index = self.last_saved_index = index
        self.last_term = entry.term

    def _replace_tail(self, entry: Entry) -> None:
        """Remove the entries that this entry of a newer leader replaces."""
        assert self.last_index is not None
        self._check_beginning()
        index = entry.index
        if index > self.last_index:
            raise MalformedRecord(f"entries are missing: {index} follows {self.last_index}")
        previous_term = self._find_term(index - 1) or 0
        if entry.term < previous_term:
            raise MalformedRecord(f"entry {index} has term {entry.term}, the one before {previous_term}")
        self.entries.truncate(max(0, index - self.start.index - 1))
        while self._terms and self._terms[-1][0] >= index:
            self._terms.pop()

    def _settle_received(self, index: int) -> None:
        """Decide whether the record of a received snapshot takes effect: an entry at `index` follows it."""
        received = self._received
        assert received is not None
        if index == received.index + 1:
            self._go_on_after(received)
        self._received = None

    def _begin_after(self, index: int) -> None:
        """Take an empty log for a backup if its first position is after `index`, which the start covers."""
        if 0 < index <= self.start.index and not self.hard_state.commit:
            self._go_on_after(WalSnapshot(index, 0))
            self._unrecorded_index = index

    def _record_beginning(self, snapshot: WalSnapshot) -> None:
        """Take the term of the snapshot after which a backup begins."""
        next_term = self._find_term(snapshot.index + 1)
        if next_term is not None and next_term < snapshot.term:
            raise MalformedRecord(f"entry {snapshot.index + 1} has term {next_term}, the one before {snapshot.term}")
        self._terms[0] = (snapshot.index, snapshot.term)
        self.last_term = max(self.last_term, snapshot.term)
        self._unrecorded_index = None

    def _check_beginning(self) -> None:
        if self._unrecorded_index is not None:
            raise MalformedRecord(f"entries are missing: the log begins after {self._unrecorded_index}")

    def _go_on_after(self, snapshot: WalSnapshot) -> None:
        self.last_index = snapshot.index
        self.last_term = snapshot.term
        self._terms = [(snapshot.index, snapshot.term)]
        self.entries.truncate(0)

    def _add_hard_state(self, state: HardState) -> None:
        known = self.hard_state
        if self._received is not None and state.commit >= self._received.index:
            self._go_on_after(self._received)
            self._received = None
        if self.last_index == 0:
            self._begin_after(state.commit)
        if state.term < known.term or state.commit < known.commit:
            raise MalformedRecord(f"{state} goes back behind {known}")
        if self.last_index is not None and state.commit > self.last_index:
            raise MalformedRecord(f"commit {state.commit} is beyond the last entry {self.last_index}")
        self.hard_state = state

    def _add_metadata(self, data: bytes) -> None:
        if self.metadata is not None and data != self.metadata:
            raise MalformedRecord("conflicting metadata")
        self.metadata = data

    def _add_snapshot(self, snapshot: WalSnapshot) -> None:
        index = snapshot.index
        if index == self.start.index:
            if snapshot.term != self.start.term:
                raise MalformedRecord(f"snapshot mismatch at {index}: term {snapshot.term}, expected {self.start.term}")
            self._is_matched = True
        self.last_saved_index = max(self.last_saved_index, index)
        if not index:
            self.last_index = self.last_index or 0
        elif index == self._unrecorded_index:
            self._record_beginning(snapshot)
        elif self._is_before_first_entry(index):
            return
        elif index > self.hard_state.commit and self._find_term(index) != snapshot.term:
            if self.last_index is None:  # a purged log does not begin at index 1
                self._go_on_after(snapshot)
            else:
                self._received = snapshot

    def _is_before_first_entry(self, index: int) -> bool:
        """Return whether the index is before the start, and in a segment that is not read."""
        is_unread = self.last_index is None or (bool(self._terms) and index < self._terms[0][0])
        return index < self.start.index and is_unread

    def _find_term(self, index: int) -> int | None:
        """Return the term of the entry at `index`, or None if the log is not known to hold it."""
        if self.last_index is None or index > self.last_index:
            return None
        return next((term for first_index, term in reversed(self._terms) if first_index <= index), None)
