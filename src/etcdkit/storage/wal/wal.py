"""The write-ahead log: entries and hard states are durable here before anything is acknowledged.

    encode (loop's thread)  ->  WalBatch  ->  persist (disk thread, or inline if that is idle)  ->  durable
                                          ->  write ... sync: the same in two steps, while the disk already writes

Rules
  * One writer: batches are persisted one at a time, in the order of their encoding.
  * A batch with entries, or a new term or vote, is durable when `persist` returns: one write, one fdatasync. A batch
    with only a new commit index is written and not synced, because raft can find it again by itself.
  * After a failed write or sync the log refuses all further use. The content of the page cache is then unknown, so
    nothing is retried: the member stops, and a restart reads what is really on disk.
  * Segments are created completely: preallocated as `0.tmp` or `1.tmp`, given their head, synced, renamed, and the
    directory synced. So is the first one: a directory without segments is no log.
  * The segment that holds the oldest needed entry and all later ones are locked; `purge` removes only unlocked ones.

Threads: the `encode` methods belong to the loop's thread; `persist`, `write`, `sync`, `release_lock_to` and `close` to
the disk thread, or to the loop's while that is idle. They share only the batches and the failure. Any thread may call
`purge`: it goes by the locks alone.

Upstream: server/wal.
"""

import contextlib
import os
import time
from collections.abc import Callable
from typing import Final

from etcdkit.base.disk.space import RESERVE_BYTES_MIN, free_bytes, is_no_space
from etcdkit.base.host import system
from etcdkit.base.invariant import InvariantError, StorageError
from etcdkit.pb.raft_values import Entry, HardState
from etcdkit.storage import files
from etcdkit.storage.wal import reader
from etcdkit.storage.wal.directory import FIRST_SEGMENT, SPARE_NAMES, create_directory, remove_segment
from etcdkit.storage.wal.encoder import Cut, Encoder, WalBatch
from etcdkit.storage.wal.names import SegmentName, list_segments, select_segments
from etcdkit.storage.wal.record import WalSnapshot, next_write_number
from etcdkit.storage.wal.replay import WalContents

# The same as etcd's. Decimal: 64 MB, not MiB.
SEGMENT_BYTES: Final = 64_000_000
# A small write into a new block is followed by so many zeros, which the segment has there anyway. The first sync of a
# preallocated block must also store that it is in use; this way, only one of sixteen blocks needs that.
ZEROS_AHEAD_BYTES: Final = 64 * 1024
SMALL_WRITE_BYTES: Final = 4096
# Durations kept for metrics; if nothing takes them, older ones are dropped.
FSYNC_DURATIONS_MAX: Final = 4096

_ZEROS: Final = bytes(ZEROS_AHEAD_BYTES)


class OpenSegment:
    """An open segment; its descriptor holds the lock."""

    __slots__ = ("name", "fd", "zeros_end", "is_next_refused")

    def __init__(self, name: SegmentName, fd: int) -> None:
        self.name = name
        self.fd = fd
        self.zeros_end = 0  # zeros were written up to this offset
        self.is_next_refused = False  # the next segment got no space in advance; only the cut tries again


