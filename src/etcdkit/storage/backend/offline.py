"""Offline access to the store of a stopped member: reading all of it, and defragmentation.

Defragmentation takes the same steps as the online one (`defragment_job`), without the waiting: a compact copy becomes
the next store version. After a crash at any moment either the old or the new one is current.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator
from contextlib import closing
from dataclasses import dataclass
from pathlib import Path
from types import TracebackType

import lmdb

from etcdkit.base.invariant import StorageError
from etcdkit.storage.backend.jobs.defragment_job import verify_copy
from etcdkit.storage.backend.reader import BackendReader, Item
from etcdkit.storage.backend.store_version import StoreFolder, StoreVersion, expects_checksums
from etcdkit.storage.schema import buckets


@dataclass(frozen=True, slots=True)
class StoreSize:
    """Bytes of the file on disk, and how many of them are in use."""

    total: int
    used: int


class StoreReader:
    """Reads all buckets of a store, with the interface of `BoltReader`; a context manager. No file is changed."""

    def __init__(self, directory: Path) -> None:
        self._store = StoreFolder(directory, readonly=True)
        try:
            current = self._store.find_current()
            if current is None:
                raise StorageError(f"{directory} holds no store")
            self._version = StoreVersion(
                current, readonly=True, is_shared=False, has_checksums=expects_checksums(directory)
            )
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


def defragment_store(directory: Path, on_begin: Callable[[StoreSize], None]) -> StoreSize:
    """Defragment the store in `directory`: call `on_begin` with the old size, return the new. Raise StorageError."""
    store = StoreFolder(directory)
    try:
        current = store.find_current()
        if current is None:
            raise StorageError(f"{directory} holds no store")
        old = StoreVersion(current, readonly=True, has_checksums=expects_checksums(directory))
        try:
            on_begin(_size_of(old))
            with closing(BackendReader(old)) as reader:
                reader.verify()
            new = store.copy_version(old)
            size = _verify_copy(store, old, new)
        except (lmdb.Error, OSError) as error:
            raise StorageError(f"cannot copy {current}: {error}") from error
        finally:
            old.close()
        store.finish_version(new, origin="defragmentation", has_checksums=old.has_checksums)
        store.remove(current)
        return size
    finally:
        store.close()


def _verify_copy(store: StoreFolder, old: StoreVersion, path: Path) -> StoreSize:
    """Return the size of the copy at `path`. Remove it if it is damaged."""
    try:
        with closing(StoreVersion(path, readonly=True, is_shared=False, has_checksums=old.has_checksums)) as copy:
            for _ in verify_copy(old, copy):
                continue
            return _size_of(copy)
    except StorageError:
        store.remove(path)
        raise


def _size_of(version: StoreVersion) -> StoreSize:
    total = (version.path / "data.mdb").stat().st_size
    with version.env.begin() as txn:
        return StoreSize(total, min(version.used_bytes(txn), total))
