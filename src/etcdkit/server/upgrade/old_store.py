"""Reads a store that has no checksums, in either file format. Only the steps and offline commands open one."""

import os
from collections.abc import Iterator
from contextlib import ExitStack, closing, contextmanager
from pathlib import Path
from types import TracebackType
from typing import Any, Final

import lmdb

from etcdkit.pb.kv_pb2 import KeyValue
from etcdkit.storage.backend.checksums.blocks import DATABASE
from etcdkit.storage.backend.chunks import take_chunk
from etcdkit.storage.backend.damage import StoreDamaged
from etcdkit.storage.backend.long_keys import real_item
from etcdkit.storage.backend.map_size import choose_map_bytes
from etcdkit.storage.backend.pages.file_format import OWN_ENGINE, check_format, read_format
from etcdkit.storage.backend.reader import CHUNK_ITEMS, Item
from etcdkit.storage.backend.store_version import StoreFolder, database_bytes, lmdb_errors
from etcdkit.storage.schema import buckets

# Early releases took py-lmdb's default, which may be this file format of LMDB 1.0.
LMDB_1_FORMAT: Final = 3
# py-lmdb's `lib_version` for it.
_LMDB_1_ENGINE: Final = 1


def open_environment(file: Path, *, readonly: bool = True) -> Any:
    """The caller has locked the file, so LMDB's own lock is not needed."""
    is_lmdb_1, size = read_format(file) == LMDB_1_FORMAT, file.stat().st_size
    if not is_lmdb_1:
        check_format(file)
    return lmdb.open(
        os.fsencode(file),
        subdir=False,
        lib_version=_LMDB_1_ENGINE if is_lmdb_1 else OWN_ENGINE,
        map_size=size if readonly else choose_map_bytes(size, 0),
        max_dbs=buckets.COUNT + 1,
        readonly=readonly,
        lock=False,
    )


class OldStoreReader:
    """Has the interface of `StoreReader`; a context manager. No file is changed. Raises StorageError."""

    def __init__(self, file: Path) -> None:
        self.path = file
        with ExitStack() as stack, lmdb_errors(file):
            stack.enter_context(closing(StoreFolder(file, readonly=True))).check_current()
            self._env = stack.enter_context(open_environment(file))
            self._dbs = {name: self._env.open_db(name, create=False) for name in buckets.NAMES}
            self._opened = stack.pop_all()

    @property
    def page_bytes(self) -> int:
        return int(self._env.stat()["psize"])

    def bucket_names(self) -> list[bytes]:
        return list(buckets.NAMES)

    def iterate(self, bucket: bytes) -> Iterator[list[Item]]:
        """Yield the items of a bucket in order, in lists."""
        if buckets.BY_NAME[bucket] not in buckets.WITH_LONG_KEYS:
            yield from self._iterate_stored(bucket)
        elif items := sorted(real_item(*item) for chunk in self._iterate_stored(bucket) for item in chunk):
            yield items

    def find_last(self, bucket: bytes) -> Item | None:
        """Return the last item of a bucket without long keys."""
        with self._reading(bucket) as txn, txn.cursor() as cursor:
            return cursor.item() if cursor.last() else None

    def size_bytes(self) -> int:
        return int(self._env.info()["last_pgno"] + 1) * self.page_bytes

    def used_bytes(self) -> int:
        return sum(map(database_bytes, self._read_stats()))

    def count_records(self) -> int:
        return sum(stat["entries"] for stat in self._read_stats())

    def checksum_bytes(self) -> int:
        """Return the size of the checksums that an interrupted step has added."""
        with lmdb_errors(self.path), self._env.begin() as txn:
            if txn.get(DATABASE) is None:
                return 0
            return database_bytes(txn.stat(self._env.open_db(DATABASE, txn=txn, create=False)))

    def verify(self) -> None:
        """Look up and decode all records: without checksums, no more is possible. Raise DecodeError, too."""
        for name, stat in zip(buckets.NAMES, self._read_stats(), strict=True):
            found = 0
            with self._reading(name) as txn:
                for key, value in txn.cursor():
                    found += txn.get(key) is not None
                    if name == buckets.NAMES[buckets.KEY]:
                        KeyValue.FromString(value)
            if found != stat["entries"]:
                raise StoreDamaged(self.path, f"lookups find {found} of {stat['entries']} records")

    def close(self) -> None:
        self._opened.close()

    def __enter__(self) -> OldStoreReader:
        return self

    def __exit__(
        self, kind: type[BaseException] | None, error: BaseException | None, trace: TracebackType | None
    ) -> None:
        self.close()

    @contextmanager
    def _reading(self, bucket: bytes) -> Iterator[Any]:
        with lmdb_errors(self.path, "read"), self._env.begin(self._dbs[bucket]) as txn:
            yield txn

    def _iterate_stored(self, bucket: bytes) -> Iterator[list[Item]]:
        with self._reading(bucket) as txn:
            items = txn.cursor().iternext()
            while chunk := take_chunk(items, CHUNK_ITEMS):
                yield chunk

    def _read_stats(self) -> list[Any]:
        with lmdb_errors(self.path, "read"), self._env.begin() as txn:
            return [txn.stat(db) for db in self._dbs.values()]


if __name__ == "__main__":
    from etcdkit.storage.backend.trial_read import run_trial

    run_trial(lambda file: OldStoreReader(file).verify())
