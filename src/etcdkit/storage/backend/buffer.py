"""The write buffer: one table per bucket, key -> value, or None if the key is deleted.

The live buffer takes writes. A frozen buffer is immutable and is being committed to LMDB.
"""

from typing import NoReturn

from etcdkit.base.invariant import StorageError
from etcdkit.storage.schema import buckets

type Table = dict[bytes, bytes | None]
type Tables = tuple[Table, ...]  # One table per bucket number.


def empty_tables() -> Tables:
    """Return a buffer that holds nothing."""
    return tuple([{} for _ in buckets.ALL])


def items_between(table: Table, start: bytes, end: bytes | None) -> Table:
    """Return the items of a table with start <= key < end (None: to the last)."""
    if not table:
        return {}
    if end is None:
        return {key: value for key, value in table.items() if key >= start}
    return {key: value for key, value in table.items() if start <= key < end}


class PoisonedTables:
    """Replaces the buffers after a failure: every access raises StorageError, so normal accesses need no check."""

    def __init__(self, error: StorageError) -> None:
        self._error = error

    def __getitem__(self, bucket: int) -> NoReturn:
        raise StorageError(f"the backend has failed: {self._error}") from self._error
