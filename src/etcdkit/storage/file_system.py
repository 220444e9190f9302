"""Explains the errors of a file system that lacks what a member needs: locks and shared mappings."""

import errno
import os
from typing import Final

from etcdkit.base.invariant import StorageError

# Only these errors of a lock mean that another process holds it.
IS_LOCKED: Final = (errno.EAGAIN, errno.EACCES)
# How file systems refuse a shared mapping.
_NO_MAPPING: Final = (errno.ENODEV, errno.EINVAL)


def lock_error(path: str | os.PathLike[str], error: OSError) -> StorageError:
    """Return the error for a lock that has failed although nobody holds it."""
    return StorageError(f"cannot lock {path}: {error.strerror}; check that its file system supports file locks")


def mapping_hint(error: Exception) -> str:
    """Return what to add to an error of LMDB, which has only the system's text; empty if the cause is another one."""
    if str(error).endswith(tuple(map(os.strerror, _NO_MAPPING))):
        return "; check that its file system supports shared mappings (mmap)"
    return ""
