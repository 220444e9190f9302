"""Bootstrap: recovers a member's state from its data directory, or creates the data of a new member.

    new cluster   WAL with one ConfChangeAddNode for each member, term 1 (see `new_cluster`)
    join          WAL with the ids from the existing cluster, and an empty log: the leader fills it (see `join_cluster`)
    restart       newest .snap that the WAL mentions -> v2 store, membership; then the WAL's entries after the snapshot
                  from 3.6 on, the store can replace a missing .snap (see `snapshot_from_store`),
                  or one whose members are out of date (see `voters`)
    forced        a restart, after which the member is the only one of its cluster (see `force_new_cluster`)

A new member writes the files that a restart would find, and then starts like a restart. If the first start of a new
cluster was interrupted between the creation of the log and the write of its first term, it is repeated: no response was
sent before. Replayed entries are applied again to the v2 store and the membership; the backend skips those up to its
consistent index.

This module sends no requests. `Identity` has all that other members were asked before.

Upstream: server/etcdserver/bootstrap.go, raft.go (startNode, restartNode).
"""

from collections.abc import Mapping
from dataclasses import dataclass, field, replace
from typing import Final, cast

from etcdkit.base.invariant import LogRefused, StorageError
from etcdkit.pb import etcdserver_pb2, raft_pb2
from etcdkit.pb.raft_values import Entry, HardState, Snapshot
from etcdkit.raft.storage import MemoryStorage
from etcdkit.server.bootstrap.join_cluster import ExistingCluster
from etcdkit.server.bootstrap.new_cluster import NewCluster, plan_new_cluster
from etcdkit.server.datadir.act import check_unchanged
from etcdkit.server.datadir.decide import refuse_missing_log
from etcdkit.server.datadir.layout import DataDir
from etcdkit.server.datadir.plan import Plan
from etcdkit.state.apply.past_learners import find_past_learners
from etcdkit.state.members import ClusterMembership
from etcdkit.state.members import Member as ClusterMember
from etcdkit.state.members.membership import PastLearners
from etcdkit.state.members.roster import merge_rosters
from etcdkit.state.v2store import V2Store
from etcdkit.storage.backend.bucket_store import BucketStore, ServerBackend
from etcdkit.storage.schema import buckets, meta
from etcdkit.storage.snap import Snapshotter
from etcdkit.storage.wal import Wal, WalContents
from etcdkit.storage.wal.stored_entries import StoredEntries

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


@dataclass(slots=True, kw_only=True, eq=False, repr=False)
class Recovered:
    """The recovered state from which a member starts."""

    member_id: int
    cluster_id: int
    wal: Wal
    snapshotter: Snapshotter
    snapshot: Snapshot  # empty if there is none
    hard_state: HardState
    entries: StoredEntries  # the log after the snapshot
    v2store: V2Store
    is_new: bool
    members: tuple[ClusterMember, ...] = ()  # for a new member only; a restarted one has them in its v2 store
    # Members of the joined cluster: they send messages to this member before its log contains them.
    remotes: tuple[ClusterMember, ...] = ()
    joined_version: str = ""  # the version with which this member has just joined
    is_snapshot_unsaved: bool = False  # a snapshot is due at once, as when `snapshot` was made from the store
    past_learners: PastLearners = field(default_factory=dict)
    is_forced: bool = False
    discarded_count: int = 0  # entries that a forced restart dropped

    def make_raft_storage(self) -> MemoryStorage:
        """Return the log with which raft starts. Only its uncommitted entries are loaded."""
        storage = MemoryStorage()
        if not self.snapshot.is_empty():
            storage.apply_snapshot(self.snapshot)
        storage.set_hard_state(self.hard_state)
        committed_count = max(0, self.hard_state.commit - self.snapshot.index)
        storage.recover(self.entries[:committed_count])
        storage.append(list(self.entries[committed_count:]))
        return storage

    def make_membership(self, v2store: V2Store, backend: BucketStore, *, learners_max: int) -> ClusterMembership:
        """Load the snapshot into an empty `v2store`, and return its membership, for a dry run of the replay."""
        if not self.snapshot.is_empty():
            v2store.recovery(self.snapshot.data)
        membership = ClusterMembership(v2store, backend, learners_max=learners_max)
        membership.past_learners = self.past_learners
        membership.recover()
        return membership

    @property
    def is_just_restored(self) -> bool:
        """Whether the files are those of a restore, and the new cluster has had no election yet."""
        return not self.snapshot.is_empty() and self.hard_state.term == 1

    @property
    def is_alone(self) -> bool:
        """Whether this member is the only voter after its whole log is applied."""
        voters = set(self.snapshot.conf_state.voters)
        for entry in self.entries.conf_changes():
            change = raft_pb2.ConfChange.FromString(entry.data)
            if change.type == raft_pb2.ConfChangeAddNode:
                voters.add(change.node_id)
            elif change.type == raft_pb2.ConfChangeRemoveNode:
                voters.discard(change.node_id)
        return voters == {self.member_id}


