"""Creates the directory of a new log, and removes it again if the start fails.

A volume can be mounted at any moment, and then the same path leads to the real log. So nothing here is removed
recursively, and a segment only if it is the very file that this process has open.

The directory may be a mount point, or lie in a folder that the member cannot write. So the first segment is made inside
it, under a spare's name. A directory without segments counts as no log.
"""

import errno
import os
from contextlib import ExitStack, suppress
from typing import Final

from etcdkit.base.disk.files import sync_name
from etcdkit.base.host import system
from etcdkit.base.invariant import StorageError
from etcdkit.storage import files
from etcdkit.storage.file_system import lock_error
from etcdkit.storage.wal.file_bytes import FileBytes, has_only_zeros
from etcdkit.storage.wal.names import SegmentName

FIRST_SEGMENT: Final = SegmentName(0, 0)
# Preallocated files for the next segment; they hold no entries.
SPARE_NAMES: Final = ("0.tmp", "1.tmp")
# The head of a log is shorter than this. With the first entry, which adds a member, it is longer.
HEAD_BYTES_MAX: Final = 128
# Ties the log to its store: see server/datadir/store_id.py.
MARK_NAME: Final = "store-id"
# A new file system has this folder.
RECOVERED_NAME: Final = "lost+found"


def create_directory(directory: str, head: bytes, segment_bytes: int) -> int:
    """Create a log of one segment atomically; return the segment's locked descriptor."""
    temporary, other_spare = SPARE_NAMES
    _remove_unfinished(directory + ".tmp")
    with files.storage_errors(f"wal: cannot create {directory}"), ExitStack() as opened, ExitStack() as undo:
        with suppress(OSError):  # If an empty one can be replaced, it gets the member's owner and mode.
            os.rmdir(directory)
        files.make_directory(directory)
        folder = os.open(directory, os.O_RDONLY | os.O_DIRECTORY | os.O_CLOEXEC)
        opened.callback(os.close, folder)
        _check_unused(folder)
        fd = os.open(temporary, os.O_RDWR | os.O_CREAT | os.O_CLOEXEC, files.FILE_MODE, dir_fd=folder)
        undo.callback(os.close, fd)
        _lock(fd, directory)
        _check_unused(folder)  # Another process may have finished its log before this one had the lock.
        undo.callback(remove_segment, directory, temporary, fd)
        undo.callback(remove_segment, directory, FIRST_SEGMENT.file_name(), fd)
        os.ftruncate(fd, 0)
        files.preallocate(fd, segment_bytes)
        files.write_whole(fd, head, 0)
        system.fsync(fd)
        for name in (other_spare, MARK_NAME):
            with suppress(FileNotFoundError):
                os.unlink(name, dir_fd=folder)
        system.fsync(folder)  # The ID of an earlier log must not return beside this one.
        os.rename(temporary, FIRST_SEGMENT.file_name(), src_dir_fd=folder, dst_dir_fd=folder)
        system.fsync(folder)
        # The name of a mount point is on another file system, which may be read-only and refuse a sync.
        if os.stat(os.path.dirname(directory)).st_dev == os.fstat(folder).st_dev:
            sync_name(directory)
        undo.pop_all()
    return fd


def _remove_unfinished(directory: str) -> None:
    """Upstream and etcdkit up to 1.0.1 make a new log in this folder, and leave it there if they are killed.

    One with entries stays: it may be a log that an operator has moved.
    """
    name = FIRST_SEGMENT.file_name()
    with suppress(OSError, StorageError), ExitStack() as opened:
        if os.listdir(directory) != [name]:
            os.rmdir(directory)  # only if it is empty
            return
        path = os.path.join(directory, name)
        fd = files.open_locked(path, os.O_RDWR)
        opened.callback(os.close, fd)
        if has_only_zeros(FileBytes(path), HEAD_BYTES_MAX):
            remove_segment(directory, name, fd)


def _lock(fd: int, directory: str) -> None:
    try:
        is_locked = files.try_lock(fd)
    except OSError as error:
        raise lock_error(directory, error) from error
    if not is_locked:
        raise OSError("it is locked by another process")


def _check_unused(folder: int) -> None:
    """Raise OSError if there is more than `rm *.wal` leaves of an earlier log."""
    for name in os.listdir(folder):
        if name not in (*SPARE_NAMES, MARK_NAME, RECOVERED_NAME) and not name.endswith(".wal.broken"):
            raise OSError(errno.ENOTEMPTY, os.strerror(errno.ENOTEMPTY), name)


def is_empty_mount(directory: str | os.PathLike[str]) -> bool:
    """Return whether this is an unused disk. Unlike other directories, an operator cannot move it out of the way."""
    with suppress(OSError):
        return system.is_mount_point(directory) and set(os.listdir(directory)) <= {RECOVERED_NAME}
    return False


def remove_segment(directory: str, name: str, fd: int) -> None:
    """Remove a segment if it is the open file, and then the directory if it is empty."""
    with suppress(OSError):
        folder = os.open(directory, os.O_RDONLY | os.O_DIRECTORY)
        try:
            if os.path.samestat(os.fstat(fd), os.stat(name, dir_fd=folder)):
                os.unlink(name, dir_fd=folder)
                os.rmdir(directory)
        finally:
            os.close(folder)
