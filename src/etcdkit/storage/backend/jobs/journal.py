"""The journal of a defragmentation: the changes that are committed to the store while it is being copied.

    frame   length, u32 | CRC-32C, u32 | the arguments of one call of `BackendWriter.write`, marshalled

The same calls give the copy the same checksum blocks, so equal totals prove that no change was lost. The file has no
name and is never synced: after a crash, the copy is dropped, too.
"""

import marshal
import os
import struct
import threading
from collections.abc import Iterator
from contextlib import suppress
from pathlib import Path
from typing import Any, Final

import google_crc32c

from etcdkit.base.invariant import StorageError
from etcdkit.storage.maintenance_rules import check_journal
from etcdkit.storage.schema.buckets import Bucket

_HEAD: Final = struct.Struct("<II")


class Journal:
    """The writing side. A failure is kept in `error`: it ends the defragmentation, never a commit."""

    def __init__(self, directory: Path) -> None:
        import tempfile  # the child process, which only reads the journal, does without it

        self._directory = directory
        self._file = tempfile.TemporaryFile(dir=directory)
        self._lock = threading.Lock()  # `flush` and `close` run on different threads
        self._frames = bytearray()
        self._store_bytes = 0
        self._is_recording = False
        self.descriptor = self._file.fileno()
        self.size = 0  # Invariant: the end of a commit.
        self.error: OSError | None = None

    def start(self, store_bytes: int) -> None:
        """Record all later commits, while the disk has room for them. No commit may be in flight."""
        self._store_bytes = store_bytes
        self._is_recording = True

    def add(self, bucket: Bucket, changes: list[Any]) -> None:
        """Take a part of the commit in flight, without blocking."""
        if self._is_recording:
            content = marshal.dumps((bucket, changes))
            self._frames += _HEAD.pack(len(content), google_crc32c.value(content))
            self._frames += content

    def flush(self) -> None:
        """Write the parts of one commit. Blocks."""
        frames, self._frames = self._frames, bytearray()
        with self._lock:
            if not self._is_recording:
                return
            try:
                check_journal(self._directory, store_bytes=self._store_bytes, change_bytes=len(frames))
                self._file.write(frames)
                self._file.flush()
                self.size += len(frames)
            except OSError as error:
                self.error, self._is_recording = error, False

    def close(self) -> None:
        """Free the file. Blocks."""
        with self._lock:
            self._is_recording = False
        with suppress(OSError):  # the rest of a failed write fails again
            self._file.close()


def read_journal(descriptor: int, start: int, end: int) -> Iterator[tuple[Bucket, list[Any], int]]:
    """Yield the bucket, the changes and the end of each frame between two offsets. Raise StorageError or OSError."""
    while start < end:
        size, checksum = _HEAD.unpack(os.pread(descriptor, _HEAD.size, start))
        content = os.pread(descriptor, min(size, end - start), start + _HEAD.size)
        if not content or google_crc32c.value(content) != checksum:
            raise StorageError(f"the journal does not match its checksum at offset {start}")
        start += _HEAD.size + size
        bucket, changes = marshal.loads(content)
        yield bucket, changes, start
