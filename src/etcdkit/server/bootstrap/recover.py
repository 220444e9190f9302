"""Bootstrap: recovers a member's state from its data directory, or creates the data of a new member.

    new cluster   WAL with one ConfChangeAddNode for each member, term 1 (see `new_cluster`)
    join          WAL with the ids from the existing cluster, and an empty log: the leader fills it (see `join_cluster`)
    restart       newest .snap that the WAL mentions -> v2 store, membership; then the WAL's entries after the snapshot
                  from 3.6 on, the store can replace a missing .snap (see `snapshot_from_store`),
                  or one whose members are out of date (see `voters`)
    import        a bbolt `db` of a Go member, and no store of ours: imported first, then like a restart
    forced        a restart, after which the member is the only one of its cluster (see `force_new_cluster`)

A new member writes the files that a restart would find, and then starts like a restart. If the first start of a new
cluster was interrupted between the creation of the log and the write of its first term, it is repeated: no response was
sent before. Replayed entries are applied again to the v2 store and the membership; the backend skips those up to its
consistent index.

This module sends no requests. `Identity` has all that other members were asked before.

Upstream: server/etcdserver/bootstrap.go, raft.go (startNode, restartNode).
"""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass, field, replace
from pathlib import Path
from typing import Final

from etcdkit.base.invariant import LogRefused, StorageError
from etcdkit.pb import etcdserver_pb2, raft_pb2
from etcdkit.pb.raft_values import ENTRY_CONF_CHANGE, Entry, HardState, Snapshot
from etcdkit.raft.storage import MemoryStorage
from etcdkit.server.bootstrap.force_new_cluster import force_new_cluster
from etcdkit.server.bootstrap.join_cluster import ExistingCluster
from etcdkit.server.bootstrap.new_cluster import NewCluster, plan_new_cluster
from etcdkit.server.bootstrap.snapshot_from_store import find_snapshot_in_store
from etcdkit.server.repair.data_dir import DataDir
from etcdkit.state.members import Member as ClusterMember
from etcdkit.state.v2store import V2Store
from etcdkit.storage.backend.bucket_store import ServerBackend
from etcdkit.storage.schema import buckets, meta
from etcdkit.storage.snap import Snapshotter
from etcdkit.storage.wal import Wal, WalContents, WalSnapshot, valid_snapshot_entries
from etcdkit.storage.wal.names import list_segments

AUTH_REVISION_KEY: Final = b"authRevision"


@dataclass(frozen=True, slots=True, kw_only=True)
class Identity:
    """Name, URLs and cluster of a new member. A restarted one reads its ids from the WAL."""

    name: str
    initial_advertise_peer_urls: tuple[str, ...]
    initial_cluster_token: str
    # Peer URLs by name of the new cluster's members; empty: only this member. Invariant: contains `name`.
    initial_cluster: Mapping[str, tuple[str, ...]] = field(default_factory=dict)
    existing_cluster: ExistingCluster | None = (
        None  # Ids from the existing cluster; None for a new cluster, and on a restart.
    )
    is_new_cluster: bool = True  # False: this member joined an existing cluster; an empty log waits for its leader.
    joined_version: str = ""  # On a restart: the version with which it joined, if that is known.
    cluster_id: int = 0  # Of a new cluster, if its founders have chosen one; 0: it follows from the flags.

    def new_cluster(self) -> NewCluster:
        """Return the new cluster that these settings describe."""
        members = self.initial_cluster or {self.name: self.initial_advertise_peer_urls}
        planned = plan_new_cluster(members, self.name, self.initial_cluster_token)
        return replace(planned, cluster_id=self.cluster_id or planned.cluster_id)


@dataclass(frozen=True, slots=True, kw_only=True)
class Folders:
    """A member's directories: `<data-dir>/member/{wal,snap,store}`; the WAL may be elsewhere."""

    member: Path
    wal: Path

    @property
    def snap(self) -> Path:
        return self.member / "snap"

    def make(self) -> None:
        """Create missing directories with mode 0700."""
        for folder in (self.member.parent, self.member, self.snap):
            folder.mkdir(mode=0o700, parents=True, exist_ok=True)


