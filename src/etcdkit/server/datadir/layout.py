"""The paths of a data directory (docs/reference/formats.md), and the lock that keeps members out of it."""

import fcntl
import os
from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from pathlib import Path
from typing import NamedTuple

from etcdkit.base.disk.files import sync_name
from etcdkit.base.disk.presence import exists, is_directory
from etcdkit.base.host import system
from etcdkit.base.invariant import InUse, StorageError
from etcdkit.server.datadir.record import RecordFile
from etcdkit.storage.backend.store_version import STORE_FILE
from etcdkit.storage.file_system import IS_LOCKED, lock_error
from etcdkit.storage.files import storage_errors
from etcdkit.storage.wal.directory import MARK_NAME
from etcdkit.storage.wal.names import list_segments


class Fingerprint(NamedTuple):
    """Inode, size and modification time of files. It changes if they are written, replaced, or hidden by a mount."""

    database: tuple[tuple[int, ...], ...] = ()
    log: tuple[tuple[int, ...], ...] = ()


class DataDir:
    """The places in a data directory. The log may be elsewhere."""

    def __init__(self, path: Path, wal_dir: Path | None = None) -> None:
        self.path = path
        self.member = path / "member"
        self.snap = self.member / "snap"
        self.db = self.member / STORE_FILE
        self.imported_db = self.snap / "db.imported"
        self.tickets = self.member / "auto-join.json"
        self.former_members = self.member / "former-members.json"
        self.restore_record = self.snap / "restore.json"  # here, because scripts move only `snap` and `wal`
        self.record = RecordFile(self.member)
        self.space_record = self.member / "space.json"
        self.crash_mark = self.member / "crashed"
        self.wal = wal_dir or self.member / "wal"
        self.separate_wal = None if self.wal == self.member / "wal" else self.wal
        self.id_file = self.wal / MARK_NAME

    @classmethod
    def from_flags(cls, data_dir: str, wal_dir: str = "") -> DataDir:
        return cls(Path(data_dir), Path(wal_dir) if wal_dir else None)

    def make(self) -> None:
        """Create missing directories with mode 0700, except that of the log."""
        for folder in (self.path, self.member, self.snap):
            if not is_directory(folder):
                folder.mkdir(mode=0o700, parents=True, exist_ok=True)
                sync_name(folder)

    def fingerprint(self) -> Fingerprint:
        return Fingerprint(_describe([self.db]), _describe(self._segments()))

    @contextmanager
    def lock(self, *, with_db: bool = True, more: Sequence[Path] = ()) -> Iterator[None]:
        """Keep members out of the directory. Raise StorageError if one is using it.

        A caller that writes to `db` locks that file itself. The files in `more` are locked, too, if they exist.
        """
        locked: list[int] = []
        try:
            for path in self.lock_files(more):
                if with_db or path != self.db:
                    locked.append(_lock(path, self.path))
            yield
        finally:
            for descriptor in locked:
                os.close(descriptor)

    def lock_files(self, more: Sequence[Path] = ()) -> list[Path]:
        """Return the files that a running member has locked. Raise StorageError."""
        with storage_errors(f"cannot read {self.path}"):
            return [path for path in (self.db, *more, *self._segments()[-1:]) if exists(path)]

    def _segments(self) -> list[Path]:
        return [self.wal / name.file_name() for name in list_segments(os.fspath(self.wal))]


def _describe(paths: list[Path]) -> tuple[tuple[int, ...], ...]:
    found = [path.stat() for path in paths if exists(path)]
    return tuple((each.st_dev, each.st_ino, each.st_size, each.st_mtime_ns) for each in found)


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
        if error.errno not in IS_LOCKED:
            raise lock_error(path, error) from error
        raise InUse(f"{data_dir} is in use by a running member ({path} is locked): stop it first") from error
    return descriptor