def recover(plan: Plan, identity: Identity, *, unsafe_no_fsync: bool = False) -> Recovered:
    """Lock the log and recover the member; without a log, create the member that `identity` describes.

    Raise StorageError.
    """
    data_dir, has_log = plan.facts.data_dir, plan.facts.log.is_intact
    if not has_log:
        check_is_unused(plan, founders=0 if identity.existing_cluster else len(identity.new_cluster().members))
    check_unchanged(plan.facts, with_log=True)
    data_dir.make()
    snapshotter = Snapshotter(str(data_dir.snap))
    if not has_log:
        if identity.existing_cluster is not None:
            return _join(data_dir, snapshotter, identity.existing_cluster, unsafe_no_fsync)
        return _found(data_dir, snapshotter, identity.new_cluster(), unsafe_no_fsync)
    return _restart(plan, snapshotter, identity, unsafe_no_fsync)


def check_is_unused(plan: Plan, *, founders: int) -> None:
    """Raise StorageError if the database of a member without a log would skip new entries as already applied."""
    if plan.applied_index > founders:
        raise refuse_missing_log(plan.facts)


def preview(plan: Plan) -> Recovered:
    """Return the state that a start would recover, for checks. No file is opened, so it has no WAL or snapshotter."""
    log, v2store = plan.facts.log, V2Store()
    if not plan.snapshot.is_empty():
        v2store.recovery(plan.snapshot.data)
    roster = merge_rosters(plan.source.roster, plan.facts.repair.record.roster)
    return Recovered(
        member_id=log.member_id,
        cluster_id=log.cluster_id,
        wal=cast(Wal, None),
        snapshotter=cast(Snapshotter, None),
        snapshot=plan.snapshot,
        hard_state=log.hard_state,
        entries=plan.entries_after(plan.snapshot.index),
        v2store=v2store,
        is_new=not log.is_intact,
        is_snapshot_unsaved=plan.snapshot is not log.snapshot,
        past_learners=find_past_learners(log.entries.conf_changes(), roster, plan.entries_after),
    )


def prepare_backend(backend: ServerBackend) -> None:
    """Make the store look like that of etcd after a start."""
    if backend.get(buckets.AUTH, AUTH_REVISION_KEY) is None:
        backend.put(buckets.AUTH, AUTH_REVISION_KEY, meta.encode_u64(1))
    backend.end_batch()


def check_backend(recovered: Recovered, backend: ServerBackend) -> None:
    """Raise LogRefused unless the log continues the store, as the plan has promised."""
    first, index = recovered.snapshot.index, backend.consistent_index
    last = first + len(recovered.entries)
    if not first <= index <= last:
        raise LogRefused(f"the store has applied index {index}, but the log continues only indexes {first} to {last}")


def commit_applied(hard_state: HardState, consistent_index: int) -> HardState:
    """Return the hard state for raft's start. Applied entries were committed, even if the log does not show it yet.

    So the replay (server.replay) brings the membership and the v2 store at least to the backend's index.
    """
    return HardState(hard_state.term, hard_state.vote, max(hard_state.commit, consistent_index))


def _found(data_dir: DataDir, snapshotter: Snapshotter, new_cluster: NewCluster, unsafe_no_fsync: bool) -> Recovered:
    wal = _create_wal(data_dir, new_cluster.member_id, new_cluster.cluster_id, unsafe_no_fsync)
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
        entries=StoredEntries(entries),
        v2store=V2Store(),
        is_new=True,
        members=new_cluster.members,
    )


