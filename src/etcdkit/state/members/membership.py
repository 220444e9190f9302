"""The cluster membership, stored in two places as in a 3.5 member.

    v2 store   /0/members/<hexid>/{raftAttributes,attributes}, /0/removed_members/<hexid>, /0/version
    backend    buckets members, members_removed, cluster

After a restart, this member reads the v2 store, as etcd 3.5 does; later versions read the buckets. Both change only
in `apply`. `mirror=False` means that the backend has this change already (an entry replayed from the WAL): then only
the v2 store and the memory change.

Rules
  * a removed id never returns.
  * two members never share a peer URL.
  * the last voter is never removed.
  * raft's voters and learners are those of this list (`check_voters`).
  * new peer URLs never turn a learner into a voter (up to 3.5.30 they did: etcd pull request 21736).

Upstream: server/etcdserver/api/membership.
"""

import json
from collections.abc import Callable, Iterable, Sequence
from enum import Enum
from typing import Final

from etcdkit.base.behavior import V3_5, Behavior
from etcdkit.base.errors import (
    MemberExist,
    MemberNotEnoughStarted,
    MemberNotFound,
    MemberNotLearner,
    PeerURLExist,
    TooManyLearners,
)
from etcdkit.base.ids import format_id
from etcdkit.base.invariant import InvariantError, LogRefused
from etcdkit.base.version import CLUSTER_VERSION_UNKNOWN
from etcdkit.pb import raft_pb2
from etcdkit.pb.raft_values import ConfState
from etcdkit.state.members.member import Member, is_promotion
from etcdkit.state.members.stored_versions import (
    read_cluster_version,
    read_downgrade,
    read_storage_version,
    write_storage_version,
)
from etcdkit.state.members.versions import behavior_of, check_local_version, is_decided, parse_version
from etcdkit.state.v2store import V2Store
from etcdkit.state.v2store.user_content import remove_user_content
from etcdkit.storage.backend.bucket_store import BucketStore
from etcdkit.storage.schema import buckets, records

MEMBERS_PREFIX = "/0/members"
REMOVED_PREFIX = "/0/removed_members"
VERSION_PATH = "/0/version"
# Upstream's default of --experimental-max-learners: one learner at a time.
LEARNERS_MAX: Final = 1


class AdditionVerdict(Enum):
    """What is known about a past request to add a member; see `state.apply.past_learners`."""

    ACCEPTED = "accepted"
    REFUSED = "refused"
    UNLISTED = "unlisted"  # the files do not know the member


# By the term and the index of the entry: a new leader may put another entry at the same index.
type PastLearners = dict[tuple[int, int], AdditionVerdict]


