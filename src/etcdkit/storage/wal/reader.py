"""Reads a log of several segments: at a member's start, and to find its newest snapshot.

`repair` fixes a torn tail: the file is kept as `<name>.broken`, cut to its last good record, and synced.

Upstream: WAL.ReadAll, ValidSnapshotEntries and Repair in server/wal.
"""

import logging
import os
from collections.abc import Callable, Iterable, Iterator
from contextlib import suppress
from typing import NamedTuple

from etcdkit.base.disk.space import check_room, reserve_for
from etcdkit.base.host import system
from etcdkit.base.invariant import LogRefused, StorageError, TooNew
from etcdkit.storage import files
from etcdkit.storage.wal.file_bytes import FileBytes, Readable, read_pieces
from etcdkit.storage.wal.names import SegmentName, check_sequence, list_segments, select_segments
from etcdkit.storage.wal.record import (
    SNAPSHOT,
    STATE,
    MalformedRecord,
    WalSnapshot,
    decode_entry,
    decode_hard_state,
    decode_snapshot,
)
from etcdkit.storage.wal.replay import Replay, WalContents
from etcdkit.storage.wal.segment import Segment

_log = logging.getLogger(__name__)

# Called before each segment, with the number of those before it and that of all.
type OnSegment = Callable[[int, int], None]


class SegmentBytes(NamedTuple):
    """The content of one segment."""

    name: str
    sequence: int
    data: Readable


class Log(NamedTuple):
    """The result of reading a log: its contents, and the position and state needed to append to it."""

    contents: WalContents
    end: int  # offset in the last segment after the last good record
    crc: int
    marks: int  # of the last good record
    last_saved_index: int
    is_torn: bool


def replay_segments(start: WalSnapshot, segments: Iterable[SegmentBytes], count: int) -> Log:
    """Return the contents of `count` segments. Raise LogRefused if they are damaged. No file is changed."""
    replay = Replay(start)
    add = replay.add
    chain_crc: int | None = None
    segment: Segment | None = None
    for number, (name, sequence, data) in enumerate(segments, 1):
        # The checksum of the first segment (sequence 0) always starts from zero.
        known_crc = 0 if not sequence else chain_crc
        segment = Segment(data, name, chain_crc=known_crc, is_last=number == count)
        for record_type, payload, end in segment.records():
            try:
                add(record_type, payload, data, end)
            except MalformedRecord as fault:
                raise _refuse_record(segment, payload, fault) from fault
        chain_crc = segment.crc
    if segment is None:
        raise LogRefused("wal: file not found: there is no segment")
    try:
        contents = replay.finish()
    except MalformedRecord as fault:
        raise segment.error(segment.end, str(fault)) from fault
    return Log(contents, segment.end, segment.crc, segment.marks, replay.last_saved_index, segment.is_torn)


def read_contents(directory: str, start: WalSnapshot) -> WalContents:
    """Return the contents of a log after `start`, without locking or repairing anything: for tools and tests."""
    return read_unlocked(directory, start).contents


def read_unlocked(directory: str, start: WalSnapshot, on_segment: OnSegment | None = None) -> Log:
    names = select_segments(directory, list_segments(directory), start.index)
    return replay_segments(start, _load(directory, names, on_segment), len(names))


def valid_snapshot_entries(directory: str, on_segment: OnSegment | None = None) -> list[WalSnapshot]:
    """Return the committed snapshots that the log of `directory` records, oldest first."""
    names = list_segments(directory)
    check_sequence(directory, names)
    return committed_snapshots(_load(directory, names, on_segment), len(names))


def committed_snapshots(segments: Iterable[SegmentBytes], count: int) -> list[WalSnapshot]:
    """Return the committed snapshots that these `count` segments record, oldest first.

    A member may start only from a `.snap` file of one of them: any other file is left over from an unfinished
    operation.
    """
    snapshots: list[WalSnapshot] = []
    commit = 0
    chain_crc: int | None = None
    for number, (path, sequence, data) in enumerate(segments, 1):
        known_crc = 0 if not sequence else chain_crc
        segment = Segment(data, path, chain_crc=known_crc, is_last=number == count)
        for record_type, payload, _ in segment.records():
            try:
                if record_type == SNAPSHOT:
                    snapshots.append(decode_snapshot(payload))
                elif record_type == STATE:
                    commit = decode_hard_state(payload).commit
            except MalformedRecord as fault:
                raise _refuse_record(segment, payload, fault) from fault
        chain_crc = segment.crc
    return [snapshot for snapshot in snapshots if snapshot.index <= commit]


def _refuse_record(segment: Segment, payload: bytes, fault: MalformedRecord) -> StorageError:
    """Return the error for a record with the right checksum, whose data is therefore as it was written.

    If the data is that of any known record, its type or its place in the log is wrong: that is damage.
    """
    for decode in (decode_entry, decode_hard_state, decode_snapshot):  # metadata has the form of a snapshot record
        with suppress(MalformedRecord):
            decode(payload)
            return segment.error(segment.end, str(fault))
    return TooNew(
        f"wal: {segment.name} has a record of an unknown form at offset {segment.end} ({fault}). Its checksum is "
        "right, so a newer etcd has probably written it: start that version on this directory"
    )


def repair(path: str, fd: int, end: int) -> None:
    """Cut off the torn tail. The original is kept as `.broken` if the disk has room, and the rest is synced."""
    original, outcome = FileBytes(path), f"kept as {path}.broken"
    try:
        check_room(path, len(original), reserve_bytes=reserve_for(len(original)))
        files.write_atomically(path + ".broken", read_pieces(original))
    except (OSError, StorageError) as error:
        # Nothing in a torn tail was acknowledged, so the member need not wait for room.
        files.remove_if_exists(path + ".broken.tmp")
        outcome = f"not kept: {error}"
    with files.storage_errors(f"wal: cannot repair {path}"):
        os.ftruncate(fd, end)
        system.fsync(fd)
    _log.warning("repaired WAL file: %s was cut at offset %d; the original is %s", path, end, outcome)


def _load(directory: str, names: list[SegmentName], on_segment: OnSegment | None) -> Iterator[SegmentBytes]:
    for done, name in enumerate(names):
        if on_segment is not None:
            on_segment(done, len(names))
        path = os.path.join(directory, name.file_name())
        yield SegmentBytes(path, name.sequence, FileBytes(path))
