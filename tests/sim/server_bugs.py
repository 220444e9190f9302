"""Bugs in what a server does beside consensus: leases, snapshots, members, alarms, permissions, compaction."""

from collections.abc import Callable
from pathlib import Path
from typing import Any

from etcdkit.base.errors import EtcdError, LeaseNotFound, NotLeader
from etcdkit.pb.raft_values import Message, Snapshot
from etcdkit.server.consensus.effects import Write
from etcdkit.server.leases.leadership_check import LeadershipCheck
from etcdkit.server.leases.leases import Leases
from etcdkit.server.leases.primary import LeasePrimary
from etcdkit.server.leases.renewer import ForwardingRenewer
from etcdkit.server.leases.revocation_delay import RevocationDelay
from etcdkit.server.membership.peers import Peers
from etcdkit.server.membership.reconfiguration import Reconfiguration
from etcdkit.server.replay import LogReplay
from etcdkit.server.snapshot.backend_jobs import wait_job
from etcdkit.server.snapshot.export_stream import ExportStream
from etcdkit.server.snapshot.install import SnapshotInstaller
from etcdkit.server.snapshot.send import SnapshotSender
from etcdkit.server.space.guard import SpaceGuard
from etcdkit.server.space.reclaimer import Reclaimer
from etcdkit.server.upkeep.compaction_policy import PeriodicCompactor
from etcdkit.state.apply.state_machine import Preloaded, StateMachine
from etcdkit.state.auth.open_streams import OpenStreams
from etcdkit.state.auth.store import AuthStore
from etcdkit.state.lease.lessor import Lessor
from etcdkit.state.members import MembershipChange
from etcdkit.storage.bolt.import_bolt import build_version
from sim.settings import Settings
from tests.sim import scripts
from tests.sim.planting import Bug, Patch, changes_members, sends_snapshots


def has_leases(settings: Settings) -> bool:
    return settings.lease_share > 0.5 and settings.members > 1


def exports_slowly(settings: Settings) -> bool:
    return sends_snapshots(settings) and settings.commit_seconds > 0 and settings.think_seconds < 0.1


# -- leases


def trust_raft(self: LeadershipCheck, first_round: int = 0) -> bool:
    """A leader renews and revokes leases without asking a quorum."""
    return self._raft.is_leader


def answer_anywhere(self: ForwardingRenewer, lease_id: int, answer: Callable[[int | EtcdError], None]) -> None:
    """A follower confirms a renewal that the leader does not know of."""
    if self._view.is_leader:
        right_renew_here(self, lease_id, answer)
        return
    lease = self._primary._lessor._leases.get(lease_id)
    answer(LeaseNotFound() if lease is None else lease.ttl)


right_renew_here = ForwardingRenewer.renew


def keep_deadline(self: Lessor, lease_id: int, now: float) -> int:
    """A renewal changes nothing."""
    lease = self._leases.get(lease_id)
    deadline = 0.0 if lease is None else lease.deadline
    ttl = right_renew(self, lease_id, now)
    self._leases[lease_id].deadline = deadline
    return ttl


right_renew = Lessor.renew


def promote_without_extension(self: Lessor, now: float, extend_seconds: float) -> None:
    """The old leader may have renewed leases until now, and for an election timeout more."""
    right_promote(self, now, 0.0)


right_promote = Lessor.promote


async def answer_before_apply(self: LeasePrimary, *, anew: bool = False) -> None:
    """The leader answers while entries wait to be applied, perhaps that of the lease."""
    await self._leadership_check.wait_confirmed()


def expire_from_election(self: Leases, *, is_self: bool) -> None:
    """The time of leases runs while the new leader still applies older entries."""
    self._lessor.demote()
    if is_self:
        self.start_expiry()


# -- snapshots