class ClusterMembership:
    """The members, the removed members and the cluster version."""

    def __init__(
        self,
        v2store: V2Store,
        backend: BucketStore,
        *,
        cluster_id: int = 0,
        learners_max: int = LEARNERS_MAX,
        behavior: Behavior = V3_5,
        on_version: Callable[[str, str], None] | None = None,
        on_downgrade: Callable[[str], None] | None = None,
    ) -> None:
        """`on_version` gets the previous and the new version, `on_downgrade` the target once members may take it."""
        self.cluster_id = cluster_id
        self.version = ""  # "" until the cluster decided one, then like "3.5.0"
        self.behavior = behavior  # of this member
        self.has_changed_version = False  # by an upgrade or a downgrade; the server resets it, and makes a snapshot
        self.downgrade_target = ""  # like "3.4.0" while a downgrade to it is allowed
        self.on_version = on_version or _ignore_version
        self.on_downgrade = on_downgrade or _ignore_downgrade
        self.past_learners: PastLearners = {}
        # The log of the start has these versions, and later changes. The store lacks them, but they are replayed, too.
        self.superseded_versions: list[str] = []
        self._learners_max = learners_max
        self._v2store = v2store
        self._backend = backend
        self._members: dict[int, Member] = {}
        self.removed_ids: set[int] = set()  # Others only read it. It is never replaced.

    # -- reading

    def get_members(self) -> list[Member]:
        """Return the members sorted by id."""
        return [self._members[member_id] for member_id in sorted(self._members)]

    def find_member(self, member_id: int) -> Member | None:
        return self._members.get(member_id)

    def get_removed_ids(self) -> list[int]:
        return sorted(self.removed_ids)

    def is_removed(self, member_id: int) -> bool:
        return member_id in self.removed_ids

    @property
    def storage_version(self) -> str:
        return read_storage_version(self._backend) or V3_5.cluster_version

    @property
    def is_just_downgraded(self) -> bool:
        """Whether the cluster may have come down from 3.6, and no v2 key has been written since.

        The record of a downgrade stays after its end, but then without the target.
        """
        return not self._v2store.has_had_keys and self._backend.get(buckets.CLUSTER, records.DOWNGRADE) is not None

    def may_be_newer(self, member_id: int) -> bool:
        """Return whether the log leaves it open that a member runs etcd 3.6 or later."""
        is_downgrading = self.downgrade_target == V3_5.cluster_version
        return is_downgrading or self.is_just_downgraded or member_id in self._v2store.newer_ids

    def describe_versions(self, *, is_replaying: bool) -> dict[str, str]:
        """Return the content of /version. During a replay, the cluster version may be one of the past."""
        cluster = "" if is_replaying else self.version
        versions = {"etcdserver": self.behavior.version, "etcdcluster": cluster or CLUSTER_VERSION_UNKNOWN}
        return versions | {"storage": self.storage_version} if self.behavior.has_storage_version else versions

    # -- validation

    def has_voters_of(self, conf_state: ConfState) -> bool:
        """Return whether raft's configuration has exactly these voters and learners."""
        own = conf_state_of(self.get_members())
        return (own.voters, own.learners) == (sorted(conf_state.voters), sorted(conf_state.learners))

    def check_voters(self, conf_state: ConfState) -> None:
        """Raise LogRefused unless raft has these voters and learners: with others, a minority could commit."""
        if not self.has_voters_of(conf_state):
            raise LogRefused(
                f"raft has {_describe(conf_state)}, but the member list has "
                f"{_describe(conf_state_of(self.get_members()))}. "
                "If the other members run, remove this one from the cluster, and add it again without its data, "
                "with --learner if it is a learner"
            )

    def check_change(self, change: raft_pb2.ConfChange, verdict: AdditionVerdict | None = None) -> None:
        """Raise the EtcdError with which all members refuse `change` at this index of the log.

        Upstream: RaftCluster.ValidateConfigurationChange.
        """
        if change.node_id in self.removed_ids:
            raise MemberNotFound
        try:
            self._check_known(change, verdict)
        except (ValueError, KeyError, TypeError, AttributeError) as error:
            raise InvariantError(f"a configuration change of member {change.node_id:x} is unreadable") from error

    def _check_known(self, change: raft_pb2.ConfChange, verdict: AdditionVerdict | None) -> None:
        known = self._members.get(change.node_id)
        kind = change.type
        if kind in (raft_pb2.ConfChangeAddNode, raft_pb2.ConfChangeAddLearnerNode):
            if not is_promotion(change.context):
                self._check_newcomer(known, Member.from_json(change.context), verdict)
            elif known is None:
                raise MemberNotFound
            elif not known.is_learner:
                raise MemberNotLearner
            return
        if known is None:
            raise MemberNotFound
        if kind == raft_pb2.ConfChangeUpdateNode:
            self._check_urls_are_free(Member.from_json(change.context), but_for=known.id)
        elif conf_state_of(self.get_members()).voters == [known.id]:
            # Raft cannot apply this; upstream panics. It is in the log of a learner that 1.0.0 or earlier has forced.
            raise MemberNotEnoughStarted

    def _check_newcomer(self, known: Member | None, newcomer: Member, verdict: AdditionVerdict | None) -> None:
        if known is not None:
            raise MemberExist
        self._check_urls_are_free(newcomer, but_for=None)
        if newcomer.is_learner and not self._admits_learner(verdict):
            raise TooManyLearners
        if (
            verdict is AdditionVerdict.REFUSED
        ):  # a voter whose ID was a learner's, which the replay adds by a later entry
            raise MemberExist

    def _admits_learner(self, verdict: AdditionVerdict | None) -> bool:
        learners = sum(member.is_learner for member in self._members.values())
        if verdict is None:
            return learners < self._learners_max
        if (
            verdict is AdditionVerdict.UNLISTED
        ):  # the store of an old etcd may lack members, but it allowed only one learner
            return learners < min(self._learners_max, LEARNERS_MAX)
        return verdict is AdditionVerdict.ACCEPTED

    def _check_urls_are_free(self, wanted: Member, *, but_for: int | None) -> None:
        others = [member for member in self._members.values() if member.id != but_for]
        if not {url for other in others for url in other.peer_urls}.isdisjoint(wanted.peer_urls):
            raise PeerURLExist

    # -- called by apply

    def add_member(self, member: Member, *, mirror: bool) -> Member:
        path = f"{MEMBERS_PREFIX}/{format_id(member.id)}"
        self._v2store.create(f"{path}/raftAttributes", member.raft_attributes_json())
        self._keep(member, mirror=mirror)
        return member

    def remove_member(self, member_id: int, *, mirror: bool) -> Member:
        """Remove a member for ever; return its last state."""
        name = format_id(member_id)
        removed = self._members.pop(member_id)
        self._v2store.delete(f"{MEMBERS_PREFIX}/{name}", recursive=True)
        self._v2store.create(f"{REMOVED_PREFIX}/{name}", "")
        self.removed_ids.add(member_id)
        if mirror:
            self._backend.delete(buckets.MEMBERS, name.encode())
            self._backend.put(buckets.MEMBERS_REMOVED, name.encode(), records.REMOVED)
        return removed

    def promote_member(self, member_id: int, *, mirror: bool) -> Member:
        """Turn a learner into a voter."""
        return self._change(self._members[member_id].as_voter(), mirror=mirror)

    def update_peer_urls(self, member_id: int, peer_urls: Iterable[str], *, mirror: bool) -> Member:
        return self._change(self._members[member_id].with_peer_urls(list(peer_urls)), mirror=mirror)

    def _change(self, member: Member, *, mirror: bool) -> Member:
        self._v2store.update(f"{MEMBERS_PREFIX}/{format_id(member.id)}/raftAttributes", member.raft_attributes_json())
        self._keep(member, mirror=mirror)
        return member

    def update_attributes(self, member_id: int, name: str, client_urls: Iterable[str], *, mirror: bool) -> None:
        """Store the name and client URLs that a member published. Ignore those of a removed one, as upstream does."""
        member = self._members.get(member_id)
        if member is None:
            if member_id in self.removed_ids:
                return
            raise InvariantError(f"attributes of member {member_id:x}, which the membership has never seen")
        changed = member.with_attributes(name, list(client_urls))
        self._v2store.set(f"{MEMBERS_PREFIX}/{format_id(member_id)}/attributes", changed.attributes_json())
        self._keep(changed, mirror=mirror)
        if mirror:
            self._complete_records()

    def record_start(self, member_id: int, *, is_newer: bool) -> None:
        """Record whether a member has published itself as etcd 3.6 and later do. Only a cluster of 3.5 needs that."""
        if behavior_of(self.version).has_v2_api:
            others = self._v2store.newer_ids - {member_id}
            self._v2store.newer_ids = others | {member_id} if is_newer else others

    def _complete_records(self) -> None:
        """Store what an earlier release, or an older etcd, has changed only in the v2 store: 3.6 reads the bucket."""
        for name, _ in self._backend.scan(buckets.MEMBERS, b"", None):
            if int(name, 16) not in self._members:
                self._backend.delete(buckets.MEMBERS, name)
        for member in self.get_members():
            stored = self._backend.get(buckets.MEMBERS, format_id(member.id).encode()) or b""
            if member.client_urls and b'"clientURLs"' not in stored:
                self._keep(member, mirror=True)

    def set_version(self, version: str, *, mirror: bool) -> None:
        """Store the version that the cluster agreed on. Raise StorageError if this member is too old for it.

        A replayed version is not checked: the cluster may have come down since, and the start has checked the last one.
        """
        previous, self.version = self.version, version
        self.on_version(previous, version)
        if mirror:
            if version in self.superseded_versions:
                self.superseded_versions.remove(version)
            else:
                self._check_local_version()
            self._backend.put(buckets.CLUSTER, records.CLUSTER_VERSION, version.encode())
            self._write_storage_version()
        self._v2store.set(VERSION_PATH, version)
        if behavior_of(version).has_v2_api and not behavior_of(previous).has_v2_api:
            # Members of etcd 3.6 begin the v2 API with this store, and its index must be the same on all members.
            self._v2store.recovery(make_v2store(self.get_members(), self.get_removed_ids(), version).dump())
        if previous and behavior_of(previous) != behavior_of(version):
            self.has_changed_version = True
        if not behavior_of(version).has_v2_api:
            # A leader proposes this version over such content only if the operator has given it up. Etcd drops it, too,
            # and would stop at a snapshot of ours that has it.
            remove_user_content(self._v2store)
            self._v2store.newer_ids = frozenset()
        if version == self.downgrade_target and self.behavior.lowers_version_first:
            self.on_downgrade(version)

    def set_downgrade(self, target_version: str, *, mirror: bool) -> None:
        """Allow the cluster to downgrade to `target_version`; "" cancels that."""
        self.downgrade_target = target_version
        if mirror:
            value = records.encode_downgrade(target_version=target_version, enabled=bool(target_version))
            self._backend.put(buckets.CLUSTER, records.DOWNGRADE, value)
        if target_version and not self.behavior.lowers_version_first:
            self.on_downgrade(target_version)

    def _check_local_version(self) -> None:
        check_local_version(self.behavior.cluster_version, cluster=self.version, downgrade_target=self.downgrade_target)

    def _write_storage_version(self) -> None:
        """The store has the version of the cluster, but at most that of this member, which also counts before that."""
        version, own = read_cluster_version(self._backend), self.behavior.version
        oldest = min(version, own, key=parse_version) if is_decided(version) else own
        write_storage_version(self._backend, behavior_of(oldest))

    def _keep(self, member: Member, *, mirror: bool) -> None:
        self._members[member.id] = member
        if mirror:
            self._backend.put(buckets.MEMBERS, format_id(member.id).encode(), member.to_json().encode())

    # -- after a restart

    def recover(self) -> None:
        """Read everything from the v2 store, as a 3.5 member does; only the downgrade is read from the backend."""
        self._members.clear()
        self.removed_ids.clear()
        for member in read_members(self._v2store):
            self._members[member.id] = member
        self.removed_ids.update(read_removed_ids(self._v2store))
        self.version = self._v2store.find_value(VERSION_PATH) or ""
        if self._members and not self.version and self.behavior.keeps_restored_version:
            self.version = read_cluster_version(self._backend)
        self.downgrade_target = read_downgrade(self._backend)

    def adopt_store(self) -> None:
        """Correct the storage version of a store that another etcd, or this one as another version, has written."""
        self._write_storage_version()
        self._backend.end_batch()

    def restore(self) -> None:
        """Take the state of a leader's snapshot. Raise StorageError if this member is too old for it."""
        self.has_changed_version = False
        self.superseded_versions.clear()
        self.recover()
        self._check_local_version()
        self.adopt_store()


