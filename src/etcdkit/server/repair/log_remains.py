"""Reads all entries that are left in a damaged log, also those after the damage, and says where it is damaged.

A member refuses such a log, because it must not go on without the lost entries. A rescue wants the others.

After a damaged record the next one is searched for: frames begin at multiples of eight. Each record stores the running
checksum, so a record can be verified if the head of the one before it is readable.

An entry replaces all earlier ones from its index on, as in a whole log. The lost records may have replaced entries,
too. So an entry before a gap stays only if it was committed, or if the leader that wrote it also wrote the next one.
"""

import os
from bisect import bisect_right
from dataclasses import dataclass, field

import google_crc32c

from etcdkit.base.invariant import LogRefused, StorageError
from etcdkit.pb.raft_values import Entry
from etcdkit.storage.wal.file_bytes import FileBytes, Readable, has_only_zeros
from etcdkit.storage.wal.frames import Frame, find_frame, read_frame
from etcdkit.storage.wal.names import list_segments
from etcdkit.storage.wal.record import (
    CRC,
    ENTRY,
    FRAME_HEAD_BYTES,
    METADATA,
    SNAPSHOT,
    STATE,
    MalformedRecord,
    decode_entry,
    decode_hard_state,
    decode_snapshot,
)
from etcdkit.storage.wal.segment import Segment
from etcdkit.storage.wal.stored_entries import StoredEntries


@dataclass(slots=True)
class LogRemains:
    """What is left of a log."""

    entries: StoredEntries = field(default_factory=StoredEntries)  # Invariant: ascending; there may be gaps.
    unverified: set[int] = field(default_factory=set)  # indexes of entries whose checksum could not be checked
    metadata: bytes = b""
    commit: int = 0  # the highest that the log records
    settled: int = 0  # the entries up to this index are the committed ones
    snapshots: set[tuple[int, int]] = field(default_factory=set)  # (term, index)
    faults: list[str] = field(default_factory=list)  # where it is damaged
    is_end_damaged: bool = False  # no entry follows the last damage: it is unknown what was lost there
    is_end_abrupt: bool = False  # it ends as after an interrupted write, or as a file that was cut off

    @property
    def last_index(self) -> int:
        return self.entries.last_id().raft_index

    def entries_after(self, index: int) -> StoredEntries:
        return self.entries.select(lambda each: each > index)

    def verified_after(self, index: int) -> StoredEntries:
        return self.entries.select(lambda each: each > index and each not in self.unverified)

    def run_after(self, index: int) -> StoredEntries:
        """Return the verified entries that follow `index` without a gap."""
        later = self.entries_after(index)
        for count, each in enumerate(later.indexes()):
            if each != index + count + 1 or each in self.unverified:
                return later[:count]
        return later

    def find_run(self, after: int, last: int) -> StoredEntries | None:
        """Return the entries after `after` up to `last`, if all of them are there and verified."""
        start = bisect_right(self.entries, after, key=lambda entry: entry.index)
        run, wanted = self.entries[start : start + last - after], range(after + 1, last + 1)
        return run if list(run.indexes()) == list(wanted) and self.unverified.isdisjoint(wanted) else None

    def reaches_from(self, index: int) -> int:
        """Return the index up to which no entry after `index` is missing."""
        return index + len(self.run_after(index))

    def add_fault(self, text: str) -> None:
        self.faults.append(text)
        self.is_end_damaged = True

    def add(self, record_type: int, payload: bytes, source: Readable, end: int, *, is_verified: bool = True) -> None:
        """Take one record, whose payload ends at `end` in `source`. Raise MalformedRecord."""
        if record_type == ENTRY:
            self._add_entry(decode_entry(payload), source, end, is_verified)
        elif not is_verified:
            return
        elif record_type == STATE:
            self.commit = max(self.commit, decode_hard_state(payload).commit)
            self._settle()
        elif record_type == METADATA:
            self.metadata = self.metadata or payload
        elif record_type == SNAPSHOT:
            snapshot = decode_snapshot(payload)
            self.snapshots.add((snapshot.term, snapshot.index))
            if self.entries.last_id().term < snapshot.term:
                self._drop_unsettled(but_for_term=snapshot.term)  # it came from a leader, and replaced the log

    def _add_entry(self, entry: Entry, source: Readable, end: int, is_verified: bool) -> None:
        while self.last_index >= entry.index:
            self._drop_last()
        if self.is_end_damaged or self.last_index + 1 < entry.index:
            self._drop_unsettled(but_for_term=entry.term)
        self.is_end_damaged = False
        self.entries.add(entry, source, end)
        if not is_verified:
            self.unverified.add(entry.index)

    def _settle(self) -> None:
        if self.entries and not self.is_end_damaged:
            self.settled = max(self.settled, min(self.commit, self.last_index))

    def _drop_unsettled(self, *, but_for_term: int) -> None:
        while self.last_index > self.settled and self.entries.last_id().term != but_for_term:
            self._drop_last()

    def _drop_last(self) -> None:
        self.unverified.discard(self.last_index)
        self.entries.truncate(len(self.entries) - 1)


