"""A log file with rotation: when it is full it is renamed, and old files are compressed and deleted.

    etcd.log                                  the current file
    etcd-2026-01-02T15-04-05.000.log          renamed at that time (UTC, or local with `localtime`)
    etcd-2026-01-02T15-04-05.000.log.gz       the same, compressed

Only files with a time at this place of their name are old log files; all others in the folder are left alone. Their age
comes from the name, not from the file system. Old files are compressed and deleted after each rotation, and once after
the start.

The names, the rules and the settings (`--log-rotation-config-json`) are those of etcd, which uses lumberjack. All of it
runs on the log's thread.
"""

import os
import re
import stat
import time
from collections.abc import Callable
from contextlib import suppress
from dataclasses import dataclass
from pathlib import Path
from typing import Final

MEGABYTE: Final = 1024 * 1024
DAY_SECONDS: Final = 86_400
MAX_SIZE_MEGABYTES_DEFAULT: Final = 100
STAMP_FORMAT: Final = "%Y-%m-%dT%H-%M-%S"
_STAMP: Final = re.compile(r"(\d{4}-\d\d-\d\dT\d\d-\d\d-\d\d)\.(\d{3})", re.ASCII)


@dataclass(frozen=True, slots=True, kw_only=True)
class LogRotation:
    max_size_megabytes: int = MAX_SIZE_MEGABYTES_DEFAULT  # 0: the default
    max_age_days: int = 0  # 0: kept for ever
    max_backups: int = 0  # 0: all
    is_local_time: bool = False
    is_compressed: bool = False


class RotatingFile:
    """The current file, and the old ones."""

    def __init__(self, path: Path, rotation: LogRotation, wall: Callable[[], float] = time.time) -> None:
        self._path = path
        self._rotation = rotation
        self._wall = wall
        self._is_pruning_due = True  # An earlier run may have left old files.
        self._size_max = (rotation.max_size_megabytes or MAX_SIZE_MEGABYTES_DEFAULT) * MEGABYTE
        path.parent.mkdir(parents=True, exist_ok=True)
        self._descriptor = self._open()
        self._size = os.fstat(self._descriptor).st_size  # Invariant: bytes of the file at _path.

    def write(self, line: bytes) -> None:
        if self._size and self._size + len(line) > self._size_max:
            self._rotate()
        rest = memoryview(line)
        try:
            while rest:
                rest = rest[os.write(self._descriptor, rest) :]
        except OSError:
            # A full disk leaves no half line, which would also spoil the next one.
            if len(rest) < len(line):
                os.ftruncate(self._descriptor, os.fstat(self._descriptor).st_size - (len(line) - len(rest)))
            raise
        self._size += len(line)
        # The line is written first: an error with an old file cannot lose it.
        if self._is_pruning_due:
            self._is_pruning_due = False
            self._prune()

    def follow_path(self) -> None:
        """Go on with the file that is at the path now: another program may have renamed, deleted or emptied ours."""
        found = os.fstat(self._descriptor)
        try:
            is_ours = os.path.samestat(found, os.stat(self._path))
        except FileNotFoundError:
            is_ours = False
        if is_ours:
            self._size = found.st_size
        else:
            self._path.parent.mkdir(parents=True, exist_ok=True)
            self._reopen()

    def close(self) -> None:
        os.close(self._descriptor)

    def _open(self) -> int:
        return os.open(self._path, os.O_WRONLY | os.O_APPEND | os.O_CREAT, 0o600)

    def _rotate(self) -> None:
        try:
            os.rename(self._path, self._backup_path())
        finally:
            # The log goes on even if the old file could not be renamed.
            self._reopen()
            self._is_pruning_due = True

    def _reopen(self) -> None:
        # The old descriptor is closed last: if the opening fails, its number must not go to another file, which the
        # next line would then be written to.
        is_new = not self._path.exists()
        old, self._descriptor = self._descriptor, self._open()
        if is_new:
            _copy_access(old, self._descriptor)
        os.close(old)
        self._size = os.fstat(self._descriptor).st_size

    def _backup_path(self) -> Path:
        now = self._wall()
        moment = time.localtime(now) if self._rotation.is_local_time else time.gmtime(now)
        stamp = f"{time.strftime(STAMP_FORMAT, moment)}.{int(now * 1000) % 1000:03d}"
        return self._path.with_name(f"{self._path.stem}-{stamp}{self._path.suffix}")

    def _backups(self) -> list[tuple[float, Path]]:
        """Return the old files with the time of each, newest first."""
        found = [(self._read_time(entry.name), entry) for entry in self._path.parent.iterdir()]
        return sorted([(moment, entry) for moment, entry in found if moment is not None], reverse=True)

    def _read_time(self, name: str) -> float | None:
        """Return the time in the name of an old log file; None for all other files."""
        prefix, suffix = self._path.stem + "-", self._path.suffix
        rest = name.removesuffix(".gz")
        if not rest.startswith(prefix) or not rest.endswith(suffix) or len(rest) < len(prefix) + len(suffix):
            return None
        stamp = _STAMP.fullmatch(rest[len(prefix) : len(rest) - len(suffix)])
        if stamp is None:
            return None
        # Imported here, as in `_compress`: a member without rotation never needs them.
        import calendar

        try:
            moment = time.strptime(stamp[1], STAMP_FORMAT)
        except ValueError:
            return None
        seconds = time.mktime(moment) if self._rotation.is_local_time else calendar.timegm(moment)
        return seconds + int(stamp[2]) / 1000

    def _prune(self) -> None:
        oldest = self._wall() - self._rotation.max_age_days * DAY_SECONDS if self._rotation.max_age_days else 0
        for position, (moment, backup) in enumerate(self._backups()):
            is_too_many = self._rotation.max_backups and position >= self._rotation.max_backups
            if is_too_many or moment < oldest:
                backup.unlink()
            elif self._rotation.is_compressed and backup.suffix != ".gz":
                _compress(backup)


def _copy_access(old: int, new: int) -> None:
    """Give a new file the group and the mode of the one that it follows, as far as the process may."""
    found = os.fstat(old)
    # The group first: if it cannot be set, another group must not get its rights.
    with suppress(OSError):
        os.fchown(new, -1, found.st_gid)
        os.fchmod(new, stat.S_IMODE(found.st_mode))


def _compress(path: Path) -> None:
    """Replace a file by its compressed form; a crash in between leaves the uncompressed one."""
    import gzip
    import shutil

    partial = path.with_name(path.name + ".gz.tmp")
    try:
        with open(path, "rb") as source, gzip.open(partial, "wb") as target:
            _copy_access(source.fileno(), target.fileno())
            shutil.copyfileobj(source, target)
        os.replace(partial, path.with_name(path.name + ".gz"))
    finally:
        partial.unlink(missing_ok=True)  # on a full disk
    path.unlink()
