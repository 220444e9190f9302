"""Exports a stopped member for Go's etcd: a new data directory with the same member in it.

    member/snap/db      -> the same          as a bbolt file: keys, leases, users, alarms, members
    member/snap/*.snap  -> the same          the newest one that the log records: members, keys of the v2 API
    member/wal          -> the same          a write that a crash interrupted is cut off

The member keeps its ids, so it goes on in its cluster, and the two directories must not both be started. The log is
written last, and under its final name only when it is complete: without it, etcd does not take the directory for that
member.

Etcd stops at a cluster version above its own, also at one that it replays. So the export needs the highest version that
is in its files. After a downgrade, that is the cluster's version once the member has made its snapshot.
"""

import os
import shutil
from contextlib import closing
from pathlib import Path
from typing import NamedTuple

from etcdkit.base.behavior import Behavior
from etcdkit.base.disk.folders import keeping_owner, removing_on_failure
from etcdkit.base.disk.presence import exists, is_directory, list_matching
from etcdkit.base.host import system
from etcdkit.base.invariant import StorageError
from etcdkit.server.bootstrap.hard_state import complete_hard_state
from etcdkit.server.datadir.facts import Facts
from etcdkit.server.datadir.inspect import open_reader
from etcdkit.server.datadir.layout import DataDir
from etcdkit.server.datadir.logged_versions import find_versions
from etcdkit.server.datadir.offline import get_database, plan_start
from etcdkit.server.datadir.plan import Plan
from etcdkit.server.datadir.repairs import describe_guards
from etcdkit.state.members.membership import VERSION_PATH
from etcdkit.state.members.versions import behavior_of, parse_version
from etcdkit.state.request.proposal import CLUSTER_VERSION_SET
from etcdkit.state.v2store import V2Store
from etcdkit.storage import files
from etcdkit.storage.bolt.rewrite import rewrite_bolt
from etcdkit.storage.schema import buckets, records
from etcdkit.storage.snap import Snapshotter
from etcdkit.storage.wal import Wal, WalSnapshot
from etcdkit.storage.wal.names import list_segments, select_segments
from etcdkit.storage.wal.stored_entries import StoredEntries


class Exported(NamedTuple):
    """The versions of an export."""

    needed: Behavior  # the oldest etcd that starts on it
    of_cluster: Behavior
    has_uncommitted: bool  # by the log's commit index, which can lag behind the acknowledged writes


def export_data_dir(source: DataDir, target: Path) -> Exported:
    """Write the new directory. Raise StorageError or OSError; then nothing of it is left."""
    if exists(target) and (not is_directory(target) or any(target.iterdir())):
        raise StorageError(f"{target} exists already, and is not an empty directory")
    with source.lock():
        plan = plan_start(source)
        if get_database(plan.facts).is_bolt:
            raise StorageError(f"{source.db} is a bbolt file: upstream starts on this directory as it is")
        if plan.snapshot is not plan.facts.log.snapshot:
            raise StorageError(f"{source.snap} lacks a .snap file: start the member once, so that it makes a new one")
        _check_no_guard(plan.facts)
        with keeping_owner(target, target / "member"), removing_on_failure(target / "member"):
            return _export(plan, DataDir(target))


def _check_no_guard(facts: Facts) -> None:
    """Upstream does not read the record of a self-repair, so it would serve and vote at once."""
    if guards := describe_guards(facts):
        advice = "Run the member beside its peers until its self-repair has ended, or replace it"
        if facts.repair.record.is_unchecked and not facts.repair.is_accepted:
            advice += f". To accept the store without a witness, run: {facts.data_dir.record.accept_command}"
        raise StorageError(f"{'; '.join(guards)}, and upstream etcd does not check that. {advice}")


def _export(plan: Plan, target: DataDir) -> Exported:
    snapshot = plan.snapshot
    stored = plan.source.cluster_records[buckets.CLUSTER].get(records.CLUSTER_VERSION, b"").decode()
    files.make_directory(os.fspath(target.snap))
    with open_reader(plan.source) as reader:
        rewrite_bolt(reader, target.db, {})
    v2store = V2Store()
    if not snapshot.is_empty():
        v2store.recovery(snapshot.data)
        Snapshotter(os.fspath(target.snap)).save(snapshot)
    files.sync_directory(os.fspath(target.snap))
    log = plan.facts.log
    # Upstream's --force-new-cluster drops the entries after the commit index. A single member has committed them all.
    commit_index = log.last_index if log.find_member_ids() == {log.member_id} else log.hard_state.commit
    entries = _copy_log(plan.facts.data_dir.wal, target.wal, log.start, commit_index)
    logged = [version for kind, version in find_versions(entries) if kind == CLUSTER_VERSION_SET]
    versions = [behavior_of(version) for version in (v2store.find_value(VERSION_PATH) or "", stored, *logged)]
    needed = max(versions, key=lambda each: parse_version(each.version))
    return Exported(needed, versions[-1], commit_index < log.last_index)


def _copy_log(source: Path, target: Path, start: WalSnapshot, commit_index: int) -> StoredEntries:
    """Copy the segments after `start`, and repair the end of the copy as a member's start does. Return the entries."""
    temporary = target.with_name(target.name + ".copy")
    files.make_directory(os.fspath(temporary))
    for name in select_segments(os.fspath(source), list_segments(os.fspath(source)), start.index):
        shutil.copyfile(source / name.file_name(), temporary / name.file_name())
    wal, contents = Wal.open(os.fspath(temporary), start)
    with closing(wal):
        if not contents.hard_state.is_empty():
            complete_hard_state(wal, contents.hard_state, contents.entries, start.term)
            if (batch := wal.encode_commit(commit_index)) is not None:
                wal.persist(batch)
    for broken in list_matching(temporary, "*.broken"):
        broken.unlink()
    for path in temporary.iterdir():
        path.chmod(files.FILE_MODE)
        with path.open("rb") as file:
            system.fsync(file.fileno())
    files.sync_directory(os.fspath(temporary))
    temporary.rename(target)
    files.sync_directory(os.fspath(target.parent))
    return contents.entries
