"""Migrates the database of a stopped member to the form that another version of etcd expects.

From 3.6 on there is one more key, `storageVersion` in the bucket `meta`. A migration writes or removes it;
a downgrade also needs a log without requests of the later version. A member does the same when its cluster changes the
version: this is for members that did not live to do it.

Upstream: server/storage/schema and etcdutl/etcdutl/migrate_command.go of 3.7.
"""

import os
from collections.abc import Callable
from typing import Final, NamedTuple

from etcdkit.base.behavior import BEHAVIORS
from etcdkit.pb import raft_internal_pb2
from etcdkit.pb.raft_values import ENTRY_NORMAL, Entry
from etcdkit.server.datadir.facts import DatabaseFacts
from etcdkit.server.datadir.layout import DataDir
from etcdkit.server.datadir.offline import get_database_to_rewrite
from etcdkit.state.request.proposal import decode_entry_data
from etcdkit.storage.backend.backend import Backend
from etcdkit.storage.backend.store_version import StoreFolder
from etcdkit.storage.bolt.reader import BoltReader
from etcdkit.storage.bolt.rewrite import replace_buckets
from etcdkit.storage.schema import buckets, meta
from etcdkit.storage.wal import WalSnapshot, read_contents, valid_snapshot_entries


class Version(NamedTuple):
    """Major and minor version."""

    major: int
    minor: int

    def __str__(self) -> str:
        return f"{self.major}.{self.minor}"

    @property
    def stored(self) -> str:
        """The form in the database and in log lines."""
        return f"{self.major}.{self.minor}.0"


OLDEST: Final = Version(3, 5)
NEWEST: Final = Version(*map(int, list(BEHAVIORS)[-1].split(".")))
# The requests that came with 3.5 and later. The last one names its version itself.
_FIRST_OF_3_5: Final = 1300
_AUTH_STATUS: Final = 1013
_VERSION_TEST: Final = raft_internal_pb2.InternalRaftRequest.DOWNGRADE_VERSION_TEST_FIELD_NUMBER


class MigrationRefused(Exception):
    """The database cannot have that version; `str()` is etcd's text. `--force` ignores it."""


def detect_version(meta_items: dict[bytes, bytes]) -> Version:
    """Return the version of a database. Raise MigrationRefused for one older than 3.5."""
    stored = meta_items.get(meta.STORAGE_VERSION)
    if stored:
        major, minor = stored.split(b".")[:2]
        return Version(int(major), int(minor))
    if not meta.decode_u64(meta_items.get(meta.TERM)):
        raise MigrationRefused("missing term information")
    return OLDEST


def check_migration(data_dir: DataDir, current: Version, target: Version) -> None:
    """Raise MigrationRefused if the database cannot become that of `target`."""
    plan = "cannot create migration plan: "
    if current.major != target.major:
        raise MigrationRefused(plan + "changing major storage version is not supported")
    highest = max(current, target)
    if highest > NEWEST:
        missing = Version(highest.major, NEWEST.minor + 1) if target > current else current
        raise MigrationRefused(f'{plan}version "{missing.stored}" is not supported')
    if target < current:
        needed = find_log_version(data_dir)
        if needed > target:
            raise MigrationRefused(
                "cannot downgrade storage, WAL contains newer entries, as the target version "
                f"({target.stored}) is lower than the version ({needed.stored}) detected from WAL logs"
            )


def find_log_version(data_dir: DataDir) -> Version:
    """Return the oldest version that understands all entries after the last snapshot."""
    wal = os.fspath(data_dir.wal)
    snapshots = valid_snapshot_entries(wal)
    entries = read_contents(wal, snapshots[-1] if snapshots else WalSnapshot()).entries
    return max(map(_version_of, entries), default=Version(3, 0))


def _version_of(entry: Entry) -> Version:
    if entry.type != ENTRY_NORMAL or not entry.data:
        return Version(3, 0)
    proposal = decode_entry_data(entry.data)
    if proposal.kind == _VERSION_TEST:
        major, minor = proposal.request.ver.split(".")[:2]
        return Version(int(major), int(minor))
    return Version(3, 5) if proposal.kind >= _FIRST_OF_3_5 or proposal.kind == _AUTH_STATUS else Version(3, 0)


def write_version(database: DatabaseFacts, target: Version) -> None:
    """Make the database that of `target`, atomically. Raise StorageError."""
    value = target.stored.encode() if target > OLDEST else None
    (_change_file if database.is_bolt else _change_store)(database, value)


def _change_store(database: DatabaseFacts, value: bytes | None) -> None:
    backend = Backend.open(StoreFolder(database.path))
    try:
        if value is None:
            backend.delete(buckets.META, meta.STORAGE_VERSION)
        else:
            backend.put(buckets.META, meta.STORAGE_VERSION, value)
        backend.end_batch()
    finally:
        backend.close()


def _change_file(database: DatabaseFacts, value: bytes | None) -> None:
    items = dict(database.cluster_records[buckets.META])
    items.pop(meta.STORAGE_VERSION, None)
    if value is not None:
        items[meta.STORAGE_VERSION] = value
    with BoltReader(database.path) as reader:
        replace_buckets(reader, database.path, {buckets.NAMES[buckets.META]: sorted(items.items())})


def migrate(
    data_dir: DataDir, target: Version, *, is_forced: bool, log: Callable[[str, str, dict[str, object]], None]
) -> None:
    """Migrate the database; `log` gets level, text and fields. Raise MigrationRefused or StorageError."""
    with data_dir.lock():
        database = get_database_to_rewrite(data_dir)
        current = detect_version(database.cluster_records[buckets.META])
        if current == target:
            log("info", "storage version up-to-date", {"storage-version": str(current)})
            return
        try:
            check_migration(data_dir, current, target)
        except MigrationRefused as error:
            if not is_forced:
                raise
            log("info", "normal migrate failed, trying with force", {"error": str(error)})
        else:
            is_forced = False
    write_version(database, target)
    if not is_forced:
        step = 1 if target > current else -1
        for minor in range(current.minor + step, target.minor + step, step):
            log("info", "updated storage version", {"new-storage-version": Version(target.major, minor).stored})
    elif target == OLDEST:
        log("warn", "forcefully cleared storage version", {})
    else:
        log("warn", "forcefully set storage version", {"storage-version": str(target)})
