"""Encodes entries and hard states as WAL records, and decides where a segment ends.

It runs on the loop's thread and uses no file. It tracks the running checksum, the offset of the next byte, and what a
new segment must repeat, so a batch describes completely what the disk thread must do. Batches must be persisted in the
order in which they were encoded.

Every put passes through here, so `encode` joins bytes and creates no object per entry.

Upstream: WAL.Save and WAL.cut in server/wal/wal.go, raft.MustSync.
"""

from typing import Final

import google_crc32c

from etcdkit.base.invariant import InvariantError
from etcdkit.base.varint import encode_varint
from etcdkit.pb.raft_values import Entry, HardState
from etcdkit.storage.wal.names import SegmentName
from etcdkit.storage.wal.record import (
    CRC,
    ENTRY,
    LAST_OF_WRITE,
    METADATA,
    SNAPSHOT,
    STATE,
    WalSnapshot,
    add_frame,
    next_write_number,
)

_extend_crc: Final = google_crc32c.extend


class Cut:
    """The end of a segment: truncate its file to `end`, and begin the segment `name` with `head`."""

    __slots__ = ("end", "name", "head")

    def __init__(self, end: int, name: SegmentName, head: bytes) -> None:
        self.end = end
        self.name = name
        self.head = head


class WalBatch:
    """The work of one `persist`: `data` to write at `offset` of the current segment, a sync, and perhaps a cut."""

    __slots__ = ("number", "offset", "data", "must_sync", "cut")

    def __init__(self, number: int, offset: int, data: bytes, must_sync: bool, cut: Cut | None) -> None:
        self.number = number
        self.offset = offset
        self.data = data
        self.must_sync = must_sync
        self.cut = cut


