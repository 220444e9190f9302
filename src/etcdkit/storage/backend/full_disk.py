"""Explains failures caused by a full disk or a full map.

LMDB reports a short write as `Input/output error`, which sounds like a broken disk.
"""

from pathlib import Path

from etcdkit.base.disk.space import NO_SPACE_TEXT, is_full
from etcdkit.base.invariant import StorageError
from etcdkit.storage.backend.map_size import NO_ADDRESSES_HINT


def explain_failure(failure: StorageError, path: Path) -> StorageError:
    """Return `failure`; if the disk below `path` is full, the text also tells what to do."""
    if "MDB_MAP_FULL" in str(failure):
        return StorageError(f"{failure}: {NO_ADDRESSES_HINT}")
    if not is_full(path):
        return failure
    return StorageError(f"{failure}: {NO_SPACE_TEXT} below {path}: free some, then start the member again")
