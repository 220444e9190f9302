"""Restores a snapshot: creates the data directory of a member of a new cluster.

    snapshot      -> member/snap/db     its keys, leases, users; the new members; a new applied index and term
    members       -> member/snap/*.snap the v2 store with the members, and the v2 keys of the snapshot
                  -> member/wal         the ids, one ConfChangeAddNode per member, all committed in term 1
    the bump      -> member/snap/restore.json, for the first start (`restore_record`)

Each member of the new cluster restores the same snapshot with the same member list, under its own name. Only
then do they get the same cluster ID (`restored_id`). Both this program and etcd can start from such a directory: this
program imports the bbolt file.

The database keeps its cluster version, which `--behave-as=auto` follows.

Instead of a snapshot, the source may be the data directory of a stopped member. Then all
keys that can still be read are restored (`server.repair.rescue`), also those of the v2 API.

The log is written last: without it the directory is not a member's, so an interrupted restore is not mistaken for a
complete one. If a restore fails, it removes the files that it created.

Upstream: etcdutl/snapshot/v3_snapshot.go. Versions after 3.5.1 write the new confState to the database, too, and so do
we; 3.5.1 leaves that of the old cluster.
"""

import os
import time
from collections.abc import Iterator
from contextlib import ExitStack, closing, contextmanager
from dataclasses import dataclass
from pathlib import Path
from typing import TYPE_CHECKING, Final

from etcdkit.base.disk.file_digest import has_digest, read_digests
from etcdkit.base.disk.folders import keeping_owner, removing_on_failure
from etcdkit.base.disk.presence import exists, is_directory
from etcdkit.base.ids import format_id
from etcdkit.base.invariant import StorageError
from etcdkit.pb import etcdserver_pb2
from etcdkit.pb.raft_values import ConfState, HardState, Snapshot
from etcdkit.server.bootstrap.former_members import note_former_members
from etcdkit.server.bootstrap.new_cluster import NewCluster, is_placeholder
from etcdkit.server.bootstrap.restore_record import RestoreRecord
from etcdkit.server.bootstrap.restored_id import DigestedSource
from etcdkit.server.bootstrap.revision_bump import (
    BUMP_DEFAULT,
    RaisedSource,
    find_former_time,
    find_newest_revision,
    raise_revision,
    read_clock,
    read_meta,
)
from etcdkit.server.datadir.layout import DataDir
from etcdkit.server.datadir.offline import open_file
from etcdkit.state.members.membership import MEMBERS_PREFIX
from etcdkit.state.v2store import V2Store
from etcdkit.state.v2store.store import CLUSTER_NAMESPACE
from etcdkit.storage import files
from etcdkit.storage.bolt.reader import Item
from etcdkit.storage.bolt.rewrite import Source, rewrite_bolt
from etcdkit.storage.bolt.v2_trailer import read_trailer
from etcdkit.storage.schema import buckets, meta, records
from etcdkit.storage.snap import Snapshotter
from etcdkit.storage.wal import Wal, WalSnapshot
from etcdkit.storage.wal.directory import is_empty_mount

if TYPE_CHECKING:
    from etcdkit.server.repair.rescue import Rescued

FIRST_TERM: Final = 1


class ArchiveRefused(Exception):
    """The snapshot has no hash, or a wrong one; `str()` is etcd's text."""


@dataclass(frozen=True, slots=True, kw_only=True)
class RestorePlan:
    """What a restore has read, and would write."""

    target: DataDir
    database: Source  # with the bump
    v2store: V2Store  # with the bump, and without members
    latest_revision: int  # before the bump
    is_bumped: bool
    record: RestoreRecord
    rescued: Rescued | None  # what was left of a data directory
    source_files: ExitStack  # keeps `database` open


@contextmanager
def plan_restore(
    snapshot: Path,
    target: DataDir,
    *,
    check_hash: bool,
    bump_revision: int | None = 0,
    source_wal_dir: Path | None = None,
    apply_uncertain: bool = False,
) -> Iterator[RestorePlan]:
    """Read the source, and create the target's empty folders. Raise ArchiveRefused, StorageError or OSError.

    The block checks the plan, and calls `write_restore`. If it fails, all that was created is removed.

    The target's `member` and `wal` must not exist, except as empty mount points. `snapshot` is a file, whose hash is
    checked if `check_hash`, or the data directory of a stopped member, whose log may be in `source_wal_dir`.
    `bump_revision` raises the newest revision by that much, and marks it as compacted; with None, the first start may
    raise the default further.
    """
    if not is_directory(snapshot):
        check_digest(snapshot, check_hash=check_hash)
    for path in (target.member, target.wal):
        if exists(path) and not is_empty_mount(path):
            raise StorageError(f"{path} exists already")
    with (
        keeping_owner(target.path, target.member, target.wal),
        removing_on_failure(target.snap),
        removing_on_failure(target.wal),
        ExitStack() as source_files,
    ):
        if is_directory(snapshot):
            from etcdkit.server.repair.rescue import rescue  # a snapshot file does not need the state machine

            damaged, scratch = DataDir(snapshot, source_wal_dir), target.member / "rescue.tmp"
            rescued = source_files.enter_context(rescue(damaged, scratch, apply_uncertain=apply_uncertain))
            database, v2store = rescued.database, rescued.v2store
        else:
            rescued, database, v2store = None, source_files.enter_context(closing(open_file(snapshot))), V2Store()
            if v2_json := read_trailer(snapshot):
                v2store.recovery(v2_json)
        latest = find_newest_revision(database)
        record = _bump(database, v2store, latest=latest, chosen=bump_revision)
        yield RestorePlan(
            target=target,
            database=database if bump_revision == 0 else RaisedSource(database, record.revision),
            v2store=v2store,
            latest_revision=latest,
            is_bumped=bump_revision != 0,
            record=record,
            rescued=rescued,
            source_files=source_files,
        )