class Encoder:
    """The state of the log's end, as if all encoded batches were already persisted."""

    __slots__ = (
        "metadata",
        "sequence",
        "offset",
        "crc",
        "hard_state",
        "last_index",
        "number",
        "marks",
        "segment_bytes",
        "_is_synced",
        "_state_head",
    )

    def __init__(self, metadata: bytes, *, segment_bytes: int, is_synced: bool = True) -> None:
        self.metadata = metadata
        self.sequence = 0
        self.offset = 0
        self.crc = 0
        self.hard_state = HardState()  # the last one encoded; a new segment repeats it
        self.last_index = 0  # of the newest entry or snapshot encoded; names the next segment
        self.number = 0  # of the last batch
        self.marks = 1  # of the next record, if it is not the last of a synced write
        self._is_synced = is_synced  # if False, all records have one write number, because none is known to be durable
        self._state_head = b""  # Invariant: encoded term and vote of `hard_state`, or empty; they rarely change
        self.segment_bytes = segment_bytes

    def encode(self, entries: list[Entry], hard_state: HardState | None) -> WalBatch:
        """Return the batch that stores `entries` and then `hard_state`.

        Raise InvariantError for records that a reader would refuse, because a log that cannot be read again is the
        worst place to find a bug.
        """
        parts: list[bytes] = []
        must_sync = False
        has_state = hard_state is not None and not hard_state.is_empty()
        if entries:
            must_sync = True
            self._check_entries(entries)
            self._add_entries(parts, entries, is_end=not has_state)
        if hard_state is not None and has_state:
            known = self.hard_state
            self._check_hard_state(hard_state)
            must_sync = must_sync or hard_state.term != known.term or hard_state.vote != known.vote
            # While this hard state waited for the disk, `encode_commit` may have recorded a newer commit.
            if hard_state.commit < known.commit:
                hard_state = HardState(hard_state.term, hard_state.vote, known.commit)
            self._add_hard_state(parts, hard_state, must_sync)
        return self._finish(parts, must_sync, may_cut=True)

    def encode_commit(self, applied_index: int, must_sync: bool = False) -> WalBatch | None:
        """Return the batch that records `applied_index` as committed; None if it is recorded or beyond the log's end.

        Raft's own commit index would be wrong here: some entries up to it may still be waiting to replace entries of
        this log.
        """
        known = self.hard_state
        if not known.commit < applied_index <= self.last_index:
            return None
        parts: list[bytes] = []
        self._add_hard_state(parts, HardState(known.term, known.vote, applied_index), must_sync)
        return self._finish(parts, must_sync, may_cut=True)

    def encode_snapshot(self, snapshot: WalSnapshot) -> WalBatch:
        """Return the batch that records a snapshot. Write it only after the snapshot itself is durable."""
        if snapshot.index and snapshot.conf_state is None:
            raise InvariantError(f"wal: a snapshot record needs its conf_state: {snapshot}")
        self.last_index = max(self.last_index, snapshot.index)
        parts: list[bytes] = []
        self._add_record(parts, SNAPSHOT, snapshot.encode(), True)
        return self._finish(parts, must_sync=True, may_cut=False)

    def encode_cut(self) -> WalBatch:
        """Return the batch that ends the segment, however short it is."""
        offset = self.offset
        self.number += 1
        return WalBatch(self.number, offset, b"", True, self._cut())

    def encode_segment_head(self) -> bytes:
        """Return the first records of a segment. An empty hard state is left out."""
        parts: list[bytes] = []
        add_frame(parts, CRC, self.crc, None, self.marks)
        self._add_record(parts, METADATA, self.metadata, False)
        if not self.hard_state.is_empty():
            self._add_record(parts, STATE, self.hard_state.encode(), False)
        return b"".join(parts)

    def _check_entries(self, entries: list[Entry]) -> None:
        first, last = entries[0].index, entries[-1].index
        if not self.hard_state.commit < first <= self.last_index + 1 or last != first + len(entries) - 1:
            raise InvariantError(
                f"wal: entries {first} to {last} ({len(entries)}) do not continue {self.last_index}, "
                f"of which {self.hard_state.commit} is committed"
            )
        if not entries[0].term:
            raise InvariantError(f"wal: entry {first} has term 0")

    def _check_hard_state(self, state: HardState) -> None:
        known = self.hard_state
        if not state.term or state.term < known.term:
            raise InvariantError(f"wal: {state} goes back behind {known}")
        if state.commit > self.last_index:
            raise InvariantError(f"wal: commit {state.commit} is beyond the last entry {self.last_index}")

    def _add_entries(self, parts: list[bytes], entries: list[Entry], *, is_end: bool) -> None:
        """`is_end`: they are the last records of their write."""
        last = entries[-1]
        for entry in entries:
            if entry.type and not entry.data:
                raise InvariantError(f"wal: entry {entry.index} changes the configuration, but has no data")
            self._add_record(parts, ENTRY, entry.encode(), is_end and entry is last)
        self.last_index = last.index

    def _add_hard_state(self, parts: list[bytes], state: HardState, is_synced_end: bool) -> None:
        known = self.hard_state
        if state.term != known.term or state.vote != known.vote or not self._state_head:
            self._state_head = state.encode_head()
        self.hard_state = state
        self._add_record(parts, STATE, self._state_head + encode_varint(state.commit), is_synced_end)

    def _add_record(self, parts: list[bytes], record_type: int, data: bytes, is_synced_end: bool) -> None:
        """Append a framed record to `parts`; `is_synced_end`: it is the last one of a write that is synced."""
        self.crc = _extend_crc(self.crc, data)
        add_frame(parts, record_type, self.crc, data, self._last_marks() if is_synced_end else self.marks)

    def _last_marks(self) -> int:
        """Return the marks of the last record of a write that is synced before the next one begins."""
        return self.marks | LAST_OF_WRITE if self._is_synced else self.marks

    def _finish(self, parts: list[bytes], must_sync: bool, may_cut: bool) -> WalBatch:
        """Number the batch, and end the segment if it is long enough."""
        data, offset = b"".join(parts), self.offset
        self.offset += len(data)
        self.number += 1
        if must_sync:
            self.marks = next_write_number(self._last_marks())
        cut = None
        if may_cut and data and self.offset >= self.segment_bytes:
            cut = self._cut()
        return WalBatch(self.number, offset, data, must_sync, cut)

    def _cut(self) -> Cut:
        end = self.offset
        self.sequence += 1
        name = SegmentName(self.sequence, self.last_index + 1)
        head = self.encode_segment_head()
        self.offset = len(head)
        return Cut(end, name, head)
