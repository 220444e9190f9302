"""File operations for the WAL, the store and snapshots: locks, preallocation, atomic files, purging.

Every failure raises StorageError; nothing is retried or ignored.

Go's etcd uses Linux's open-file-description locks, and flock if the file system does not have them. The two kinds do
not see each other, so we take both, and each program keeps the other out. Both locks belong to the open file: they end
when it is closed, however the process ends, and a second open of the same file in the same process is refused too.

Large files are freed in steps. If a file system discards freed blocks at once, a sync of the WAL waits for that: 40 ms
for a segment, and seconds for a store. A file stays whole if it has another name or another reader, and on file systems
that may not report every reader.
"""

import contextlib
import errno
import fcntl
import os
from collections.abc import Callable, Iterable, Iterator

from etcdkit.base.disk import files as base_files
from etcdkit.base.host import system
from etcdkit.base.invariant import StorageError

FILE_MODE = 0o600
DIRECTORY_MODE = 0o700
# On a file system that discards freed blocks at once, a sync waits about 0.6 ms for each MB that is being freed.
FREED_BYTES_MAX = 4 << 20

# Errors that mean that sync_file_range is not possible here, which is harmless. ESPIPE: the file has no offsets.
_CANNOT_BEGIN = (*system.REFUSED, errno.ESPIPE)
_IS_LOCKED = (errno.EAGAIN, errno.EACCES)


@contextlib.contextmanager
def storage_errors(what: str) -> Iterator[None]:
    """Convert an OSError into a StorageError, whose text begins with `what`."""
    try:
        yield
    except OSError as error:
        raise StorageError(f"{what}: {error}") from error


def try_lock(fd: int) -> bool:
    """Lock the open file exclusively; return whether that succeeded."""
    try:
        system.take_ofd_lock(fd, is_shared=False)
    except OSError as error:
        if error.errno in _IS_LOCKED:
            return False
        if error.errno not in system.NOT_SUPPORTED:
            raise
    try:
        fcntl.flock(fd, fcntl.LOCK_EX | fcntl.LOCK_NB)
    except OSError as error:
        if error.errno in _IS_LOCKED:
            return False
        # NFS has no flock of its own: there the first lock is enough.
        if error.errno not in (*system.NOT_SUPPORTED, errno.EBADF):
            raise
    return True


def open_locked(path: str, flags: int) -> int:
    """Open `path` and lock it; return its descriptor. Raise StorageError if another process holds the lock."""
    with storage_errors(f"cannot open {path}"):
        fd = os.open(path, flags | os.O_CLOEXEC, FILE_MODE)
        try:
            locked = try_lock(fd)
        except OSError:
            os.close(fd)
            raise
    if not locked:
        os.close(fd)
        raise StorageError(f"{path} is locked by another process")
    return fd


def preallocate(fd: int, size_bytes: int) -> None:
    """Allocate `size_bytes` of zeros on disk, so that appending does not change the file size or run out of space."""
    try:
        system.allocate(fd, size_bytes)
    except OSError as error:
        if error.errno not in (*system.REFUSED, errno.ENODEV):
            raise
        os.ftruncate(fd, size_bytes)


def write_whole(fd: int, data: bytes, offset: int) -> None:
    """Write all of `data` at `offset`. A short write means that the disk is full, so it raises an error."""
    written = os.pwrite(fd, data, offset)
    if written != len(data):
        raise OSError(errno.ENOSPC, f"only {written} of {len(data)} bytes were written")


def start_writing(fd: int, offset: int, size_bytes: int) -> None:
    """Start to write this range to disk without waiting, so that a sync soon after takes less time.

    If the system does not support it, the sync does all the work. Other errors are raised: a file system that reports a
    write error here, and drops the data, may not report it again to the sync.
    """
    try:
        system.start_writeback(fd, offset, size_bytes)
    except OSError as error:
        if error.errno not in _CANNOT_BEGIN:
            raise


def make_directory(path: str) -> None:
    """Create `path` and its parents with mode 0700, if they do not exist."""
    parent = os.path.dirname(path)
    if parent and not os.path.isdir(parent):
        make_directory(parent)
    with storage_errors(f"cannot create {path}"):
        with contextlib.suppress(FileExistsError):
            os.mkdir(path, DIRECTORY_MODE)
        if not os.path.isdir(path):
            raise NotADirectoryError(path)


def sync_directory(path: str) -> None:
    """Make the names in `path` durable."""
    with storage_errors(f"cannot sync {path}"):
        base_files.sync_directory(path)


def write_atomically(path: str, data: bytes | Iterable[bytes]) -> None:
    """Create `path` with `data`: after a crash at any moment the file is absent (or the old one), or complete."""
    with storage_errors(f"cannot write {path}"):
        base_files.write_atomically(path, data)


def remove_if_exists(path: str) -> bool:
    with storage_errors(f"cannot remove {path}"):
        try:
            os.unlink(path)
        except FileNotFoundError:
            return False
    return True


def purge_files(
    directory: str, suffix: str, keep_max: int, counts: Callable[[str], bool] = lambda name: True
) -> list[str]:
    """Remove the oldest files that end in `suffix` while there are more than `keep_max`; return their names.

    Stop at the first locked file: it is still needed, and so are all newer ones. Names sort by age.
    """
    with storage_errors(f"cannot purge {directory}"):
        names = sorted(name for name in os.listdir(directory) if name.endswith(suffix) and counts(name))
        removed: list[str] = []
        for name in names[: max(0, len(names) - keep_max)]:
            path = os.path.join(directory, name)
            fd = os.open(path, os.O_RDWR | os.O_CLOEXEC)
            try:
                if not try_lock(fd):
                    break
                os.unlink(path)
                free_in_steps(fd, directory)
            finally:
                os.close(fd)
            removed.append(name)
    return removed


def remove_in_steps(path: str) -> None:
    """Remove a file, if it exists, and `free_in_steps`. Raise OSError."""
    with contextlib.ExitStack() as stack:
        with contextlib.suppress(OSError):  # it can be removed anyway
            fd = os.open(path, os.O_RDWR | os.O_CLOEXEC)
            stack.callback(os.close, fd)
            stack.callback(free_in_steps, fd, os.path.dirname(path))
        with contextlib.suppress(FileNotFoundError):
            os.unlink(path)


def free_in_steps(fd: int, directory: str) -> None:
    """Shrink a removed file, so that syncs of the WAL can pass between the steps. Closing it frees the rest."""
    size = os.fstat(fd).st_size
    if size <= FREED_BYTES_MAX or not system.is_last_use(fd):
        return
    base_files.sync_directory(directory)  # otherwise a power failure could bring back the name of a shortened file
    for remaining in range(size - FREED_BYTES_MAX, 0, -FREED_BYTES_MAX):
        os.ftruncate(fd, remaining)
