"""Upkeep of a member's data: compaction, defragmentation, snapshots for clients, checks for corruption."""

from collections.abc import Awaitable, Callable, Sequence
from typing import Final

from etcdkit.base.loop.tasks import TaskOwner
from etcdkit.pb import rpc_pb2
from etcdkit.server.consensus.raft_node import RaftNode
from etcdkit.server.environment import Environment
from etcdkit.server.membership.peer_requests import MemberLookup, PeerHash, PeerHashes
from etcdkit.server.metrics.source import MetricsSource
from etcdkit.server.pauses import Pauses
from etcdkit.server.requests.quota import UNLIMITED_BYTES, Quota
from etcdkit.server.requests.service import Service
from etcdkit.server.settings import ServerSettings
from etcdkit.server.space.guard import SpaceGuard
from etcdkit.server.space.small_volume import SmallVolume
from etcdkit.server.upkeep.auto_compaction import AutoCompaction
from etcdkit.server.upkeep.compaction_policy import Compactor
from etcdkit.server.upkeep.compaction_runner import CompactionRunner
from etcdkit.server.upkeep.comparison import ComparedMembers, Connections, MemberComparison
from etcdkit.server.upkeep.corruption_check import CorruptionChecks
from etcdkit.server.upkeep.corruption_monitor import CorruptionMonitor
from etcdkit.server.upkeep.maintenance import Maintenance
from etcdkit.server.upkeep.schedule import TaskSchedule
from etcdkit.server.upkeep.scrub import Scrub
from etcdkit.state.apply.state_machine import StateMachine
from etcdkit.state.members import Member
from etcdkit.state.mvcc.hash_kv import KvHash
from etcdkit.state.mvcc.store import Store
from etcdkit.state.request import proposal as kinds
from etcdkit.storage.backend.bucket_store import ServerBackend
from etcdkit.storage.schema import buckets

# The guard looks sooner only after new entries, and near its limit. Its shortest wait is this long.
IDLE_LOOK_SECONDS: Final = 1.0


