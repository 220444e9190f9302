"""Reads all entries that are left in a damaged log, also those after the damage, and says where it is damaged.

A member refuses such a log (`storage.wal.reader`), because it must not go on without the lost entries. A rescue wants the others.

After a damaged record the next one is searched for: frames begin at multiples of eight. The running checksum is unknown
there, but each record stores it, so a record is trusted if the one after it continues its checksum, or if it is the
last. An entry replaces all earlier ones from its index on, as in a whole log.
"""

from __future__ import annotations

import os
import re
from dataclasses import dataclass, field
from typing import Final

import google_crc32c

from etcdkit.base.invariant import LogRefused, StorageError
from etcdkit.pb.raft_values import Entry
from etcdkit.storage.wal import files
from etcdkit.storage.wal.frames import Frame, read_frame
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

_RECORD_BEGIN: Final = re.compile(rb"\x08[\x01-\x05]\x10")


@dataclass(slots=True)
class LogRemains:
    """What is left of a log."""

    entries: list[Entry] = field(default_factory=list)  # Invariant: ascending; there may be gaps.
    metadata: bytes = b""
    commit: int = 0  # the highest that the log records
    snapshots: set[tuple[int, int]] = field(default_factory=set)  # (term, index)
    faults: list[str] = field(default_factory=list)  # where it is damaged
    is_end_damaged: bool = False  # no entry follows the last damage: it is unknown what was lost there

    def entries_after(self, index: int) -> list[Entry]:
        return [entry for entry in self.entries if entry.index > index]

    def reaches_from(self, index: int) -> int:
        """Return the index up to which no entry after `index` is missing."""
        for entry in self.entries:
            if entry.index == index + 1:
                index += 1
            elif entry.index > index:
                break
        return index

    def add_fault(self, text: str) -> None:
        self.faults.append(text)
        self.is_end_damaged = True

    def add(self, record_type: int, payload: bytes) -> None:
        """Take one record. Raise MalformedRecord."""
        if record_type == ENTRY:
            entry = decode_entry(payload)
            self.is_end_damaged = False
            while self.entries and self.entries[-1].index >= entry.index:
                self.entries.pop()
            self.entries.append(entry)
        elif record_type == STATE:
            self.commit = max(self.commit, decode_hard_state(payload).commit)
        elif record_type == METADATA:
            self.metadata = self.metadata or payload
        elif record_type == SNAPSHOT:
            snapshot = decode_snapshot(payload)
            self.snapshots.add((snapshot.term, snapshot.index))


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
            data = _read(path)
        except (OSError, StorageError) as error:
            remains.add_fault(f"{path} cannot be read: {error}")
            crc = None
            continue
        segment = Segment(data, path, chain_crc=crc, is_last=number == len(names) - 1)
        crc = _read_segment(segment, remains)
    return remains


def _read(path: str) -> bytes:
    descriptor = os.open(path, os.O_RDONLY | os.O_CLOEXEC)
    try:
        return files.read_whole(descriptor, path)
    finally:
        os.close(descriptor)


def _read_segment(segment: Segment, remains: LogRemains) -> int | None:
    """Read one segment; return the checksum at its end, None if that is unknown."""
    try:
        for record_type, payload in segment.records():
            remains.add(record_type, payload)
    except LogRefused as error:
        remains.add_fault(str(error))
    except MalformedRecord as error:
        remains.add_fault(str(segment.error(segment.end, str(error))))
    else:
        return segment.crc
    return _read_after_damage(segment.data, segment.end, remains)


def _read_after_damage(data: bytes, position: int, remains: LogRemains) -> int | None:
    """Take the records after the damaged one at `position`; return the last checksum."""
    crc: int | None = None
    damaged = read_frame(data, position)
    if damaged is not None:  # Its content is wrong, but its checksum may be right.
        crc, position = damaged.crc, damaged.end
    while (frame := _find_trusted(data, position, crc)) is not None:
        if frame.payload is not None:
            try:
                remains.add(frame.type, frame.payload)
            except MalformedRecord as error:
                remains.add_fault(f"a record that ends at offset {frame.end} is damaged: {error}")
        crc, position = frame.crc, frame.end
    return crc


def _find_trusted(data: bytes, position: int, crc: int | None) -> Frame | None:
    """Return the next record that continues `crc`, or that the record after it continues."""
    frame = read_frame(data, position)
    if frame is not None and crc is not None and _continues(frame, crc):
        return frame
    while (match := _RECORD_BEGIN.search(data, position + FRAME_HEAD_BYTES)) is not None:
        position = match.start() - FRAME_HEAD_BYTES
        frame = None if position & 7 else read_frame(data, position)
        if frame is not None:
            following = read_frame(data, frame.end)
            if following is None or _continues(following, frame.crc):
                return frame
        position += 1
    return None


def _continues(frame: Frame, crc: int) -> bool:
    if frame.type == CRC:
        return frame.crc == crc
    return frame.payload is not None and google_crc32c.extend(crc, frame.payload) == frame.crc
