"""A temporary file for applied Raft entries that a follower still needs, and that do not fit into memory.

The file has no name and is never synced: it ends with the process. Losing it costs the follower another snapshot.

Threads: `write` and `close` belong to the disk thread. The event loop reads the pieces that `write` has returned.
"""

import errno
import marshal
import os
import tempfile
from pathlib import Path
from typing import NamedTuple

import google_crc32c

from etcdkit.pb.raft_values import Entry
from etcdkit.storage.files import write_whole


class Extent(NamedTuple):
    """The place of one piece in its file."""

    offset: int
    size_bytes: int
    crc: int


class SpillFile:
    """All methods raise OSError."""

    def __init__(self, folder: Path) -> None:
        self._folder = folder
        self._file = tempfile.TemporaryFile(dir=folder, buffering=0)
        self.size_bytes = 0
        self.last_index = 0

    def write(self, entries: list[Entry]) -> Extent:
        """Append one piece."""
        data = marshal.dumps([(entry.term, entry.index, entry.type, entry.data) for entry in entries])
        extent = Extent(self.size_bytes, len(data), google_crc32c.value(data))
        write_whole(self._file.fileno(), data, extent.offset)
        self.size_bytes += len(data)
        self.last_index = entries[-1].index
        return extent

    def read(self, extent: Extent) -> list[Entry]:
        data = os.pread(self._file.fileno(), extent.size_bytes, extent.offset)
        if len(data) != extent.size_bytes or google_crc32c.value(data) != extent.crc:
            raise OSError(errno.EIO, f"a temporary file in {self._folder} is corrupt at offset {extent.offset}")
        return [Entry(*fields) for fields in marshal.loads(data)]

    def close(self) -> None:
        self._file.close()
