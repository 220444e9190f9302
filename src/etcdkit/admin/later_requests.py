"""Compares a member's `member/snap/db` with its log. After a crash, only the log has the last second of writes."""

import os
from pathlib import Path

from etcdkit.server.datadir.facts import Facts
from etcdkit.server.datadir.inspect import read_store
from etcdkit.server.datadir.layout import DataDir
from etcdkit.server.datadir.mismatch import find_mismatch
from etcdkit.server.upgrade.recognise import find_ambiguity, inspect
from etcdkit.storage.rescue_command import rescue_command


def find_member(path: str, wal_dir: str = "") -> DataDir | None:
    """Return the data directory whose database `path` is."""
    file = Path(path)
    # Links are followed one by one: `db` and `snap` may themselves be links to another volume.
    while file.is_file():
        for name in (Path(os.path.abspath(file)), file.parent.resolve() / file.name):
            if name.parts[-3:] == ("member", "snap", "db") and os.path.realpath(name) == os.path.realpath(file):
                return DataDir.from_flags(str(name.parents[2]), wal_dir)
        if not file.is_symlink():
            break
        file = file.parent / file.readlink()
    return None


def describe_foreign_log(data_dir: DataDir) -> str | None:
    """Return why the log does not continue the database, if the files show that."""
    mismatch = find_mismatch(_read_facts(data_dir))
    return mismatch.cause if mismatch else None


def describe_later_requests(path: str, wal_dir: str = "") -> str | None:
    """Return a warning if `path` is the database of a member, and the log proves that it is out of date."""
    data_dir = find_member(path, wal_dir)
    if data_dir is None or not (count := _count_later_requests(data_dir)):
        return None
    requests = "request" if count == 1 else f"{count} requests"
    command = rescue_command(data_dir.path, data_dir.separate_wal)
    return f"{path} lacks the last {requests} of the log in {data_dir.wal}. To lose no write, run: {command}"


def _read_facts(data_dir: DataDir) -> Facts:
    facts = inspect(data_dir, open_stores=False)  # otherwise a corrupt log would be searched for a repair
    read_store(facts.database)
    facts.ambiguity = find_ambiguity(facts)
    return facts


def _count_later_requests(data_dir: DataDir) -> int:
    """Return 0 also if the files do not tell."""
    from etcdkit.server.repair.log_replay import changes_database  # a snapshot file does not need the state machine

    facts = _read_facts(data_dir)
    database, log = facts.database, facts.log
    if not (log.is_intact and database.is_intact) or database.path != data_dir.db or find_mismatch(facts):
        return 0
    if database.index < log.start.index:
        return 0
    # Also those that are not known to be committed: the commit index reaches the log later than the entry.
    return sum(map(changes_database, log.entries[database.index - log.start.index :]))
