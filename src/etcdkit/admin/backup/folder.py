"""The folder that backups are written into, by one process at a time.

Rules
  * An archive gets its name when it is complete, synced and checked; before that it is a file with PART_SUFFIX.
  * Its history and its mark for --after-save are on the disk before it has its name.
  * Old archives are removed only after a new one has its name.
  * What an interrupted run left unfinished is removed by the next one: the lock says that no process writes it.
  * The lock belongs to a directory, not to its path. If the path leads elsewhere, nothing is named or removed there
    before `reopen`.
"""

import fcntl
import os
import time
from contextlib import AbstractContextManager, ExitStack, suppress
from itertools import filterfalse
from pathlib import Path
from typing import Final

from etcdkit.admin.access import AdminLog
from etcdkit.admin.archive.folder import (
    PART_SUFFIX,
    PENDING_SUFFIX,
    Archive,
    archive_name,
    is_pending,
    list_archives,
    pending_mark,
)
from etcdkit.admin.archive.history import History
from etcdkit.admin.archive.lineage import (
    INDEX_NAME,
    SAME,
    LineageVerdict,
    append_archive,
    format_index,
    read_histories,
)
from etcdkit.admin.backup.retention import Retention, list_last_with_v2
from etcdkit.admin.errors import AdminError, FileError, file_errors
from etcdkit.base.disk.files import open_private, replace_file
from etcdkit.base.disk.presence import exists
from etcdkit.base.host import system

# Archives contain all keys and the password hashes of all users.
FILE_MODE: Final = 0o600
FOLDER_MODE: Final = 0o700
# A collector of metrics, which runs as another user, must list the folder that has its file.
LISTED_FOLDER_MODE: Final = 0o755
JOURNAL_NAME: Final = "times.journal"


class BackupFolder:
    """An open folder. Invariant: this process holds its lock."""

    def __init__(self, path: Path, mode: int = FOLDER_MODE) -> None:
        """Create the folder with `mode` if it does not exist. Raise AdminError if another process writes into it."""
        self.path = path
        self.journal = path / JOURNAL_NAME
        self._mode = mode
        self._descriptor = _lock(path, mode)
        self._tidy()

    @property
    def is_in_place(self) -> bool:
        """Whether the path still leads to the directory that is locked."""
        try:
            return os.path.samestat(os.fstat(self._descriptor), os.stat(self.path))
        except OSError:
            return False

    def confirm(self) -> None:
        """Raise FileError unless it is in place."""
        if not self.is_in_place:
            raise FileError(f"{self.path} was moved, removed or unmounted during the backup")

    def reopen(self) -> None:
        """Open or create what the path leads to now, if that is another directory. Raise AdminError."""
        if not self.is_in_place:
            old, self._descriptor = self._descriptor, _lock(self.path, self._mode)
            with suppress(OSError):
                os.close(old)
            self._tidy()

    def _tidy(self) -> None:
        path = self.path
        with reported(path):
            for left in path.glob(f"etcd-*{PART_SUFFIX}"):
                left.unlink()
            for mark in path.glob(f"etcd-*.db{PENDING_SUFFIX}"):
                if not exists(mark.with_suffix("")):
                    mark.unlink()
        # Archives that are not in the index are compared now, and not at each look. A full disk only makes that slower.
        with suppress(OSError):
            if histories := read_histories(path):
                replace_file(path / INDEX_NAME, format_index(histories).encode())

    def part(self, kind: str) -> Path:
        """Return the name of the file for an archive that is not complete yet; each kind has one."""
        return self.path / f"etcd-{kind}{PART_SUFFIX}"

    def archives(self) -> list[Archive]:
        """Return the archives, the oldest first. Raise AdminError."""
        with reported(self.path):
            return list_archives(self.path)

    def histories(self) -> list[History]:
        """Return the histories, the oldest first. Raise AdminError."""
        with reported(self.path):
            return read_histories(self.path)

    def publish(
        self, part: Path, base: int | None, revision: int, *, verdict: LineageVerdict = SAME, is_marked: bool = False
    ) -> Archive:
        """Give a complete archive its name, which is later than all others. `is_marked`: for --after-save."""
        self.confirm()
        histories = self.histories()
        time_ms = max(time.time_ns() // 1_000_000 + 1, histories[-1].archives[-1].time_ms + 1 if histories else 0)
        archive = Archive(time_ms, base, revision, self.path / archive_name(time_ms, base, revision))
        append_archive(histories, archive, verdict)
        with reported(self.path):
            replace_file(self.path / INDEX_NAME, format_index(histories).removesuffix("\n").encode())
            if is_marked:
                pending_mark(archive.path).touch(FILE_MODE)
            system.fsync(self._descriptor)
            os.rename(part, archive.path)
            system.fsync(self._descriptor)
        # The archive is saved, also if this fails. Only its loss would go unnoticed, until the next one is saved.
        with suppress(OSError), open(self.path / INDEX_NAME, "ab", opener=open_private) as index:
            index.write(b"\n")
        return archive

    def remove_outdated(self, retention: Retention, log: AdminLog, *, keeps_v2: bool = True) -> None:
        """Remove what the policy does not keep, unless it waits for --after-save. Raise AdminError."""
        self.confirm()
        with reported(self.path):
            histories = self.histories()
            outdated = retention.list_outdated(histories, time.time())
            spared = list_last_with_v2(histories, log) if outdated and keeps_v2 else set()
            for archive in filterfalse(is_pending, outdated):
                if archive in spared:
                    continue
                archive.path.unlink(missing_ok=True)
                log.info(f"Removed {archive.path}")

    def close(self) -> None:
        """Release the lock."""
        os.close(self._descriptor)


def _lock(path: Path, mode: int) -> int:
    """Return a descriptor that holds the lock of a folder, which is created if necessary. Raise AdminError."""
    with reported(path), ExitStack() as on_failure:
        if not exists(path):
            path.mkdir(mode=mode, parents=True, exist_ok=True)
            path.chmod(mode)
        descriptor = os.open(path, os.O_RDONLY | os.O_DIRECTORY | os.O_CLOEXEC)
        on_failure.callback(os.close, descriptor)
        try:
            fcntl.flock(descriptor, fcntl.LOCK_EX | fcntl.LOCK_NB)
        except BlockingIOError:
            raise AdminError(f"another backup writes into {path}") from None
        on_failure.pop_all()
    return descriptor


def reported(path: Path) -> AbstractContextManager[None]:
    return file_errors(path, kind=FileError)