@dataclass(slots=True, kw_only=True, eq=False, repr=False)
class Recovered:
    """The recovered state from which a member starts."""

    member_id: int
    cluster_id: int
    wal: Wal
    snapshotter: Snapshotter
    snapshot: Snapshot  # empty if there is none
    hard_state: HardState
    entries: list[Entry]  # the log after the snapshot
    v2store: V2Store
    is_new: bool
    members: tuple[ClusterMember, ...] = ()  # for a new member only; a restarted one has them in its v2 store
    # Members of the joined cluster: they send messages to this member before its log contains them.
    remotes: tuple[ClusterMember, ...] = ()
    joined_version: str = ""  # the version with which this member has just joined
    is_snapshot_unsaved: bool = False  # a snapshot is due at once, as when `snapshot` was made from the store
    is_forced: bool = False
    discarded_count: int = 0  # entries that a forced restart dropped

    def make_raft_storage(self) -> MemoryStorage:
        """Return the log in memory, with which raft starts."""
        storage = MemoryStorage()
        if not self.snapshot.is_empty():
            storage.apply_snapshot(self.snapshot)
        storage.set_hard_state(self.hard_state)
        if self.entries:
            storage.append(self.entries)
        return storage

    @property
    def is_just_restored(self) -> bool:
        """Whether the files are those of a restore, and the new cluster has had no election yet."""
        return not self.snapshot.is_empty() and self.hard_state.term == 1

    @property
    def is_alone(self) -> bool:
        """Whether this member is the only voter after its whole log is applied."""
        voters = set(self.snapshot.conf_state.voters)
        for entry in self.entries:
            if entry.type != ENTRY_CONF_CHANGE:
                continue
            change = raft_pb2.ConfChange.FromString(entry.data)
            if change.type == raft_pb2.ConfChangeAddNode:
                voters.add(change.node_id)
            elif change.type in (raft_pb2.ConfChangeRemoveNode, raft_pb2.ConfChangeAddLearnerNode):
                voters.discard(change.node_id)
        return voters == {self.member_id}


def recover(folders: Folders, identity: Identity, *, unsafe_no_fsync: bool = False) -> Recovered:
    """Recover the member from `folders`; if they are empty, create the member that `identity` describes.

    Raises StorageError if files are damaged.
    """
    folders.make()
    snapshotter = Snapshotter(str(folders.snap))
    if not list_segments(str(folders.wal)):
        if identity.existing_cluster is not None:
            return _join(folders, snapshotter, identity.existing_cluster, unsafe_no_fsync)
        return _found(folders, snapshotter, identity.new_cluster(), unsafe_no_fsync)
    return _restart(folders, snapshotter, identity, unsafe_no_fsync)


def prepare_backend(backend: ServerBackend) -> None:
    """Make the store look like that of etcd after a start."""
    if backend.get(buckets.AUTH, AUTH_REVISION_KEY) is None:
        backend.put(buckets.AUTH, AUTH_REVISION_KEY, meta.encode_u64(1))
    backend.end_batch()


def check_backend(recovered: Recovered, backend: ServerBackend) -> None:
    """Raise LogRefused if log and backend cannot belong to the same member.

    If the backend is older than the snapshot before the log's first entry, the entries between them are lost. If it is
    newer than the end of the log, it belongs to another log, and would skip new entries as already applied.
    """
    last_index = recovered.entries[-1].index if recovered.entries else recovered.snapshot.index
    if backend.consistent_index > last_index:
        raise LogRefused(
            f"the store has applied index {backend.consistent_index}, but the log ends at index {last_index}: they do "
            "not belong together, or the log was lost. If you have put back an older log on purpose, move member/store "
            "away: the next start rebuilds it if the log reaches back far enough"
        )
    if backend.consistent_index < recovered.snapshot.index:
        raise LogRefused(
            f"the store has applied index {backend.consistent_index}, but the log begins after the snapshot at "
            f"index {recovered.snapshot.index}: the entries between are gone"
        )


def commit_applied(hard_state: HardState, consistent_index: int) -> HardState:
    """Return the hard state for raft's start. Applied entries were committed, even if the log does not show it yet.

    So the replay (server.replay) brings the membership and the v2 store at least to the backend's index.
    """
    return HardState(hard_state.term, hard_state.vote, max(hard_state.commit, consistent_index))


def _found(folders: Folders, snapshotter: Snapshotter, new_cluster: NewCluster, unsafe_no_fsync: bool) -> Recovered:
    wal = _create_wal(folders, new_cluster.member_id, new_cluster.cluster_id, unsafe_no_fsync)
    entries = new_cluster.entries()
    try:
        hard_state = _write_new_cluster(wal, new_cluster, entries)
    except BaseException:
        wal.close()
        raise
    return Recovered(
        member_id=new_cluster.member_id,
        cluster_id=new_cluster.cluster_id,
        wal=wal,
        snapshotter=snapshotter,
        snapshot=Snapshot(),
        hard_state=hard_state,
        entries=entries,
        v2store=V2Store(),
        is_new=True,
        members=new_cluster.members,
    )


def _join(
    folders: Folders, snapshotter: Snapshotter, existing_cluster: ExistingCluster, unsafe_no_fsync: bool
) -> Recovered:
    return Recovered(
        member_id=existing_cluster.member_id,
        cluster_id=existing_cluster.cluster_id,
        wal=_create_wal(folders, existing_cluster.member_id, existing_cluster.cluster_id, unsafe_no_fsync),
        snapshotter=snapshotter,
        snapshot=Snapshot(),
        hard_state=HardState(),
        entries=[],
        v2store=V2Store(),
        is_new=True,
        members=existing_cluster.members,
        remotes=existing_cluster.remotes,
        joined_version=existing_cluster.version,
    )


