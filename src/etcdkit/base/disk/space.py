"""Decides whether a disk has room for a large file. Such work must not take the space that the WAL and the store need.

A member that cannot write its WAL or its store stops. All other work asks `check_room` first, and fails alone.
The files of such work are removed when it fails, or by the next start after a crash.

    work                              free space needed                      without it
    sending a snapshot                none                                   aborted if the store outgrows the disk
    buffering it for a reader that    the unsent part, and 256 MiB           streamed from the store
      holds it up for 20 s
    keeping a download that was       dbSize and 256 MiB, so that a          aborted
      not read for a minute             defragmentation fits
    keeping entries for a slow        what it has yet to receive, dbSize     fewer are kept, in memory; the follower may
      follower                          and 256 MiB                            need another snapshot
    receiving a snapshot              its size (two to three times if it     the follower lags, and the leader retries
                                        is converted), and the reserve
    compaction                        256 KiB, on disk or in free pages;     waits and retries; --physical fails
                                        slower below 4 MiB or 4% of dbSize
    defragmentation                   dbSizeInUse, three times what is       waits if a replaced file holds space; else
                                        written meanwhile, and the reserve     fails, or is skipped at startup
    importing snap/db                 the new store, and the reserve         the member does not start
    a repaired segment's .broken      64 MB, and the reserve                 the WAL is repaired without that copy
    an audit log on the data disk     128 MiB                                lines are dropped and counted

The reserve is `reserve_for`. An exceeded disk quota counts as a full disk. No reserve is kept where the free space is
unknown: under a user quota, or on a file system that reports size 0.
"""

import errno
import os
import sys
from pathlib import Path
from typing import Final

from etcdkit.base.host import system

# The next segment of the WAL (64 MB), and a full write buffer of the store (64 MiB).
RESERVE_BYTES: Final = 128 << 20
# A few commits, a `.snap` file, and the small files of a new store version.
RESERVE_BYTES_MIN: Final = 1 << 20
NO_SPACE_TEXT: Final = "no space left on device"
# The free space of a file system that reports no size, as some of FUSE do. Work is tried there, and may fail.
UNKNOWN_BYTES: Final = sys.maxsize


def free_bytes(path: Path | str) -> int:
    """Return the free space of the disk that holds `path`, or UNKNOWN_BYTES. Raise OSError."""
    disk = os.statvfs(path)
    return disk.f_bavail * disk.f_frsize if disk.f_blocks * disk.f_frsize else UNKNOWN_BYTES


def is_full(folder: Path) -> bool:
    """Return whether `folder` has no room for a small file. It tries one: the free space does not show a quota."""
    import tempfile  # the child processes of a member do without it

    try:
        check_room(folder, 0, reserve_bytes=RESERVE_BYTES_MIN)
        with tempfile.TemporaryFile(dir=folder) as file:
            system.allocate(file.fileno(), RESERVE_BYTES_MIN)
    except OSError as error:
        return is_no_space(error)
    return False


def reserve_for(copy_bytes: int) -> int:
    """Return how much a copy of the store must leave free.

    A small copy is done soon and then replaces the store, so it needs less. A nearly full member can still make one.
    """
    return max(RESERVE_BYTES_MIN, min(copy_bytes // 3, RESERVE_BYTES))


def check_room(path: Path | str, size_bytes: int, *, reserve_bytes: int) -> None:
    """Raise OSError unless `reserve_bytes` are still free at `path` after `size_bytes` more were written."""
    needed, free = size_bytes + reserve_bytes, free_bytes(path)
    if free < needed:
        raise OSError(errno.ENOSPC, f"{NO_SPACE_TEXT}: {needed} bytes are needed in {path}, {free} are free")


def is_no_space(error: BaseException) -> bool:
    """Return whether a full disk or quota caused `error`. This reads the text, because LMDB's errors have no errno."""
    text = str(error).lower()
    return NO_SPACE_TEXT in text or os.strerror(errno.EDQUOT).lower() in text
