"""Compares a member's `member/snap/db` with its log. After a crash, only the log has the last second of writes."""

from __future__ import annotations

import os
from pathlib import Path
from typing import NamedTuple

from etcdkit.base.invariant import StorageError
from etcdkit.server.datadir.inspect import inspect, read_store
from etcdkit.server.datadir.layout import DataDir
from etcdkit.server.datadir.mismatch import find_mismatch
from etcdkit.server.repair.log_replay import changes_database
from etcdkit.storage.rescue_command import rescue_command


class LaterRequests(NamedTuple):
    """A warning that a file lacks requests, or may lack some."""

    warning: str
    is_certain: bool


class _ForeignLog(Exception):
    """The log does not continue the database."""


def find_later_requests(path: str, wal_dir: str = "") -> LaterRequests | None:
    """Return None if `path` is not the database in a data directory, or if the log has no request that it lacks."""
    folder = _find_data_dir(Path(path))
    if folder is None:
        return None
    data_dir = DataDir.from_flags(str(folder), wal_dir)
    command = rescue_command(folder, data_dir.separate_wal)
    try:
        count = _count_later_requests(data_dir)
    except _ForeignLog as error:  # a restore of the directory would be refused
        return LaterRequests(f"cannot tell whether {path} lacks the last writes: {error}", is_certain=False)
    except StorageError as error:
        advice = (
            f"To keep all that the log has, restore the directory (with any --wal-dir as --from-wal-dir): {command}"
        )
        return LaterRequests(f"cannot tell whether {path} lacks the last writes: {error}. {advice}", is_certain=False)
    if not count:
        return None
    requests = "request" if count == 1 else f"{count} requests"
    advice = f"To lose no write, restore the directory: {command}"
    return LaterRequests(f"{path} lacks the last {requests} of the log in {data_dir.wal}. {advice}", is_certain=True)


def _find_data_dir(file: Path) -> Path | None:
    """Follow links one by one: `db` and `snap` may themselves be links to another volume."""
    while file.is_file():
        for name in (Path(os.path.abspath(file)), file.parent.resolve() / file.name):
            if name.parts[-3:] == ("member", "snap", "db") and os.path.realpath(name) == os.path.realpath(file):
                return name.parents[2]
        if not file.is_symlink():
            break
        file = file.parent / file.readlink()
    return None


def _count_later_requests(data_dir: DataDir) -> int:
    """Raise StorageError or _ForeignLog if the files do not tell."""
    facts = inspect(data_dir, open_stores=False)  # otherwise a corrupt log would be searched for a repair
    database, log = facts.database, facts.log
    if not log.is_intact:
        raise StorageError(log.error or f"{data_dir.wal} has no log")
    read_store(database)
    if not database.is_intact or database.path != data_dir.db:
        raise StorageError(database.error or "the member does not use this file")
    if mismatch := find_mismatch(facts):
        raise _ForeignLog(mismatch.cause)
    if database.index < log.start.index:
        raise StorageError("it is older than the member's last Raft snapshot")
    if database.index > log.last_index:
        raise StorageError(f"the log in {data_dir.wal} is older than the file")
    # Also those that are not known to be committed: the commit index reaches the log later than the entry.
    return sum(map(changes_database, log.entries[database.index - log.start.index :]))