def read_remains(directory: str) -> LogRemains:
    """Return what is left in the segments of a directory. No file is changed."""
    remains = LogRemains()
    names = list_segments(directory)
    crc: int | None = 0 if names and not names[0].sequence else None
    for number, name in enumerate(names):
        if number and name.sequence != names[number - 1].sequence + 1:
            remains.add_fault(f"segments are missing before {name.file_name()}")
            crc = None
        path = os.path.join(directory, name.file_name())
        try:
            segment = Segment(FileBytes(path), path, chain_crc=crc, is_last=number == len(names) - 1)
            crc = _read_segment(segment, remains)
        except StorageError as error:
            remains.add_fault(f"{path} cannot be read: {error.__cause__ or error}")
            crc = None
    return remains


def _read_segment(segment: Segment, remains: LogRemains) -> int | None:
    """Read one segment; return the checksum at its end, None if that is unknown."""
    try:
        for record_type, payload, end in segment.records():
            remains.add(record_type, payload, segment.data, end)
    except LogRefused as error:
        remains.add_fault(str(error))
    except MalformedRecord as error:
        remains.add_fault(str(segment.error(segment.end, str(error))))
    else:
        # The last segment has unused space at its end; the others are cut to their size.
        remains.is_end_abrupt = segment.is_torn or segment.end == len(segment.data)
        return segment.crc
    return _read_after_damage(segment, remains)


def _read_after_damage(segment: Segment, remains: LogRemains) -> int | None:
    """Take the records after the first damaged one; return the last checksum."""
    data, position = segment.data, segment.end
    expected = [segment.crc]  # what the next record may continue; empty if that is lost
    is_in_damage = True
    while (frame := read_frame(data, position)) is not None or not has_only_zeros(data, position):
        if frame is not None and _take(data, frame, expected, remains):
            expected, position, is_in_damage = [frame.crc], frame.end, False
            continue
        if not is_in_damage:
            remains.add_fault(str(segment.error(position, "another record cannot be read")))
            is_in_damage = True
        if frame is None:
            expected, position = [], find_frame(data, position + FRAME_HEAD_BYTES)
        else:  # Either its content is wrong, or its checksum.
            computed = [google_crc32c.extend(crc, frame.payload or b"") for crc in expected[:1]]
            expected, position = [frame.crc, *computed], frame.end
    remains.is_end_abrupt = position == len(data)
    return None if is_in_damage else expected[0]


def _take(data: Readable, frame: Frame, expected: list[int], remains: LogRemains) -> bool:
    """Add a record unless it is damaged; return whether it was added."""
    if expected:
        is_sound = any(_continues(frame, crc) for crc in expected)
    else:
        following = read_frame(data, frame.end)
        is_sound = following is None or _continues(following, frame.crc)
    if is_sound and frame.payload is not None:
        try:
            remains.add(frame.type, frame.payload, data, frame.payload_end, is_verified=bool(expected))
        except MalformedRecord:
            return False
    return is_sound


def _continues(frame: Frame, crc: int) -> bool:
    if frame.type == CRC:
        return frame.crc == crc
    return frame.payload is not None and google_crc32c.extend(crc, frame.payload) == frame.crc