def _join(
    data_dir: DataDir, snapshotter: Snapshotter, existing_cluster: ExistingCluster, unsafe_no_fsync: bool
) -> Recovered:
    return Recovered(
        member_id=existing_cluster.member_id,
        cluster_id=existing_cluster.cluster_id,
        wal=_create_wal(data_dir, existing_cluster.member_id, existing_cluster.cluster_id, unsafe_no_fsync),
        snapshotter=snapshotter,
        snapshot=Snapshot(),
        hard_state=HardState(),
        entries=StoredEntries(),
        v2store=V2Store(),
        is_new=True,
        members=existing_cluster.members,
        remotes=existing_cluster.remotes,
        joined_version=existing_cluster.version,
    )


def _create_wal(data_dir: DataDir, member_id: int, cluster_id: int, unsafe_no_fsync: bool) -> Wal:
    metadata = etcdserver_pb2.Metadata(NodeID=member_id, ClusterID=cluster_id).SerializeToString()
    return Wal.create(str(data_dir.wal), metadata, unsafe_no_fsync=unsafe_no_fsync)


def _write_new_cluster(wal: Wal, new_cluster: NewCluster, entries: list[Entry]) -> HardState:
    """Write the first entries of a new cluster, as committed. `entries` are those that the log does not have yet."""
    hard_state = new_cluster.hard_state()
    wal.persist(wal.encode(entries, hard_state))
    return hard_state


def _restart(plan: Plan, snapshotter: Snapshotter, identity: Identity, unsafe_no_fsync: bool) -> Recovered:
    log, previewed = plan.facts.log, preview(plan)
    wal, _ = Wal.open(str(plan.facts.data_dir.wal), log.start, unsafe_no_fsync=unsafe_no_fsync, as_read=log.as_read)
    # Only after the log was locked: before, these files could belong to a running member.
    snapshotter.remove_orphans()
    contents = WalContents(wal.metadata, log.hard_state, previewed.entries)
    metadata = etcdserver_pb2.Metadata.FromString(contents.metadata)
    try:
        if contents.hard_state.is_empty():
            _finish_new_cluster(wal, contents, metadata, identity)
        elif plan.source.index > log.last_index and log.is_v2_backup:
            _extend_backup(wal, contents, plan)
    except BaseException:
        wal.close()
        raise
    return replace(
        previewed,
        wal=wal,
        snapshotter=snapshotter,
        hard_state=contents.hard_state,
        entries=contents.entries,
        joined_version=identity.joined_version,
    )


def _extend_backup(wal: Wal, contents: WalContents, plan: Plan) -> None:
    """Add empty entries up to the index of a `db` that was copied after the backup. Updates `contents`."""
    log, database = plan.facts.log, plan.source
    term = max(log.last_term, database.term)
    entries = [Entry(term, index) for index in range(log.last_index + 1, database.index + 1)]
    contents.hard_state = HardState(max(term, log.hard_state.term), 0, database.index)
    wal.persist(wal.encode(entries, contents.hard_state))
    contents.entries.extend(StoredEntries(entries))


def _finish_new_cluster(wal: Wal, contents: WalContents, metadata: etcdserver_pb2.Metadata, identity: Identity) -> None:
    """Complete the first start of a new cluster if it was interrupted before the log had a term. Updates `contents`.

    A member that joined and has not heard from a leader yet has no term either; it must keep waiting. It is recognised
    by its ids: its member id or its cluster id is none that a new cluster can get from the flags.
    """
    new_cluster = identity.new_cluster()
    is_new_cluster = metadata.NodeID == new_cluster.member_id and new_cluster.may_have_id(metadata.ClusterID)
    if not contents.entries and not (identity.is_new_cluster and is_new_cluster):
        return
    entries = new_cluster.entries()
    count = len(contents.entries)
    if not is_new_cluster or contents.entries != entries[:count]:
        raise StorageError(f"wal: {wal.directory} was begun by a start that was cut off; remove it and start again")
    contents.hard_state = _write_new_cluster(wal, new_cluster, entries[count:])
    contents.entries = StoredEntries(entries)