def write_restore(plan: RestorePlan, planned: NewCluster) -> NewCluster:
    """Write the member's files, and return the cluster with its final ID. Raise StorageError or OSError."""
    target = plan.target
    digested = DigestedSource(planned, plan.database, plan.v2store)
    write_database(digested, target.db, planned, plan.rescued.version if plan.rescued else "")
    new_cluster = digested.finish()
    if all(map(is_placeholder, new_cluster.members)):
        note_former_members(plan.database, target)
    plan.source_files.close()  # on a small volume, the log needs the room of a rescue's copy
    point = write_snap(target.snap, new_cluster, plan.v2store)
    plan.record.save(target)
    write_log(target.wal, new_cluster, point)
    return new_cluster


def _bump(database: Source, v2store: V2Store, *, latest: int, chosen: int | None) -> RestoreRecord:
    """Return the record of the bump. Bump `v2store`, and remove its members."""
    bump = BUMP_DEFAULT if chosen is None else chosen
    if bump:
        v2store.skip_indexes(bump)
    for key in v2store.list_children(CLUSTER_NAMESPACE):
        v2store.delete(key, recursive=True)
    return RestoreRecord(
        revision=max(1, raise_revision(latest, bump)),  # that of an empty store is 1
        v2_index=v2store.current_index,
        may_raise=chosen is None,
        time=read_clock(time.time_ns()),
        former_time=find_former_time(database),
    )


def check_digest(snapshot: Path, *, check_hash: bool) -> None:
    """Raise ArchiveRefused unless the SHA-256 at the file's end is that of the data before it."""
    has_hash = has_digest(snapshot)
    if not check_hash:
        return
    if not has_hash:
        raise ArchiveRefused("snapshot missing hash but --skip-hash-check=false")
    expected, found = read_digests(snapshot)
    if found != expected:
        raise ArchiveRefused(f"expected sha256 {_as_list(expected)}, got {_as_list(found)}")


def _as_list(digest: bytes) -> str:
    return "[" + " ".join(map(str, digest)) + "]"


def write_database(source: Source, target: Path, new_cluster: NewCluster, version: str = "") -> None:
    """`version` replaces the cluster version of the source, unless it is ""."""
    names = buckets.NAMES
    known = read_meta(source)
    known[meta.CONSISTENT_INDEX] = meta.encode_u64(len(new_cluster.members))
    known[meta.TERM] = meta.encode_u64(FIRST_TERM)
    known[meta.CONF_STATE] = meta.encode_conf_state(_conf_state(new_cluster))
    replaced: dict[bytes, list[Item]] = {}
    if version:
        replaced[names[buckets.CLUSTER]] = [(records.CLUSTER_VERSION, version.encode())]
        known.pop(meta.STORAGE_VERSION, None)  # the first start writes the right one
    members: list[Item] = [
        (records.encode_member_id(member.id), member.to_json().encode()) for member in new_cluster.members
    ]
    replaced |= {
        names[buckets.META]: sorted(known.items()),
        names[buckets.MEMBERS]: sorted(members),
        names[buckets.MEMBERS_REMOVED]: [],
    }
    rewrite_bolt(source, target, replaced)
    files.sync_directory(os.fspath(target.parent))


def write_snap(snap_dir: Path, new_cluster: NewCluster, v2store: V2Store) -> Snapshot:
    """Add the members to `v2store`, which has none, and save it."""
    for member in new_cluster.members:
        v2store.create(f"{MEMBERS_PREFIX}/{format_id(member.id)}/raftAttributes", member.raft_attributes_json())
    point = Snapshot(v2store.dump(), len(new_cluster.members), FIRST_TERM, _conf_state(new_cluster))
    Snapshotter(os.fspath(snap_dir)).save(point)
    return point


def write_log(wal_dir: Path, new_cluster: NewCluster, point: Snapshot) -> None:
    metadata = etcdserver_pb2.Metadata(NodeID=new_cluster.member_id, ClusterID=new_cluster.cluster_id)
    entries = new_cluster.entries()
    hard_state = HardState(FIRST_TERM, new_cluster.members[0].id, len(entries))
    wal = Wal.create(os.fspath(wal_dir), metadata.SerializeToString())
    try:
        wal.persist(wal.encode(entries, hard_state))
        wal.persist(wal.encode_snapshot(WalSnapshot(point.index, point.term, point.conf_state)))
    except BaseException:
        wal.discard()
        raise
    wal.close()


def _conf_state(new_cluster: NewCluster) -> ConfState:
    return ConfState([member.id for member in new_cluster.members])
