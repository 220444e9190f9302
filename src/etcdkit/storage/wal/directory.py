"""Creates the directory of a new log, and removes it again if the start fails.

A volume can be mounted at any moment, and then the same path leads to the real log. So nothing here is removed
recursively, and a segment only if it is the very file that this process has open.
"""

from __future__ import annotations

import os
import tempfile
from contextlib import ExitStack, suppress
from pathlib import Path
from typing import Final

from etcdkit.base import system
from etcdkit.storage.wal import files
from etcdkit.storage.wal.file_bytes import FileBytes, has_only_zeros
from etcdkit.storage.wal.names import SegmentName

FIRST_SEGMENT: Final = SegmentName(0, 0)
# Preallocated files for the next segment; they hold no entries.
SPARE_NAMES: Final = ("0.tmp", "1.tmp")
# The head of a log is shorter than this. With the first entry, which adds a member, it is longer.
HEAD_BYTES_MAX: Final = 128
# Ties the log to its store: see server/datadir/store_id.py.
MARK_NAME: Final = "store-id"


def create_directory(directory: str, head: bytes, segment_bytes: int) -> int:
    """Create a log of one segment atomically; return the segment's locked descriptor."""
    temporary = directory + ".tmp"
    with files.storage_errors(f"wal: cannot create {directory}"), ExitStack() as undo:
        if os.path.exists(temporary):
            _clear_temporary(temporary)
        files.make_directory(temporary)
        fd = files.open_locked(os.path.join(temporary, FIRST_SEGMENT.file_name()), os.O_RDWR | os.O_CREAT | os.O_EXCL)
        undo.callback(os.close, fd)
        undo.callback(remove_segment, temporary, FIRST_SEGMENT, fd)
        files.preallocate(fd, segment_bytes)
        files.write_whole(fd, head, 0)
        system.fsync(fd)
        # What `rm *.wal` leaves of an earlier log.
        for name in (*SPARE_NAMES, MARK_NAME):
            files.remove_if_exists(os.path.join(directory, name))
        for broken in Path(directory).glob("*.wal.broken"):
            broken.rename(Path(temporary, broken.name))
        if not os.path.ismount(directory):
            with suppress(OSError):
                os.rmdir(os.path.join(directory, "lost+found"))
        files.sync_directory(temporary)
        # rename replaces an empty directory and refuses one that is not empty.
        os.rename(temporary, directory)
        files.sync_directory(os.path.dirname(directory))
        undo.pop_all()
    return fd


def remove_segment(directory: str, name: SegmentName, fd: int) -> None:
    """Remove a segment if it is the open file, and then the directory if it is empty."""
    with suppress(OSError):
        folder = os.open(directory, os.O_RDONLY | os.O_DIRECTORY)
        try:
            if os.path.samestat(os.fstat(fd), os.stat(name.file_name(), dir_fd=folder)):
                os.unlink(name.file_name(), dir_fd=folder)
                os.rmdir(directory)
        finally:
            os.close(folder)


def _clear_temporary(temporary: str) -> None:
    """Remove what an interrupted creation left. Anything else is renamed: it may be a log that an operator moved."""
    if os.listdir(temporary) == [FIRST_SEGMENT.file_name()]:
        path = os.path.join(temporary, FIRST_SEGMENT.file_name())
        fd = files.open_locked(path, os.O_RDWR)
        try:
            if has_only_zeros(FileBytes(path), HEAD_BYTES_MAX):
                remove_segment(temporary, FIRST_SEGMENT, fd)
        finally:
            os.close(fd)
    if os.path.exists(temporary) and os.listdir(temporary):
        parent, name = os.path.split(temporary)
        os.rename(temporary, tempfile.mkdtemp(prefix=f"{name}.", dir=parent))
