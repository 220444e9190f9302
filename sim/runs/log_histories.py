"""WALs with histories that a run has seldom or never: the reader must return what a plain model of the log holds.

A run has about one received snapshot, reads only from its newest one, and has no log of Go's etcd. These logs are short
and dense, and their records are framed as Go does it.

Rules
  * The log is read from each snapshot that it continues, and refused from any other.
  * It is refused with a record that no raft node writes, although the checksum is right.
  * It is refused without one of its middle segments.
"""

import random
from collections.abc import Iterator
from typing import Final

import google_crc32c

from etcdkit.base.invariant import InvariantError, LogRefused
from etcdkit.pb.etcdserver_pb2 import Metadata
from etcdkit.pb.raft_values import Entry, HardState
from etcdkit.storage.wal.names import SegmentName, select_segments
from etcdkit.storage.wal.reader import SegmentBytes, committed_snapshots, replay_segments
from etcdkit.storage.wal.record import CRC, ENTRY, METADATA, SNAPSHOT, STATE, WalSnapshot, encode_frame
from etcdkit.storage.wal.replay import WalContents

STEPS: Final = 14
# No history reaches an index that is so far ahead.
FAR_AHEAD: Final = 1000

type Record = Entry | HardState | WalSnapshot | bytes  # bytes are metadata
_TYPES: Final = {Entry: ENTRY, HardState: STATE, WalSnapshot: SNAPSHOT, bytes: METADATA}


class LogHistory:
    """Writes a random log that a correct member could have written, and knows what it holds."""

    def __init__(self, rng: random.Random) -> None:
        self._rng = rng
        self.names = [SegmentName(0, 0)]
        self.segments = [bytearray()]
        self.crc = 0
        self.state = HardState(2, 0, 0)
        self.terms = {0: 0}  # by index: of the snapshot at which the log begins, and of the entries after it
        self.snapshots = [WalSnapshot()]  # the committed ones
        self._saved_index = 0
        self._write_head(WalSnapshot())
        if rng.random() < 0.2:
            self._begin_as_backup()
        else:
            self._append()
        steps = (self._append, self._replace, self._commit, self._snapshot, self._repair, self._receive, self._cut)
        for step in rng.choices((*steps, self._leave_record), (3, 2, 2, 2, 1, 1, 3, 0.5), k=STEPS):
            step()

    @property
    def last_index(self) -> int:
        return max(self.terms)

    def list_entries(self, after: int) -> list[Entry]:
        return [Entry(term, index, 0, b"%d" % index) for index, term in self.terms.items() if index > after]

    def _write(self, *records: Record) -> None:
        for record in records:
            frame, self.crc = _frame(record, self.crc)
            self.segments[-1] += frame

    def _write_head(self, record: Record) -> None:
        self.segments[-1] += encode_frame(CRC, self.crc, None, 0)
        self._write(Metadata(NodeID=1, ClusterID=1).SerializeToString(), record)

    def _write_entries(self, first: int, count: int) -> None:
        self.terms = {index: term for index, term in self.terms.items() if index < first}
        self.terms |= dict.fromkeys(range(first, first + count), self.state.term)
        self._write(*self.list_entries(first - 1))
        self._saved_index = self.last_index

    def _write_state(self, commit: int) -> None:
        self.state = HardState(self.state.term, 0, commit)
        self._write(self.state)

    def _write_snapshot(self, index: int) -> None:
        self.snapshots.append(WalSnapshot(index, self.terms[index]))
        self._write(self.snapshots[-1])
        self._saved_index = max(self._saved_index, index)

    def _begin_term(self) -> None:
        self.state = HardState(self.state.term + 1, 0, self.state.commit)

    # -- steps

    def _begin_as_backup(self) -> None:
        index = self._rng.randrange(1, 5)
        self.terms = {index: self.state.term}
        self._write_entries(index + 1, self._rng.randrange(3))
        self._write_state(self._rng.randint(index, self.last_index))
        self._write_snapshot(index)

    def _append(self) -> None:
        self._write_entries(self.last_index + 1, self._rng.randrange(1, 5))
        self._write_state(self.state.commit)

    def _replace(self) -> None:
        self._begin_term()
        self._write_entries(self._rng.randint(self.state.commit, self.last_index) + 1, self._rng.randrange(1, 3))
        self._write_state(self.state.commit)

    def _commit(self) -> None:
        self._write_state(self._rng.randint(self.state.commit, self.last_index))

    def _snapshot(self) -> None:
        if self.snapshots[-1].index < self.state.commit:
            self._write_snapshot(self._rng.randint(self.snapshots[-1].index + 1, self.state.commit))

    def _repair(self) -> None:
        """Take a snapshot of entries that are in the log, and not committed yet."""
        if self.state.commit < self.last_index:
            self._write_snapshot(self._rng.randint(self.state.commit + 1, self.last_index))
            self._write_state(self.snapshots[-1].index)

    def _receive(self) -> None:
        """Take a snapshot that replaces the log. Etcd 3.5 writes the next entries before the hard state."""
        self._begin_term()
        index = self._rng.randint(self.state.commit + 1, self.last_index + 3)
        self.terms = {index: self.state.term}
        self._write_snapshot(index)
        if self._rng.random() < 0.3:
            self._write_entries(index + 1, 1)
        self._write_state(index)

    def _leave_record(self) -> None:
        """Crash after the record of a received snapshot, and go on with the old log."""
        self._write(WalSnapshot(self.last_index + FAR_AHEAD, self.state.term))
        if self._rng.random() < 0.5:
            self._commit()
        self._append()

    def _cut(self) -> None:
        self.names.append(SegmentName(len(self.names), self._saved_index + 1))
        self.segments.append(bytearray())
        self._write_head(self.state)


