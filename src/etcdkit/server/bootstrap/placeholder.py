"""Replaces the placeholder member, which a restore without --initial-cluster writes, by the members of the flags.

The result is what a restore with these flags would have written, so both kinds of directory form one cluster.

A member that starts alone keeps the placeholder's IDs, by which a second copy knows it, and takes only its peer URLs.
Its entry has no name then. So it still counts as the placeholder if this start fails before the election.

The log is replaced last, in one rename. Until then it has the placeholder, and a start repeats all steps.
"""

from __future__ import annotations

import os
import shutil
from contextlib import closing
from dataclasses import replace
from typing import Final

from etcdkit.base.disk.files import sync_directory
from etcdkit.pb.raft_pb2 import ConfChange
from etcdkit.server.bootstrap.from_snapshot import write_database, write_log, write_snap
from etcdkit.server.bootstrap.new_cluster import NewCluster, is_placeholder
from etcdkit.server.bootstrap.restored_id import with_restored_id
from etcdkit.server.datadir.act import check_unchanged
from etcdkit.server.datadir.facts import RESTORE_TERM, Facts
from etcdkit.server.datadir.offline import open_file
from etcdkit.state.members import Member
from etcdkit.state.members.membership import MEMBERS_PREFIX
from etcdkit.state.v2store import V2Store
from etcdkit.state.v2store.event import EventHistory
from etcdkit.storage.bolt.rewrite import TEMPORARY_SUFFIX
from etcdkit.storage.files import storage_errors
from etcdkit.storage.snap.snapshotter import snap_file_name
from etcdkit.storage.wal import WalSnapshot
from etcdkit.storage.wal.directory import FIRST_SEGMENT
from etcdkit.storage.wal.reader import read_contents

# In the log's directory, which may be a volume of its own.
_NEW_LOG_NAME: Final = "restored.tmp"


def has_placeholder(facts: Facts) -> bool:
    """Return whether the files are those of a restore without --initial-cluster, before their first election."""
    log, database = facts.log, facts.database
    if not (log.is_just_restored and log.last_index == 1 and database.is_intact and database.term <= RESTORE_TERM):
        return False
    member = _read_member(facts)
    return is_placeholder(member) or not member.name


def _read_member(facts: Facts) -> Member:
    [entry] = read_contents(os.fspath(facts.data_dir.wal), WalSnapshot()).entries
    return Member.from_json(ConfChange.FromString(entry.data).context)


def maybe_set_peer_urls(facts: Facts, peer_urls: tuple[str, ...]) -> bool:
    """Give the placeholder the URLs at which later members reach it. Raise StorageError."""
    member = _read_member(facts)
    if member.peer_urls == peer_urls:
        return False
    moved = replace(member, name="", peer_urls=peer_urls)
    replace_placeholder(facts, NewCluster(member_id=member.id, cluster_id=facts.log.cluster_id, members=(moved,)))
    return True


def plan_replacement(facts: Facts, planned: NewCluster) -> NewCluster:
    """Return the cluster of the flags, with the ID that the restored content gives it. Raise StorageError."""
    with closing(open_file(facts.database.path)) as source:
        return with_restored_id(planned, source, _read_v2(facts))


def replace_placeholder(facts: Facts, new_cluster: NewCluster) -> None:
    """Raise StorageError."""
    data_dir, segment = facts.data_dir, FIRST_SEGMENT.file_name()
    db, new_log = data_dir.db.resolve(), data_dir.wal / _NEW_LOG_NAME
    new_db = db.with_name(db.name + TEMPORARY_SUFFIX)
    with storage_errors(f"cannot write the members of --initial-cluster to {data_dir.path}"), data_dir.lock():
        check_unchanged(facts, with_log=True)
        new_db.unlink(missing_ok=True)
        shutil.rmtree(new_log, ignore_errors=True)
        with closing(open_file(db)) as source:
            write_database(source, new_db, new_cluster)
        write_log(new_log, new_cluster, write_snap(data_dir.snap, new_cluster, _read_v2(facts)))
        new_db.replace(db)
        sync_directory(db.parent)
        (new_log / segment).replace(data_dir.wal / segment)
        sync_directory(data_dir.wal)
        new_log.rmdir()
        if len(new_cluster.members) > 1:  # otherwise the new file has taken its name
            (data_dir.snap / snap_file_name(term=RESTORE_TERM, index=1)).unlink(missing_ok=True)


def _read_v2(facts: Facts) -> V2Store:
    """Return the v2 store as it was before the placeholder. Deleting that would count in the index, as a write."""
    store = V2Store()
    if facts.log.snapshot.is_empty():
        return store
    store.recovery(facts.log.snapshot.data)
    for node in store.root.walk():
        if node.path == MEMBERS_PREFIX:
            node.detach()
    store.current_index -= 1
    events, store.history = store.history.events()[:-1], EventHistory()
    for event in events:
        store.history.add(event)
    return store
