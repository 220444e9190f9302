"""An open file that is sliced like `bytes`, so that a segment need not be in memory as a whole.

It is not a memory map: there, a bad sector would kill the process instead of raising an error.
"""

import os
import weakref
from collections.abc import Iterator
from typing import Final

from etcdkit.base.host import system
from etcdkit.base.invariant import StorageError
from etcdkit.storage.files import storage_errors

# Large enough that system calls cost little, and small enough for the processor's cache.
PIECE_BYTES: Final = 256 * 1024


class FileBytes:
    """Raises StorageError. The file stays open while this object lives, so it may be renamed or purged meanwhile."""

    def __init__(self, path: str) -> None:
        self._path = path
        with storage_errors(f"wal: cannot open {path}"):
            self._fd = os.open(path, os.O_RDONLY | os.O_CLOEXEC)
            weakref.finalize(self, os.close, self._fd)
            self._size = os.fstat(self._fd).st_size

    def __str__(self) -> str:
        return self._path

    def __len__(self) -> int:
        return self._size

    def __getitem__(self, part: slice) -> bytes:
        start, end, _ = part.indices(self._size)
        data = b""
        while start < end:
            try:
                more = os.pread(self._fd, end - start, start)
            except OSError as error:
                raise StorageError(f"cannot read {self._path}: {error}") from error
            if not more:
                raise StorageError(f"cannot read {self._path}: it became shorter while it was open")
            data += more
            start += len(more)
        return data

    def list_written_ranges(self, start: int) -> list[tuple[int, int]]:
        """Return ranges outside of which all bytes from `start` on are zeros."""
        # The last byte is always among them: to read it shows that the file has not become shorter.
        last = max(start, self._size - 1)
        return [*system.list_written_ranges(self._fd, start, last), (last, self._size)]


type Readable = bytes | FileBytes


def read_pieces(data: Readable, start: int = 0, end: int | None = None) -> Iterator[bytes]:
    end = len(data) if end is None else end
    for position in range(start, end, PIECE_BYTES):
        yield data[position : min(position + PIECE_BYTES, end)]


def has_only_zeros(data: Readable, start: int) -> bool:
    """Holes are not read: most of the last segment is preallocated space."""
    ranges = data.list_written_ranges(start) if isinstance(data, FileBytes) else [(start, len(data))]
    return all(piece == bytes(len(piece)) for written in ranges for piece in read_pieces(data, *written))