def check_log_history(rng: random.Random) -> None:
    """Raise InvariantError."""
    log = LogHistory(rng)
    found = committed_snapshots(_load(log, 0), len(log.names))
    if [(each.index, each.term) for each in found] != [(each.index, each.term) for each in log.snapshots]:
        raise InvariantError(f"a WAL records the snapshots {log.snapshots}, and {found} are read")
    for start in log.snapshots:
        if start.index in log.terms:
            _check_contents(log, start)
        else:
            _check_refused(f"a gap after {start}", start, _select(log, start))
    start = rng.choice([each for each in log.snapshots if each.index in log.terms])
    for record in rng.sample(list(_list_wrong_records(log)), 2):
        _check_refused(f"{record!r} after {log.state} and {log.terms}", start, _extend(log, start, record))
    for other in (WalSnapshot(start.index, start.term + 1), WalSnapshot(log.last_index + 1, log.state.term)):
        _check_refused(f"no record of {other}", other, _select(log, other))
    uncommitted = WalSnapshot(log.last_index, log.terms[log.last_index])
    if log.state.commit < uncommitted.index:
        _check_refused(f"a start at {uncommitted} after {log.state}", uncommitted, _extend(log, start, uncommitted))
    if len(segments := _select(log, start)) > 2:
        del segments[rng.randrange(1, len(segments) - 1)]
        _check_refused("a missing segment", start, segments)


def _list_wrong_records(log: LogHistory) -> Iterator[Record]:
    term, commit, last = log.state.term, log.state.commit, log.last_index
    yield from (Metadata(NodeID=2, ClusterID=1).SerializeToString(), Entry(term, last + 2))
    yield from (HardState(term - 1, 0, commit), HardState(term, 0, last + 1))
    if commit:
        yield from (HardState(term, 0, commit - 1), Entry(term, commit))
    for index in {last, max(commit, 1)}:
        yield Entry(log.terms[index] - 1, index + 1)


def _check_contents(log: LogHistory, start: WalSnapshot) -> None:
    try:
        contents = _read(start, _select(log, start))
    except LogRefused as error:
        raise InvariantError(f"an intact WAL is refused from {start}: {error}") from None
    entries, expected = contents.entries, log.list_entries(start.index)
    if list(entries) != expected or contents.hard_state != log.state:
        raise InvariantError(f"a WAL has {log.state} and {expected}, and {contents} is read: {list(entries)}")
    # A start compares and selects entries without loading them first.
    for other in (expected, expected[1:], expected[::-1]):
        if (entries == other) != (expected == other):
            raise InvariantError(f"the comparison of {expected} from a WAL with {other} is wrong")
    if list(entries.select(lambda index: index % 2 == 0)) != [each for each in expected if each.index % 2 == 0]:
        raise InvariantError(f"a selection of {expected} from a WAL is wrong")


def _check_refused(damage: str, start: WalSnapshot, segments: list[SegmentBytes]) -> None:
    try:
        _read(start, segments)
    except LogRefused:
        return
    raise InvariantError(f"a WAL is accepted with {damage}")


def _read(start: WalSnapshot, segments: list[SegmentBytes]) -> WalContents:
    return replay_segments(start, segments, len(segments)).contents


def _select(log: LogHistory, start: WalSnapshot) -> list[SegmentBytes]:
    return _load(log, select_segments("log", log.names, start.index)[0].sequence)


def _extend(log: LogHistory, start: WalSnapshot, record: Record) -> list[SegmentBytes]:
    *older, last = _select(log, start)
    return [*older, last._replace(data=bytes(log.segments[-1]) + _frame(record, log.crc)[0])]


def _load(log: LogHistory, first: int) -> list[SegmentBytes]:
    return [SegmentBytes(f"segment {at}", at, bytes(log.segments[at])) for at in range(first, len(log.segments))]


def _frame(record: Record, crc: int) -> tuple[bytes, int]:
    """Return the record's bytes, and the running checksum after it."""
    data = record if isinstance(record, bytes) else record.encode()
    crc = google_crc32c.extend(crc, data)
    return encode_frame(_TYPES[type(record)], crc, data, 0), crc