class Wal:
    """An open log, ready to append. Use `create` or `open`."""

    def __init__(
        self,
        directory: str,
        segments: list[OpenSegment],
        encoder: Encoder,
        *,
        segment_bytes: int,
        is_synced: bool,
        clock: Callable[[], float],
    ) -> None:
        self.directory = directory
        self.fsync_count = 0
        self.written_bytes = 0
        self._write_durations: list[float] = []  # seconds, oldest first; see take_write_durations
        self.fsync_durations: list[float] = []  # seconds, oldest first; see take_fsync_durations
        self._segments = segments  # Invariant: sequence numbers without gaps; the last segment is written to
        self._encoder = encoder
        self._segment_bytes = segment_bytes
        self._is_synced = is_synced
        self._clock = clock
        self._persisted_number = encoder.number
        self._next_fd: int | None = None  # the preallocated next segment
        self._next_path = ""
        self._failure: StorageError | None = None

    @classmethod
    def create(
        cls,
        directory: str,
        metadata: bytes,
        *,
        segment_bytes: int = SEGMENT_BYTES,
        unsafe_no_fsync: bool = False,
        clock: Callable[[], float] = time.perf_counter,
    ) -> Wal:
        """Create a log that holds only `metadata`. After a crash there is either the complete log or none."""
        if list_segments(directory):
            raise StorageError(f"wal: {directory} holds a log already")
        directory = os.path.abspath(directory)
        encoder = Encoder(metadata, segment_bytes=segment_bytes, is_synced=not unsafe_no_fsync)
        head = encoder.encode_segment_head()
        snapshot = encoder.encode_snapshot(WalSnapshot()).data
        encoder.offset = len(head) + len(snapshot)
        fd = create_directory(directory, head + snapshot, segment_bytes)
        return cls(
            directory,
            [OpenSegment(FIRST_SEGMENT, fd)],
            encoder,
            segment_bytes=segment_bytes,
            is_synced=not unsafe_no_fsync,
            clock=clock,
        )

    @classmethod
    def open(
        cls,
        directory: str,
        start: WalSnapshot,
        *,
        segment_bytes: int = SEGMENT_BYTES,
        unsafe_no_fsync: bool = False,
        clock: Callable[[], float] = time.perf_counter,
        as_read: reader.Log | None = None,
    ) -> tuple[Wal, WalContents]:
        """Lock the log, read the contents after `start`, repair a torn tail, and prepare to append.

        `as_read` spares the reading. The caller must know that the files have not changed since.
        """
        directory = os.path.abspath(directory)
        segments = _lock_segments(directory, select_segments(directory, list_segments(directory), start.index))
        try:
            log = reader.read_unlocked(directory, start) if as_read is None else as_read
            if log.is_torn:
                reader.repair(_path(directory, segments[-1].name), segments[-1].fd, log.end)
            for leftover in SPARE_NAMES:
                files.remove_if_exists(os.path.join(directory, leftover))
        except BaseException:
            _close_segments(segments)
            raise
        encoder = continue_log(
            log, segments[-1].name.sequence, segment_bytes=segment_bytes, is_synced=not unsafe_no_fsync
        )
        wal = cls(
            directory,
            segments,
            encoder,
            segment_bytes=segment_bytes,
            is_synced=not unsafe_no_fsync,
            clock=clock,
        )
        # A killed process may have written records without syncing them. From now on other members may be told that we
        # hold them, perhaps without a further write, so they must survive a power failure.
        try:
            with files.storage_errors(f"wal: cannot sync {directory}"):
                wal._sync(segments[-1].fd)
        except BaseException:
            _close_segments(segments)
            raise
        return wal, log.contents

    @property
    def metadata(self) -> bytes:
        return self._encoder.metadata

    def encode(self, entries: list[Entry], hard_state: HardState | None) -> WalBatch:
        """Return the batch that stores `entries` and `hard_state`. It must be persisted before any later one."""
        if self._failure is not None:
            raise self._failure
        return self._encoder.encode(entries, hard_state)

    def encode_commit(self, applied_index: int, *, must_sync: bool = False) -> WalBatch | None:
        """Return the batch that records `applied_index` as committed, or None if there is nothing new to record."""
        if self._failure is not None:
            raise self._failure
        return self._encoder.encode_commit(applied_index, must_sync)

    def encode_snapshot(self, snapshot: WalSnapshot) -> WalBatch:
        """Return the batch that records a snapshot, which must already be durable."""
        if self._failure is not None:
            raise self._failure
        return self._encoder.encode_snapshot(snapshot)

    def persist(self, batch: WalBatch) -> None:
        """Write the batch, and sync it if necessary. Raise StorageError if the disk fails, now or earlier."""
        self._take_number(batch)
        try:
            self._write(batch)
            self._sync_batch(batch)
        except BaseException as error:
            self._fail(error)
            raise

    def write(self, batch: WalBatch) -> None:
        """Write the batch and start the disk's work on it. It is not durable before `sync`, which must come next."""
        self._take_number(batch)
        try:
            self._write(batch)
            if batch.must_sync and batch.cut is None and self._is_synced:
                files.start_writing(self._segments[-1].fd, batch.offset, len(batch.data))
        except BaseException as error:
            self._fail(error)
            raise

    def sync(self, batch: WalBatch) -> None:
        """Make the last written batch durable. Raise StorageError if the disk fails, now or earlier."""
        if self._failure is not None:
            raise self._failure
        try:
            self._sync_batch(batch)
        except BaseException as error:
            self._fail(error)
            raise

    def cut(self) -> None:
        """Begin a new segment now. No encoded batch may be waiting."""
        self.persist(self._encoder.encode_cut())

    def set_segment_bytes(self, segment_bytes: int) -> None:
        """Cut segments at another size from now on. Readers accept any. Call it on the loop's thread."""
        self._segment_bytes = self._encoder.segment_bytes = segment_bytes

    def release_lock_to(self, index: int) -> None:
        """Unlock and close the segments that hold nothing at or after `index`, except the newest segment."""
        segments = self._segments
        kept = 0
        while kept + 1 < len(segments) and segments[kept + 1].name.first_index < index:
            kept += 1
        _close_segments(segments[:kept])
        del segments[:kept]

    def purge(self, keep_max: int) -> list[str]:
        """Remove the oldest unlocked segments while there are more than `keep_max`; return their names."""
        return files.purge_files(self.directory, ".wal", keep_max)

    def take_fsync_durations(self) -> list[float]:
        """Return how long each sync since the last call took, in seconds."""
        durations, self.fsync_durations = self.fsync_durations, []
        return durations

    def take_write_durations(self) -> list[float]:
        """Return how long each write since the last call took, in seconds, without its sync."""
        durations, self._write_durations = self._write_durations, []
        return durations

    def close(self) -> None:
        """Sync, and close all files. A failed log is closed without a sync."""
        if not self._segments:
            return
        try:
            if self._failure is None:
                with files.storage_errors(f"wal: cannot sync {self.directory}"):
                    self._sync(self._segments[-1].fd)
        finally:
            self._remove_next()
            _close_segments(self._segments)
            self._segments = []
            self._failure = self._failure or StorageError("wal: closed")

    def discard(self) -> None:
        """Remove and close a log that `create` has just made."""
        self._remove_next()
        for segment in self._segments:
            remove_segment(self.directory, segment.name.file_name(), segment.fd)
        self._failure = StorageError("wal: discarded")
        self.close()

    def _take_number(self, batch: WalBatch) -> None:
        if self._failure is not None:
            raise self._failure
        if batch.number != self._persisted_number + 1:
            raise InvariantError(f"wal: batch {batch.number} persisted after batch {self._persisted_number}")
        self._persisted_number = batch.number

    def _fail(self, error: BaseException) -> None:
        """Record the failure, after which the log refuses all use. Raise a disk error as StorageError."""
        if isinstance(error, (OSError, StorageError)):
            self._failure = StorageError(f"wal: cannot write {self.directory}: {error}")
            raise self._failure from error
        self._failure = StorageError(f"wal: writing {self.directory} was interrupted by {error!r}")

    def _write(self, batch: WalBatch) -> None:
        fd = self._segments[-1].fd
        if batch.data:
            began = self._clock()
            try:
                files.write_whole(fd, batch.data, batch.offset)
                if len(batch.data) < SMALL_WRITE_BYTES and self._is_synced:
                    self._write_zeros(batch.offset + len(batch.data))
            except OSError:
                _take_back(fd, batch.offset)
                raise
            self.written_bytes += len(batch.data)
            _note(self._write_durations, self._clock() - began)

    def _write_zeros(self, end: int) -> None:
        """Write zeros after the `end` of the log, if it has passed the last ones and the segment has room."""
        segment = self._segments[-1]
        if segment.zeros_end < end <= self._segment_bytes - ZEROS_AHEAD_BYTES:
            segment.zeros_end = end + ZEROS_AHEAD_BYTES
            os.pwrite(segment.fd, _ZEROS, end)  # a nearly full disk takes fewer, which is harmless

    def _sync_batch(self, batch: WalBatch) -> None:
        fd = self._segments[-1].fd
        if batch.cut is not None:
            self._cut(batch.cut)
        elif batch.must_sync:
            self._sync(fd)
            if self._next_fd is None and batch.offset > self._segment_bytes // 2:
                self._prepare_next_if_room()

    def _prepare_next_if_room(self) -> None:
        """Only the cut needs the next segment. Until then, a copy of the store may end and give its space back."""
        tail = self._segments[-1]
        if tail.is_next_refused or free_bytes(self.directory) < self._segment_bytes + RESERVE_BYTES_MIN:
            return
        try:
            self._prepare_next()
        except (OSError, StorageError) as error:  # the free space does not show a user's quota
            if not is_no_space(error):
                raise
            tail.is_next_refused = True
            self._remove_next()

    def _remove_next(self) -> None:
        if self._next_fd is not None:
            os.close(self._next_fd)
            self._next_fd = None
            files.remove_if_exists(self._next_path)

    def _sync(self, fd: int) -> None:
        if not self._is_synced:
            return
        began = self._clock()
        system.fdatasync(fd)
        _note(self.fsync_durations, self._clock() - began)
        self.fsync_count += 1

    def _prepare_next(self) -> None:
        """Create and preallocate the file of the next segment in advance, so that the cut itself is short."""
        path = os.path.join(self.directory, f"{(self._segments[-1].name.sequence + 1) % 2}.tmp")
        fd = files.open_locked(path, os.O_RDWR | os.O_CREAT | os.O_TRUNC)
        self._next_fd, self._next_path = fd, path
        files.preallocate(fd, self._segment_bytes)

    def _cut(self, cut: Cut) -> None:
        """End the current segment and begin the next."""
        tail_fd = self._segments[-1].fd
        os.ftruncate(tail_fd, cut.end)
        self._sync(tail_fd)
        if self._next_fd is None:
            self._prepare_next()
        fd = self._next_fd
        assert fd is not None
        files.write_whole(fd, cut.head, 0)
        self._sync(fd)
        os.rename(self._next_path, _path(self.directory, cut.name))
        self._next_fd = None
        self._segments.append(OpenSegment(cut.name, fd))
        if self._is_synced:
            files.sync_directory(self.directory)


