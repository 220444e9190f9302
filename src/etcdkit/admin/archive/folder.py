"""A folder of archives: the names and the form of its files.

    etcd-20260131T120000.000Z-4711.db          full: the whole database at revision 4711
    etcd-20260131T121000.000Z-4711-4800.db     incremental: the revisions after 4711, up to 4800

An incremental archive belongs to the archive before it, and with it to the last full one. Names sort by time, so `ls`
shows a restore's order. Only complete archives have such names: what is being written ends in PART_SUFFIX.
"""

import hashlib
import os
import re
from collections.abc import Iterator
from contextlib import suppress
from datetime import UTC, datetime
from pathlib import Path
from typing import Final, NamedTuple

from etcdkit.base.host import system
from etcdkit.storage.bolt.reader import BoltReader, Item

PART_SUFFIX: Final = ".part"
PENDING_SUFFIX: Final = ".pending"
# The revision of a cluster that was never written to. Older versions have 0 in the names of its archives.
FIRST_REVISION: Final = 1
# Clocks that are right, such as those of two machines, differ by less than this.
CLOCK_TOLERANCE_MS: Final = 10_000

_NAME: Final = re.compile(r"etcd-(\d{8}T\d{6}\.\d{3})Z-(?:(\d+)-)?(\d+)\.db")
_TIME: Final = "%Y%m%dT%H%M%S.%f"


class Archive(NamedTuple):
    """One archive, as its name describes it."""

    time_ms: int  # Unix time at which it was complete
    base: int | None  # The revision that it continues from; None for a full archive.
    revision: int  # The last revision in it.
    path: Path

    @property
    def is_full(self) -> bool:
        return self.base is None


def archive_name(time_ms: int, base: int | None, revision: int) -> str:
    """Return the file name of an archive."""
    stamp = datetime.fromtimestamp(time_ms / 1000, UTC).strftime(_TIME)[:-3]
    return f"etcd-{stamp}Z-{'' if base is None else f'{base}-'}{revision}.db"


def parse_name(path: Path) -> Archive | None:
    """Return the archive of a path, or None if the name is not that of an archive."""
    match = _NAME.fullmatch(path.name)
    if match is None:
        return None
    stamp, base, revision = match.groups()
    try:
        time = datetime.strptime(stamp, _TIME).replace(tzinfo=UTC)
    except ValueError:
        return None
    first = None if base is None else max(int(base), FIRST_REVISION)
    return Archive(round(time.timestamp() * 1000), first, max(int(revision), FIRST_REVISION), path)


def list_archives(folder: Path) -> list[Archive]:
    """Return the archives of a folder, the oldest first. Raise OSError."""
    found = (parse_name(folder / name) for name in os.listdir(folder))
    return sorted((archive for archive in found if archive is not None), key=lambda archive: archive.path.name)


def saved_seconds(archive: Archive, now: float) -> float:
    """Return when an archive was saved. Names never go back, so they stay ahead of a clock that was set back."""
    named = archive.time_ms / 1000
    if named > now + 1:
        with suppress(OSError):
            return min(named, archive.path.stat().st_mtime)
    return named


def pending_mark(archive: Path) -> Path:
    """Return the file that exists until the program of --after-save has succeeded for an archive."""
    return archive.with_name(archive.name + PENDING_SUFFIX)


def is_pending(archive: Archive) -> bool:
    return pending_mark(archive.path).exists()


def read_bucket(path: Path, name: bytes) -> Iterator[Item]:
    """Yield the records of one bucket of an archive. Raise StorageError."""
    with BoltReader(path) as reader:
        for items in reader.iterate(name):
            yield from items


def append_digest(path: Path) -> None:
    """Append the SHA-256 of a file to it, as in a snapshot of etcd, and sync it."""
    with open(path, "r+b") as file:
        digest = hashlib.file_digest(file, "sha256").digest()
        file.seek(0, os.SEEK_END)
        file.write(digest)
        file.flush()
        system.fsync(file.fileno())