async def export_during_replay(self: SnapshotSender, message: Message) -> None:
    """The store has its own index; term and v2 keys are those of the entry that was replayed last."""
    raft = self._raft
    self._describe_state = lambda: Snapshot(b"", self._backend.consistent_index, raft.applied_term, raft.conf_state)
    self._replay = LogReplay(applied_index=0, last_index=0)
    await right_send(self, message)


right_send = SnapshotSender.send


async def note_later_index(self: SnapshotSender, message: Message) -> ExportStream:
    """The index is that of the end of the export, the database that of its beginning."""
    export = await right_export(self, message)
    assert message.snapshot is not None
    index, term = self._backend.consistent_index, self._raft.applied_term
    message.snapshot = Snapshot(message.snapshot.data, index, term, self._raft.conf_state)
    return export


async def save_later_v2_store(self: SnapshotSender, message: Message) -> ExportStream:
    """The v2 store is newer than the database."""
    export = await right_export(self, message)
    assert message.snapshot is not None
    moment = self._v2store.begin_save()
    while not moment.step():
        continue
    message.snapshot.data = moment.data()
    return export


right_export = SnapshotSender._export


async def switch_before_log(self: SnapshotInstaller, write: Write, snapshot: Snapshot) -> None:
    """The new database replaces the old one before the WAL has the snapshot."""

    def restore(history: Preloaded | None) -> None:
        self._state.restore(self._backend, snapshot, history)
        self._creator.restored(snapshot.index)
        self._on_restored()

    path = Path(self._snapshotter.db_file_path(snapshot.index))
    job = self._backend.start_install(path, build_version, Preloaded, restore)
    await wait_job(self._backend, job.is_built)
    job.switch()
    await wait_job(self._backend, job.poll)
    await self._disk.run(self._make_durable(write, snapshot))


def restore_without(part: str) -> Callable[..., None]:
    """Return a `restore` that leaves one part of the state as it was."""

    def restore(self: StateMachine, backend: Any, snapshot: Snapshot, restored: Any = None) -> None:
        self.lessor.recover(backend)
        self.store.restore(restored)
        if part != "lease keys":
            self.lessor.bind(self.store)
        if part != "alarms":
            self.alarms.recover(backend)
        self.v2store.recovery(snapshot.data)
        self.membership.recover()
        self.applier.restored(snapshot)

    return restore


# -- members


def connect_nobody_new(self: Peers) -> None:
    """Members that were added later get no messages."""
    if len(self._known) < 2:  # the other first members
        right_sync(self)


right_sync = Peers.sync


async def promote_unready(self: Reconfiguration, member_id: int) -> None:
    """A learner may vote before it has the log."""
    if not self._raft.status().progress:
        raise NotLeader


def check_nothing(self: Reconfiguration, member: Any) -> None:
    """The quorum checks are not made."""


def answer_any_change(self: Reconfiguration, result: MembershipChange) -> None:
    """Whatever change is applied answers the oldest request."""
    for future in self._waiting.values():
        if not future.done():
            future.set_result(result.members)
            return


# -- users, compaction


def remember_permissions(self: AuthStore, name: bytes) -> None:
    """The permissions that were worked out before a change stay in use."""


async def compact_to_the_end(self, revision, compact=Reclaimer._compact):
    await compact(self, self._store.current_revision)


def compact_everything(self: PeriodicCompactor, now: float) -> int | None:
    """Automatic compaction keeps no history."""
    wanted = right_find_wanted(self, now)
    return None if wanted is None else self._noted[-1]


right_find_wanted = PeriodicCompactor._find_wanted