def read_members(v2store: V2Store) -> list[Member]:
    return [_read_member(v2store, path) for path in v2store.list_children(MEMBERS_PREFIX)]


def read_removed_ids(v2store: V2Store) -> list[int]:
    return [int(path.rsplit("/", 1)[1], 16) for path in v2store.list_children(REMOVED_PREFIX)]


def _read_member(v2store: V2Store, path: str) -> Member:
    raft_attributes = v2store.find_value(f"{path}/raftAttributes")
    if raft_attributes is None:
        raise InvariantError(f"the v2 store has {path} without raftAttributes")
    record = json.loads(raft_attributes) | json.loads(v2store.find_value(f"{path}/attributes") or "{}")
    return Member.from_json(json.dumps(record | {"id": int(path.rsplit("/", 1)[1], 16)}))


def conf_state_of(members: Sequence[Member]) -> ConfState:
    """Return raft's configuration for these members."""
    return ConfState(
        voters=[member.id for member in members if not member.is_learner],
        learners=[member.id for member in members if member.is_learner],
    )


def make_v2store(members: Iterable[Member], removed_ids: Iterable[int], version: str) -> V2Store:
    """Return the v2 store that etcd 3.6 makes anew for each `.snap`, with the same index.

    Upstream: RaftCluster.Store.
    """
    store = V2Store()
    for member in members:
        store.create(f"{MEMBERS_PREFIX}/{format_id(member.id)}/raftAttributes", member.raft_attributes_json())
        if member.client_urls:
            store.set(f"{MEMBERS_PREFIX}/{format_id(member.id)}/attributes", member.attributes_json())
    for member_id in removed_ids:
        store.create(f"{REMOVED_PREFIX}/{format_id(member_id)}", "")
    if version:
        store.set(VERSION_PATH, version)
    return store


def _describe(conf_state: ConfState) -> str:
    voters, learners = (" ".join(map(format_id, sorted(ids))) for ids in (conf_state.voters, conf_state.learners))
    return f"voters [{voters}] and learners [{learners}]"


def _ignore_version(previous: str, version: str) -> None:
    """The default of `on_version`."""


def _ignore_downgrade(target_version: str) -> None:
    """The default of `on_downgrade`."""
