"""The files of a stopped member, for the offline tools; `lock` keeps members out meanwhile.

    member/store      our database (LMDB)       member/snap/db    that of Go's etcd, or of a restore
    member/wal        the log                   member/snap       snapshots of the log

If both databases exist, the tools read ours. Only a start decides that the other replaces it (embed/replaced_store.py).
"""

from __future__ import annotations

import fcntl
import os
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import Final

from etcdkit.base import system
from etcdkit.base.invariant import StorageError
from etcdkit.storage.backend.offline import StoreReader
from etcdkit.storage.bolt.import_bolt import IMPORTED_NAME
from etcdkit.storage.bolt.reader import BoltReader
from etcdkit.storage.wal.directory import MARK_NAME
from etcdkit.storage.wal.files import storage_errors
from etcdkit.storage.wal.names import list_segments

SNAP_MARK: Final = "keys-are-in-store"
STORE_MARK: Final = "marked"


class DataDir:
    """The places in a data directory. The log may be elsewhere."""

    def __init__(self, path: Path, wal_dir: Path | None = None) -> None:
        self.path = path
        self.member = path / "member"
        self.snap = self.member / "snap"
        self.db = self.snap / "db"
        self.imported_db = self.snap / IMPORTED_NAME
        self.store = self.member / "store"
        self.wal = wal_dir or self.member / "wal"
        self.snap_mark = self.snap / SNAP_MARK
        self.wal_mark = self.wal / MARK_NAME
        self.store_mark = self.store / STORE_MARK

    @property
    def has_store(self) -> bool:
        return self.store.is_dir()

    def check_store_belongs(self) -> None:
        """Raise StorageError if the marks show that the store was made beside another `member/snap` or log."""
        of_store = read_mark(self.store_mark)
        for mark in (self.snap_mark, self.wal_mark):
            if of_store and read_mark(mark) not in (b"", of_store):
                raise StorageError(
                    f"{self.store} does not belong to {mark.parent}: their marks differ. Mount all volumes. If the "
                    "right store is in member/replaced-*, a start of the member then moves it back. If you know that "
                    f"the two belong together, delete {mark}"
                )

    def open_database(self) -> StoreReader | BoltReader:
        """Open the member's database to read it. Raise StorageError if there is none, or if it is damaged or in use."""
        if self.has_store:
            return StoreReader(self.store)
        if self.db.exists():  # of a Go member, or of a restore that no member has started from
            return BoltReader(self.db)
        raise StorageError(
            f"{self.path} is not the data directory of a member: it has neither member/store nor member/snap/db"
        )

    @contextmanager
    def lock(self) -> Iterator[None]:
        """Keep members out of the directory. Raise StorageError if one is using it."""
        locked: list[int] = []
        try:
            for path in self._lock_files():
                locked.append(_lock(path, self.path))
            yield
        finally:
            for descriptor in locked:
                os.close(descriptor)

    def _lock_files(self) -> list[Path]:
        """Return the files that a running member has locked."""
        segments = [self.wal / name.file_name() for name in list_segments(os.fspath(self.wal))]
        return [path for path in (self.store / "lock", self.db, *segments[-1:]) if path.exists()]


def read_mark(mark: Path) -> bytes:
    """Return the ID in a mark (see embed/replaced_store.py), or nothing if there is none. Raise StorageError."""
    with storage_errors(f"cannot read {mark}"):
        return mark.read_bytes() if mark.exists() else b""


def _lock(path: Path, data_dir: Path) -> int:
    try:
        descriptor = os.open(path, os.O_RDONLY | os.O_CLOEXEC)
    except OSError as error:
        raise StorageError(f"cannot open {path}: {error}") from error
    try:
        fcntl.flock(descriptor, fcntl.LOCK_SH | fcntl.LOCK_NB)
        system.take_ofd_lock(descriptor, is_shared=True)
    except OSError as error:
        os.close(descriptor)
        raise StorageError(f"{data_dir} is in use by a running member ({path} is locked): stop it first") from error
    return descriptor