SERVER_BUGS: dict[str, Bug] = {
    "a leader renews leases without asking a quorum": Bug(
        patch=Patch(LeadershipCheck, "is_confirmed", trust_raft), needs=has_leases
    ),
    "a follower answers renewals itself": Bug(
        patch=Patch(ForwardingRenewer, "renew", answer_anywhere), needs=has_leases
    ),
    "a renewed lease keeps its old deadline": Bug(patch=Patch(Lessor, "renew", keep_deadline), needs=has_leases),
    "a new leader gives leases no more time": Bug(
        patch=Patch(Lessor, "promote", promote_without_extension), needs=has_leases
    ),
    "a revocation is acknowledged at once after an election": Bug(
        patch=Patch(RevocationDelay, "_has_had_other_members", lambda self: False),
        script=scripts.lease_is_revoked_while_the_old_leader_is_cut_off,
        fault="acknowledges a revocation",
    ),
    "a renewal does not wait for entries": Bug(
        patch=Patch(LeasePrimary, "_wait_ready", answer_before_apply), needs=has_leases
    ),
    "leases expire while the leader replays its log": Bug(
        patch=Patch(Leases, "on_leader_change", expire_from_election), needs=has_leases
    ),
    "a snapshot is exported during the replay": Bug(
        patch=Patch(SnapshotSender, "send", export_during_replay),
        script=scripts.follower_needs_a_snapshot_during_the_replay,
    ),
    "a snapshot has the index of the end of its export": Bug(
        patch=Patch(SnapshotSender, "_export", note_later_index), needs=exports_slowly
    ),
    "a snapshot has a newer v2 store": Bug(
        patch=Patch(SnapshotSender, "_export", save_later_v2_store),
        needs=lambda settings: exports_slowly(settings) and settings.v2_share,
    ),
    "a received database is used before the log has its snapshot": Bug(
        patch=Patch(SnapshotInstaller, "_install", switch_before_log), needs=sends_snapshots
    ),
    "alarms are not read again after a snapshot": Bug(
        patch=Patch(StateMachine, "restore", restore_without("alarms")),
        script=scripts.alarm_arrives_by_snapshot,
    ),
    "leases have no keys after a snapshot": Bug(
        patch=Patch(StateMachine, "restore", restore_without("lease keys")),
        needs=lambda settings: sends_snapshots(settings) and settings.lease_share,
    ),
    "new members get no messages": Bug(patch=Patch(Peers, "sync", connect_nobody_new), needs=changes_members),
    "a learner is promoted before it has the log": Bug(
        patch=Patch(Reconfiguration, "_check_learner_is_ready", promote_unready), needs=changes_members
    ),
    "members are added without the quorum checks": Bug(
        patch=Patch(Reconfiguration, "_check_adding", check_nothing),
        needs=lambda settings: changes_members(settings) and settings.strict_reconfig_check,
    ),
    "a membership change is answered by another one": Bug(
        patch=Patch(Reconfiguration, "on_applied", answer_any_change), needs=changes_members
    ),
    "permissions are not forgotten after a change": Bug(
        patch=Patch(AuthStore, "_forget_role", remember_permissions), needs=lambda settings: settings.auth_share > 0.1
    ),
    "streams are not reviewed": Bug(
        patch=Patch(OpenStreams, "review", lambda self: None),
        needs=lambda settings: settings.auth_share,
        fault="outlives its access",
    ),
    "a stream outlives its password": Bug(
        patch=Patch(AuthStore, "find_password_stamp", lambda self, username: None),
        needs=lambda settings: settings.auth_share > 0.1,
        fault="outlives its access",
    ),
    "automatic compaction keeps no history": Bug(
        patch=Patch(PeriodicCompactor, "_find_wanted", compact_everything),
        needs=lambda settings: settings.auto_compaction_seconds,
    ),
    "the space guard keeps no history": Bug(
        patch=Patch(Reclaimer, "_compact", compact_to_the_end),
        needs=lambda settings: settings.quota_records and not settings.auto_compaction_seconds,
        fault="compacted by a leader",
    ),
    "a write does not wait for the space guard": Bug(
        patch=Patch(SpaceGuard, "_may_fit_soon", lambda self, cost_bytes: False),
        needs=lambda settings: settings.quota_records and not settings.alarm_share,
        fault="NoSpace",
    ),
}