def _create_wal(folders: Folders, member_id: int, cluster_id: int, unsafe_no_fsync: bool) -> Wal:
    metadata = etcdserver_pb2.Metadata(NodeID=member_id, ClusterID=cluster_id).SerializeToString()
    return Wal.create(str(folders.wal), metadata, unsafe_no_fsync=unsafe_no_fsync)


def _write_new_cluster(wal: Wal, new_cluster: NewCluster, entries: list[Entry]) -> HardState:
    """Write the first entries of a new cluster, as committed. `entries` are those that the log does not have yet."""
    hard_state = new_cluster.hard_state()
    wal.persist(wal.encode(entries, hard_state))
    return hard_state


def _restart(folders: Folders, snapshotter: Snapshotter, identity: Identity, unsafe_no_fsync: bool) -> Recovered:
    recorded = valid_snapshot_entries(str(folders.wal))
    snapshot = snapshotter.load_newest_available(recorded) or Snapshot()
    start, of_store = WalSnapshot(index=snapshot.index, term=snapshot.term), None
    if recorded and snapshot.index < recorded[-1].index:
        of_store = find_snapshot_in_store(DataDir(folders.member.parent))
        if of_store is not None and of_store.index >= recorded[-1].index:
            start, snapshot = recorded[-1], of_store
    # A restore records a snapshot in term 1. Its log begins at index 1, too, but lacks all that was restored.
    if snapshot.is_empty() and any(each.term == 1 for each in recorded):
        raise LogRefused(
            f"{folders.wal} is the log of a restored member, but {folders.snap} has no snapshot of it. "
            "Check --data-dir first; go on only if the data is lost, and then move the log away, too"
        )
    v2store = V2Store()
    if not snapshot.is_empty():
        v2store.recovery(snapshot.data)
    wal, contents = Wal.open(str(folders.wal), start, unsafe_no_fsync=unsafe_no_fsync)
    if snapshot is of_store:
        _skip_applied(contents, start, snapshot)
    # Only after the log was locked: before, these files could belong to a running member.
    snapshotter.remove_orphans()
    metadata = etcdserver_pb2.Metadata.FromString(contents.metadata)
    if contents.hard_state.is_empty():
        try:
            _finish_new_cluster(wal, contents, metadata, identity)
        except BaseException:
            wal.close()
            raise
    return Recovered(
        member_id=metadata.NodeID,
        cluster_id=metadata.ClusterID,
        wal=wal,
        snapshotter=snapshotter,
        snapshot=snapshot,
        hard_state=contents.hard_state,
        entries=contents.entries,
        v2store=v2store,
        is_new=False,
        joined_version=identity.joined_version,
        is_snapshot_unsaved=snapshot is of_store,
    )


def _skip_applied(contents: WalContents, start: WalSnapshot, snapshot: Snapshot) -> None:
    """Let the entries begin after a snapshot that was made from the store. Updates `contents` and `snapshot`.

    If the log ends before the store's index, the snapshot is put there, and `check_backend` refuses the start.
    """
    count = snapshot.index - start.index
    last = contents.entries[:count][-1] if count and contents.entries else start
    snapshot.index, snapshot.term = last.index, last.term
    del contents.entries[:count]


def _finish_new_cluster(wal: Wal, contents: WalContents, metadata: etcdserver_pb2.Metadata, identity: Identity) -> None:
    """Complete the first start of a new cluster if it was interrupted before the log had a term. Updates `contents`.

    A member that joined and has not heard from a leader yet has no term either; it must keep waiting. It is recognised
    by its ids: its member id or its cluster id differs from the one that a new cluster computes from the flags.
    """
    new_cluster = identity.new_cluster()
    is_new_cluster = (metadata.NodeID, metadata.ClusterID) == (new_cluster.member_id, new_cluster.cluster_id)
    if not contents.entries and not (identity.is_new_cluster and is_new_cluster):
        return
    entries = new_cluster.entries()
    count = len(contents.entries)
    if not is_new_cluster or contents.entries != entries[:count]:
        raise StorageError(f"wal: {wal.directory} was begun by a start that was cut off; remove it and start again")
    contents.hard_state = _write_new_cluster(wal, new_cluster, entries[count:])
    contents.entries = entries


def force(recovered: Recovered) -> None:
    """--force-new-cluster: make a restarted member the only one of its cluster, on disk and in memory."""
    forced = force_new_cluster(
        recovered.member_id,
        recovered.snapshot.conf_state,
        recovered.entries,
        recovered.hard_state,
        snapshot_index=recovered.snapshot.index,
    )
    recovered.wal.persist(recovered.wal.encode(forced.appended, forced.hard_state))
    recovered.entries = forced.kept + forced.appended
    recovered.hard_state = forced.hard_state
    recovered.is_forced = True
    recovered.discarded_count = forced.discarded_count
