"""Streams a store as a bbolt file or as a compact copy. This is the child process of backend.jobs.export_job.

Its argument is the stream's descriptor. After the start (backend.jobs.child_process):

    parent   [is native, spool]  whether it wants the store's own format, and the descriptor of an empty file, if it
                                 has one. It gets bbolt if LMDB cannot copy the pages.
    child    [size, is native]   so many bytes will come on the stream, and then their SHA-256
    child    "done"              everything is written

The export needs no disk space of its own. But while its read transaction is open, LMDB reuses no pages, and the store
grows with each commit. So a slow reader gets the rest from a spool file, if the disk has plenty of room. The file has
no name, so a crash leaves nothing. The export fails if the disk is nearly full and it holds more than is still free.
"""

import hashlib
import io
import os
import select
import time
from collections.abc import Callable
from contextlib import closing, suppress
from typing import IO, Any, BinaryIO, Final

from etcdkit.base.host import system
from etcdkit.storage.backend.compact_copy import CompactCopy, CopyUnavailable
from etcdkit.storage.backend.jobs.child_process import Parent, run_child
from etcdkit.storage.backend.reader import BackendReader
from etcdkit.storage.backend.store_version import StoreVersion
from etcdkit.storage.bolt.writer import BoltWriter
from etcdkit.storage.files import start_writing
from etcdkit.storage.maintenance_rules import check_snapshot, check_spool
from etcdkit.storage.schema import buckets

# The member shares the cores with this process and has priority.
NICENESS: Final = 5
# Small enough to stay in the processor's cache until it is hashed and written.
WRITE_BUFFER_BYTES: Final = 128 * 1024
# About what a socket takes at once. What it does not take is read again.
SPOOL_READ_BYTES: Final = 256 * 1024
CHUNK_RECORDS: Final = 250
# A reader is slow if the export has waited so much longer than it has worked. The total time says nothing: a large
# store takes minutes with any reader, and to spool it would only write as much again.
STREAM_SECONDS_MAX: Final = 20.0
# How often the disk is checked while the reader takes nothing.
POLL_MILLISECONDS: Final = 100


class _HashedStream(io.RawIOBase):
    """Hashes what is written, and passes it on to the stream: directly, or through the spool file."""

    def __init__(self, descriptor: int, version: StoreVersion, size: int, spool_descriptor: int | None) -> None:
        self._sha256 = hashlib.sha256()
        self._descriptor = descriptor
        self._version = version
        self._folder = version.path.parent
        self._first_bytes = version.file_bytes()
        self._remaining_bytes = size
        self._spool_descriptor = spool_descriptor
        self._spool: IO[bytes] | None = None
        self._spool_bytes = self._spool_offset = 0  # its full size, and how much of it the reader has
        self._lag_seconds = 0.0  # Waiting adds to it, and working takes from it. Invariant: >= 0.
        self._working_since = time.monotonic()
        self._poll = select.poll()
        self._poll.register(descriptor, select.POLLOUT)
        os.set_blocking(descriptor, False)

    def writable(self) -> bool:
        return True

    def write(self, data: Any, /) -> int:
        while self._spool is None and not self._is_writable(POLL_MILLISECONDS):
            continue
        if self._spool is None:
            written = os.write(self._descriptor, data)
        else:
            written = self._spool.write(data)
            # Otherwise the kernel writes gigabytes at once, and syncs of the WAL wait behind them.
            start_writing(self._spool.fileno(), self._spool.tell() - written, written)
            self._send_spooled(self._spool, 0)  # a follower ends a connection that is silent for 5 s
        self._sha256.update(data[:written])
        self._remaining_bytes -= written
        return written

    def finish(self) -> None:
        """Send the rest of the spool file, and then the hash."""
        if self._spool is not None:
            with self._spool:
                while self._spool_offset < self._spool_bytes:
                    self._send_spooled(self._spool, POLL_MILLISECONDS)
        os.set_blocking(self._descriptor, True)
        os.write(self._descriptor, self._sha256.digest())

    def _is_writable(self, milliseconds: int) -> bool:
        """Check the disk, and wait for the stream to take data. Raise OSError if the member needs the space back."""
        held_bytes = self._version.file_bytes() - self._first_bytes + self._spool_bytes
        check_snapshot(self._folder, held_bytes=held_bytes)
        if self._spool is None and self._lag_seconds >= STREAM_SECONDS_MAX:
            self._lag_seconds = 0.0
            with suppress(OSError):
                self._open_spool()
        waiting_since = time.monotonic()
        is_writable = bool(self._poll.poll(milliseconds))
        now = time.monotonic()
        worked_seconds, waited_seconds = waiting_since - self._working_since, now - waiting_since
        self._lag_seconds = max(0.0, self._lag_seconds - worked_seconds) + waited_seconds
        self._working_since = now
        return is_writable

    def _open_spool(self) -> None:
        if self._spool_descriptor is None:
            return
        check_spool(self._folder, size_bytes=self._remaining_bytes)
        try:
            system.allocate(self._spool_descriptor, self._remaining_bytes)
        except OSError:
            os.ftruncate(self._spool_descriptor, 0)  # a part may be allocated
            raise
        self._spool, self._spool_bytes = io.FileIO(self._spool_descriptor, "r+", closefd=False), self._remaining_bytes

    def _send_spooled(self, spool: IO[bytes], milliseconds: int) -> None:
        if self._is_writable(milliseconds):
            # Not sendfile: the socket would share the file's pages, and the job frees them before the reader is done.
            count = min(spool.tell() - self._spool_offset, SPOOL_READ_BYTES)
            self._spool_offset += os.write(self._descriptor, os.pread(spool.fileno(), count, self._spool_offset))


def _write_buckets(reader: BackendReader, writer: BoltWriter) -> int:
    for bucket in buckets.ALL:
        writer.add_bucket(buckets.NAMES[bucket], reader.iterate_chunks(bucket, b"", None, size=CHUNK_RECORDS))
    return writer.finish()


def run(
    reader: BackendReader,
    descriptor: int,
    announce: Callable[[object], None],
    is_native: bool,
    spool_descriptor: int | None = None,
) -> None:
    """Write the file and its SHA-256, and close the reader. Raise StorageError, lmdb.Error or OSError."""
    try:
        copy = CompactCopy(reader) if is_native else None
    except CopyUnavailable:
        copy = None

    def send(size: int, write: Callable[[BinaryIO], object]) -> _HashedStream:
        announce([size, copy is not None])
        stream = _HashedStream(descriptor, reader.version, size, spool_descriptor)
        with io.BufferedWriter(stream, WRITE_BUFFER_BYTES) as file:
            write(file)
        return stream

    if copy is not None:
        with closing(copy):
            stream = send(copy.size, lambda file: file.writelines(copy))
    else:
        counter = BoltWriter(None)
        size = _write_buckets(reader, counter)
        stream = send(size, lambda file: _write_buckets(reader, BoltWriter(file, metas=counter.metas)))
    reader.close()
    stream.finish()


def export(parent: Parent, reader: BackendReader, descriptor: int) -> None:
    run(reader, descriptor, parent.answer, *parent.receive())
    reader.version.close()
    parent.answer("done")


if __name__ == "__main__":
    system.lower_priority(NICENESS)  # first, because it forks, and `run_child` starts threads
    os._exit(run_child(export))  # an orderly end of Python would cost a tenth of a small export