class Upkeep:
    """`compactions` removes compacted revisions, `maintenance` serves operators, `checks` finds corruption."""

    def __init__(
        self,
        environment: Environment,
        settings: ServerSettings,
        state: StateMachine,
        backend: ServerBackend,
        *,
        schedule: TaskSchedule,
        raft: RaftNode,
        service: Service,
        quota: Quota,
        volume: SmallVolume,
        metrics: MetricsSource,
        pauses: Pauses,
        connections: Connections,
        compactor: Compactor | None,
        tasks: TaskOwner,
        member_id: int,
    ) -> None:
        """`compactor` decides when to compact automatically; None: never."""
        loop, log = environment.loop, environment.log
        self._store = state.store
        self._raft = raft
        self._looked_index, self._idle_look_at = 0, 0.0
        self._backend = backend
        self._settings = settings
        self._service = service
        self._tasks = tasks
        self.compactions = CompactionRunner(
            loop=loop,
            store=state.store,
            backend=backend,
            schedule=schedule,
            get_quota_bytes=lambda: quota.limit_bytes or UNLIMITED_BYTES,
            batch=settings.compaction_batch,
            pause_seconds=settings.compaction_pause_seconds,
            metrics=metrics,
            pauses=pauses,
            tasks=tasks,
            log=log,
            wall_ns=environment.wall_ns,
        )
        self._auto_compaction = None if compactor is None else AutoCompaction(compactor, service, tasks, log)
        self.maintenance = self._build_maintenance(environment, state, schedule, raft, quota, metrics, member_id)
        self.space = SpaceGuard(
            environment,
            settings,
            state,
            backend,
            quota=quota,
            volume=volume,
            raft=raft,
            service=service,
            compactions=self.compactions,
            maintenance=self.maintenance,
            tasks=tasks,
            member_id=member_id,
        )
        self.scrub = Scrub(environment, backend, schedule, tasks)
        self._look_for_corruption(environment, state, connections, raft, member_id)

    @property
    def compacts_by_itself(self) -> bool:
        return self._auto_compaction is not None or self.space.percent > 0

    def _build_maintenance(
        self,
        environment: Environment,
        state: StateMachine,
        schedule: TaskSchedule,
        raft: RaftNode,
        quota: Quota,
        metrics: MetricsSource,
        member_id: int,
    ) -> Maintenance:
        return Maintenance(
            loop=environment.loop,
            stopwatch=environment.stopwatch,
            raft=raft,
            get_term=lambda: state.applier.term,
            member_id=member_id,
            store=state.store,
            v2store=state.v2store,
            auth=state.applier.auth,
            backend=self._backend,
            schedule=schedule,
            alarms=state.alarms,
            membership=state.membership,
            quota=quota,
            metrics=metrics,
            log=environment.log,
        )

    def _look_for_corruption(
        self, environment: Environment, state: StateMachine, connections: Connections, raft: RaftNode, member_id: int
    ) -> None:
        settings, log = self._settings, environment.log

        def make_checks(members: MemberLookup, *, is_comparison: bool = False) -> CorruptionChecks:
            hashes = PeerHashes(
                members,
                environment.fetch,
                own_id=member_id,
                cluster_id=state.membership.cluster_id,
                timeout_seconds=settings.request_timeout_seconds,
                log=log,
                is_comparison=is_comparison,
            )
            return CorruptionChecks(
                _Hasher(self._hash_giving_way if is_comparison else self.maintenance.hash_kv, state.store, hashes),
                member_id=member_id,
                wait_linearizable=self._service.wait_linearizable,
                raise_corrupt=self._raise_corrupt,
                request_timeout_seconds=settings.request_timeout_seconds,
                log=log,
            )

        self.checks = make_checks(state.membership)
        self._initial_checks = make_checks(_StoredMembers(self._backend))
        compared = ComparedMembers(state.membership, connections)
        self.comparison = MemberComparison(
            environment,
            state.membership,
            compared,
            compare=make_checks(compared, is_comparison=True).compare,
            get_hash_seconds=lambda: self.maintenance.hash_seconds_total,
            is_leader=lambda: raft.is_leader,
            must_give_way=self._needs_space,
            tasks=self._tasks,
            member_id=member_id,
        )
        self._monitor = CorruptionMonitor(
            self.checks,
            is_leader=lambda: raft.is_leader,
            member_id=member_id,
            periodic_seconds=settings.corrupt_check_time_seconds,
            compaction_seconds=settings.compact_hash_check_time_seconds if settings.compact_hash_check_enabled else 0.0,
            log=log,
        )

    def start(self) -> None:
        """Continue a compaction that was interrupted, and start the periodic checks that are enabled."""
        self.compact()
        self._monitor.start(self._tasks)

    def stop(self) -> None:
        self.compactions.stop()

    def compact(self) -> None:
        """Remove compacted revisions, if there are any."""
        if self._store.is_compacting:
            self.compactions.start()

    def tick(self, now: float) -> None:
        """Compact, make room, scrub and compare automatically, if it is time. Call it a few times a second."""
        if now >= self._idle_look_at or (self._raft.applied_index != self._looked_index and self.space.is_near()):
            self._looked_index, self._idle_look_at = self._raft.applied_index, now + IDLE_LOOK_SECONDS
            self.space.tick(now)
            self.scrub.tick(now)
            self.comparison.tick(now)
        if self._auto_compaction is not None:
            self._auto_compaction.tick(now, self._store.current_revision)

    def on_leader_change(self, *, is_self: bool) -> None:
        if self._auto_compaction is not None:
            self._auto_compaction.set_leading(is_self)

    async def check_before_serving(self, *, is_new: bool) -> None:
        """Run the corruption check of the start, if enabled. Raise DataInconsistent if a peer has different data."""
        if self._settings.initial_corrupt_check and not is_new:  # a new member has no data to compare
            await self._initial_checks.check_before_serving()

    async def hash_for_comparison(self, revision: int) -> KvHash:
        """Answer the leader's default comparison, after catching up. Raise EtcdError.

        If this member does not have `revision`, only its revisions count. They tell a divergence from a compaction.
        """
        await self._service.wait_linearizable()
        current, compacted = self._store.current_revision, self._store.compact_revision
        if compacted <= revision <= current:
            return await self._hash_giving_way(revision)
        return KvHash(hash=0, hash_revision=0, compact_revision=compacted, revision=current)

    async def _hash_giving_way(self, revision: int) -> KvHash:
        return await self.maintenance.hash_kv(revision, self._needs_space)

    def _needs_space(self) -> bool:
        """A hash holds up the removal of compacted revisions, and the growth of the store's map."""
        return self.space.is_short or self._backend.is_map_waiting

    def _raise_corrupt(self, member_id: int) -> None:
        request = rpc_pb2.AlarmRequest(action=rpc_pb2.AlarmRequest.ACTIVATE, memberID=member_id, alarm=rpc_pb2.CORRUPT)
        self._service.propose_unattended(kinds.ALARM, request)


class _StoredMembers:
    """Implements `MemberLookup`. Until the log is replayed, the membership is only that of the last `.snap`."""

    def __init__(self, backend: ServerBackend) -> None:
        self._backend = backend

    def get_members(self) -> list[Member]:
        return [Member.from_json(record) for _, record in self._backend.scan(buckets.MEMBERS, b"", None)]


class _Hasher:
    """Implements `corruption_check.Hasher`."""

    def __init__(self, hash_kv: Callable[[int], Awaitable[KvHash]], store: Store, peers: PeerHashes) -> None:
        self._hash_kv = hash_kv
        self._store = store
        self._peers = peers

    async def hash_now(self) -> KvHash:
        return await self._hash_kv(0)

    def get_revisions(self) -> tuple[int, int]:
        return self._store.current_revision, self._store.compact_revision

    def compaction_hashes(self) -> Sequence[KvHash]:
        return self._store.compaction.hashes.list_newest_first()

    async def ask_peers(self, revision: int) -> Sequence[PeerHash]:
        return await self._peers.ask(revision)