def continue_log(log: reader.Log, sequence: int, *, segment_bytes: int, is_synced: bool = True) -> Encoder:
    """Return the encoder that continues `log` at its end, in the segment with the number `sequence`."""
    encoder = Encoder(log.contents.metadata, segment_bytes=segment_bytes, is_synced=is_synced)
    encoder.sequence = sequence
    encoder.offset = log.end
    encoder.crc = log.crc
    encoder.marks = next_write_number(log.marks)
    encoder.hard_state = log.contents.hard_state
    encoder.last_index = log.last_saved_index
    return encoder


def _note(durations: list[float], seconds: float) -> None:
    """Keep a duration; drop the older half if nothing takes them."""
    if len(durations) >= FSYNC_DURATIONS_MAX:
        del durations[: FSYNC_DURATIONS_MAX // 2]
    durations.append(seconds)


def _take_back(fd: int, offset: int) -> None:
    """Cut off a partly written batch: a restart could not tell a part that ends within a sector from damage.

    The batch was not acknowledged. If this fails too, the restart decides by what it finds.
    """
    with contextlib.suppress(OSError):
        os.ftruncate(fd, offset)
        system.fsync(fd)


def _path(directory: str, name: SegmentName) -> str:
    return os.path.join(directory, name.file_name())


def _lock_segments(directory: str, names: list[SegmentName]) -> list[OpenSegment]:
    segments: list[OpenSegment] = []
    try:
        for name in names:
            segments.append(OpenSegment(name, files.open_locked(_path(directory, name), os.O_RDWR)))
    except BaseException:
        _close_segments(segments)
        raise
    return segments


def _close_segments(segments: list[OpenSegment]) -> None:
    for segment in segments:
        os.close(segment.fd)
