"""Repacks a store: appends its records to a new file, which fills every page. This is the copy of a defragmentation.

Records are verified as they are read, and their checksums are copied, not computed again. So the copy has the totals
of the store, and cannot make corruption look valid.

A copy of the used pages would free little, because LMDB merges only pages that are less than a quarter full. But a
repacked file cannot be streamed, so snapshots copy pages.

`dbSizeInUse` estimates the repacked size from a sample of the leaves, at the start and after each compaction. That
needs no stored counter, and no work for each write. It lags during a compaction, and covers only revisions and their
checksums: the pages of other buckets count as full.
"""

import os
from collections.abc import Iterator
from contextlib import closing
from pathlib import Path
from typing import Any, Final

import lmdb

from etcdkit.base.invariant import StorageError
from etcdkit.storage.backend.compact_copy import verify_store
from etcdkit.storage.backend.damage import StoreDamaged
from etcdkit.storage.backend.map_size import choose_map_bytes
from etcdkit.storage.backend.pages.file_format import OWN_ENGINE
from etcdkit.storage.backend.reader import BackendReader, Item
from etcdkit.storage.backend.store_version import StoreVersion, database_bytes
from etcdkit.storage.maintenance_rules import check_copy
from etcdkit.storage.schema import buckets

# LMDB keeps a transaction's pages in memory, and a sync of the WAL may have to wait for all that the copy syncs.
COMMIT_BYTES: Final = 16 * 1024 * 1024


def write_copy(reader: BackendReader, version_path: Path) -> None:
    """Write the file of a new store version. Raise StoreDamaged, lmdb.Error or OSError."""
    version = reader.version
    version.slack.measure(reader.txn)
    with closing(_NewFile(version_path, version.packed_bytes(reader.txn))) as file:
        for name, db, chunks in reader.list_databases():
            added, expected = file.add_database(name, chunks), reader.txn.stat(db)["entries"]
            if added != expected:
                raise version.damaged(f"{added} of {expected} records of {name.decode()} can be read in order")
        file.commit()


def verify_copy(original: StoreVersion, version_path: Path) -> None:
    """Raise StorageError unless the copy has the records of `original`. That is never StoreDamaged."""
    try:
        copy = StoreVersion(version_path, readonly=True, is_shared=False)
        copy.expected_totals = original.expected_totals[:]
        with closing(copy), closing(BackendReader(copy)) as reader:
            verify_store(reader)
    except StoreDamaged as error:
        raise StorageError(f"the records of {original.path} are intact, but their copy is not: {error.what}") from error


class _NewFile:
    """A database is created only when its turn comes, so no commit before the last can pass for a whole store."""

    def __init__(self, path: Path, expected_bytes: int) -> None:
        self._path = path
        self._expected_bytes = expected_bytes
        self._added_bytes = self._written_bytes = 0
        self._check_room()
        self._env = lmdb.open(
            os.fsencode(path),
            subdir=False,
            lib_version=OWN_ENGINE,
            map_size=choose_map_bytes(expected_bytes, 0),
            max_dbs=buckets.COUNT + 1,
            mode=0o600,
            lock=False,
            metasync=False,  # `StoreFolder.finish_version` syncs the file
        )
        self._txn: Any = self._env.begin(write=True)

    def add_database(self, name: bytes, chunks: Iterator[list[Item]]) -> int:
        """Return the number of records that were added. LMDB skips those that are out of order."""
        db = self._env.open_db(name, txn=self._txn)
        start = last_commit = self._added_bytes
        for chunk in chunks:
            if self._added_bytes - last_commit >= COMMIT_BYTES:
                self.commit()
                self._txn, last_commit = self._env.begin(write=True), self._added_bytes
            with self._txn.cursor(db) as cursor:
                cursor.putmulti(chunk, append=True)
            self._added_bytes = start + database_bytes(self._txn.stat(db))
        return int(self._txn.stat(db)["entries"])

    def commit(self) -> None:
        self._check_room()  # the member goes on writing to the same disk
        self._txn.commit()
        self._written_bytes = self._added_bytes

    def close(self) -> None:
        self._env.close()

    def _check_room(self) -> None:
        size = max(self._expected_bytes, self._added_bytes)
        check_copy(self._path.parent, store_bytes=size, missing_bytes=size - self._written_bytes)
