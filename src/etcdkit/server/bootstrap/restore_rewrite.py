"""Rewrites the files of a restore before their first election: the members, the cluster ID and the revision.

The result is what a restore with these values would have written. So a directory that had the placeholder member, which
a restore without --initial-cluster writes, forms one cluster with those that had the members from the beginning.

The log is replaced last, in one rename. Until then a start repeats all steps, and each has the same result again.
"""

import os
import shutil
from contextlib import ExitStack, closing
from typing import Final

from etcdkit.base.disk.files import sync_directory
from etcdkit.pb.raft_pb2 import ConfChange
from etcdkit.server.bootstrap.from_snapshot import write_database, write_log, write_snap
from etcdkit.server.bootstrap.new_cluster import NewCluster
from etcdkit.server.bootstrap.restore_record import RestoreRecord
from etcdkit.server.bootstrap.restored_id import with_restored_id
from etcdkit.server.bootstrap.revision_bump import MovedSource
from etcdkit.server.datadir.act import check_unchanged
from etcdkit.server.datadir.facts import RESTORE_TERM, Facts
from etcdkit.server.datadir.offline import open_file
from etcdkit.state.members import Member
from etcdkit.state.members.membership import MEMBERS_PREFIX
from etcdkit.state.v2store import V2Store
from etcdkit.state.v2store.event import EventHistory
from etcdkit.storage.bolt.rewrite import TEMPORARY_SUFFIX, Source
from etcdkit.storage.files import storage_errors
from etcdkit.storage.snap.snapshotter import snap_file_name
from etcdkit.storage.wal import WalSnapshot
from etcdkit.storage.wal.directory import FIRST_SEGMENT
from etcdkit.storage.wal.reader import read_contents

# In the log's directory, which may be a volume of its own.
_NEW_LOG_NAME: Final = "restored.tmp"


def read_restored_members(facts: Facts) -> tuple[Member, ...]:
    """Return the members that a restore has written to the log; none once the log has more, or if it is another."""
    log, database = facts.log, facts.database
    is_unused = log.last_index == log.restore_index and database.is_intact and database.term <= RESTORE_TERM
    if not (log.is_just_restored and is_unused):
        return ()
    entries = read_contents(os.fspath(facts.data_dir.wal), WalSnapshot()).entries
    return tuple(Member.from_json(ConfChange.FromString(entry.data).context) for entry in entries)


def plan_replacement(facts: Facts, planned: NewCluster, record: RestoreRecord | None = None) -> NewCluster:
    """Return the cluster of the flags, with the ID that the content had after the restore. Raise StorageError."""
    with closing(open_file(facts.database.path)) as source:
        if record is None:
            return with_restored_id(planned, source, _read_v2(facts))
        at_restore = _move_mark(facts, source, record, record.revision)
        return with_restored_id(planned, at_restore, _move_index(_read_v2(facts), record, record.revision))


def rewrite_restore(facts: Facts, new_cluster: NewCluster, record: RestoreRecord | None) -> None:
    """Write `new_cluster`, and the revision of the record's outcome. A missing log stays so. Raise StorageError."""
    data_dir, database = facts.data_dir, facts.database
    revision = record.outcome.revision if record and record.outcome else database.revision
    db = data_dir.db.resolve() if data_dir.db.is_symlink() else data_dir.db
    new_db = db.with_name(db.name + TEMPORARY_SUFFIX)
    has_members = database.member_ids == {member.id for member in new_cluster.members}
    with storage_errors(f"cannot complete the restore in {data_dir.path}"), ExitStack() as locks:
        locks.enter_context(data_dir.lock())
        check_unchanged(facts, with_log=True)
        if revision != database.revision or not has_members or read_restored_members(facts) != new_cluster.members:
            new_db.unlink(missing_ok=True)
            with closing(open_file(db)) as source:
                write_database(_move_mark(facts, source, record, revision) if record else source, new_db, new_cluster)
            new_db.replace(db)
            sync_directory(db.parent)
            # The first lock keeps the replaced file open, and a small volume needs its room for the new log.
            with locks.pop_all():
                locks.enter_context(data_dir.lock())
        if facts.log.is_intact:
            v2store = _read_v2(facts)
            _replace_log(facts, new_cluster, _move_index(v2store, record, revision) if record else v2store)


def _replace_log(facts: Facts, new_cluster: NewCluster, v2store: V2Store) -> None:
    data_dir, segment = facts.data_dir, FIRST_SEGMENT.file_name()
    new_log = data_dir.wal / _NEW_LOG_NAME
    shutil.rmtree(new_log, ignore_errors=True)
    write_log(new_log, new_cluster, write_snap(data_dir.snap, new_cluster, v2store))
    (new_log / segment).replace(data_dir.wal / segment)
    sync_directory(data_dir.wal)
    new_log.rmdir()
    if len(new_cluster.members) != facts.log.restore_index:  # otherwise the new file has taken its name
        (data_dir.snap / snap_file_name(term=RESTORE_TERM, index=facts.log.restore_index)).unlink(missing_ok=True)


def _move_mark(facts: Facts, source: Source, record: RestoreRecord, revision: int) -> Source:
    if revision == facts.database.revision:
        return source
    raised_at = record.outcome.time if record.outcome and revision > record.revision else record.former_time
    return MovedSource(source, bumped=record.revision, revision=revision, raised_at=raised_at)


def _move_index(store: V2Store, record: RestoreRecord, revision: int) -> V2Store:
    """Let the index of the v2 store rise with the revision: its clients use it for fencing, too."""
    if count := record.v2_index + revision - record.revision - store.current_index:
        store.skip_indexes(count)
    return store


def _read_v2(facts: Facts) -> V2Store:
    """Return the v2 store as it was before it got the members. Deleting them would count in the index, as writes."""
    store, count = V2Store(), facts.log.restore_index
    if facts.log.snapshot.is_empty():
        return store
    store.recovery(facts.log.snapshot.data)
    for node in store.root.walk():
        if node.path == MEMBERS_PREFIX:
            node.detach()
    store.current_index -= count
    events, store.history = store.history.events()[:-count], EventHistory()
    for event in events:
        store.history.add(event)
    return store
