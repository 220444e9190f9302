"""Offline access to the store of a stopped member: reading all of it, and defragmentation.

Defragmentation takes the same steps as the online one (`defragment_job`), without the waiting: a repacked copy becomes
the next store version. After a crash at any moment either the old or the new one is current.
"""

from collections.abc import Callable, Iterator
from contextlib import closing
from dataclasses import dataclass
from pathlib import Path
from types import TracebackType

import lmdb

from etcdkit.base.invariant import StorageError
from etcdkit.storage.backend.damage import LMDB_DAMAGE
from etcdkit.storage.backend.reader import BackendReader, Item
from etcdkit.storage.backend.store_version import StoreFolder, StoreVersion
from etcdkit.storage.schema import buckets


@dataclass(frozen=True, slots=True)
class StoreSize:
    """Bytes of the file on disk, and how many of them are in use."""

    total: int
    used: int


class StoreReader:
    """Reads all buckets of a store, with the interface of `BoltReader`; a context manager. No file is changed."""

    def __init__(self, file: Path) -> None:
        self._store = StoreFolder(file, readonly=True)
        try:
            self._store.check_current()
            self._version = StoreVersion(file, readonly=True, is_shared=False)
            try:
                self._reader = BackendReader(self._version)
            except BaseException:
                self._version.close()
                raise
        except BaseException:
            self._store.close()
            raise

    @property
    def page_bytes(self) -> int:
        return int(self._version.env.stat()["psize"])

    def bucket_names(self) -> list[bytes]:
        """Return the names of all buckets."""
        return list(buckets.NAMES)

    def iterate(self, bucket: bytes) -> Iterator[list[Item]]:
        """Yield the items of a bucket in order, in lists."""
        return self._reader.iterate_chunks(buckets.BY_NAME[bucket], b"", None)

    def find_last(self, bucket: bytes) -> Item | None:
        """Return the last item of a bucket without long keys."""
        try:
            with self._reader.txn.cursor(self._version.dbs[buckets.BY_NAME[bucket]]) as cursor:
                key = cursor.key() if cursor.last() else None
        except LMDB_DAMAGE as error:
            raise self._version.damaged(str(error)) from error
        return None if key is None else (key, self._reader.get(buckets.BY_NAME[bucket], key) or b"")

    def size_bytes(self) -> int:
        return self._version.file_bytes()

    def verify(self) -> None:
        """Read everything. Raise StoreDamaged."""
        self._reader.verify()

    def close(self) -> None:
        """End the read transaction and release the lock."""
        self._reader.close()
        self._version.close()
        self._store.close()

    def __enter__(self) -> StoreReader:
        return self

    def __exit__(
        self, kind: type[BaseException] | None, error: BaseException | None, trace: TracebackType | None
    ) -> None:
        self.close()


def defragment_store(file: Path, on_begin: Callable[[StoreSize], None], *, is_checked: bool = False) -> StoreSize:
    """Defragment a store: call `on_begin` with the old size, return the new. Raise StorageError.

    `is_checked`: the caller has just checked the file's pages.
    """
    try:
        file.stat()  # a missing store is not created
        with closing(StoreFolder(file, is_checked=is_checked)) as store, closing(store.open_current(0)) as old:
            on_begin(_size_of(old))
            return _replace_by_copy(store, old)
    except (lmdb.Error, OSError) as error:
        raise StorageError(f"cannot copy {file}: {error}") from error


def _replace_by_copy(store: StoreFolder, old: StoreVersion) -> StoreSize:
    from etcdkit.storage.backend.repack import verify_copy, write_copy  # a member's start does not need them

    path = store.begin_version()
    try:
        with closing(BackendReader(old)) as reader:
            write_copy(reader, path)
        verify_copy(old, path)
        with closing(StoreVersion(path, map_size=0)) as copy:
            store.finish_version(copy)
            return _size_of(copy)
    finally:
        store.remove(path)


def _size_of(version: StoreVersion) -> StoreSize:
    total = version.path.stat().st_size
    with version.env.begin() as txn:
        version.slack.measure(txn)
        return StoreSize(total, min(version.packed_bytes(txn), total))
