"""The server: one member of a cluster, without listeners.

    recovered files -> state -> raft node -> raft loop -> requests -> leases, cluster, upkeep
                                                 |
    a turn of the raft loop that has news ends with `after_turn`

It owns all parts of a member, and gets everything that it does not decide itself from its environment: event loop,
time, randomness, disk, network. `embed` runs it in production, `sim` in virtual time.

    server = Server(environment, settings, recovered, backend)
    await server.start(listener)         the listener is the API: see requests.listener
    await server.publish(client_urls)    returns when the cluster knows this member
    ...
    await server.stop()
    server.close()

The file is long because it is the only place that connects the parts: its order shows how a member is built.

Upstream: etcdserver.EtcdServer.
"""

import asyncio
from collections import deque
from collections.abc import Awaitable, Callable
from typing import Final

from etcdkit.base.ids import format_id
from etcdkit.base.invariant import InvariantError, MemberRemoved
from etcdkit.base.log import log_error, log_info, log_warn, named
from etcdkit.base.loop.allowance import get_allowance
from etcdkit.base.loop.isolation import isolated
from etcdkit.base.loop.tasks import TaskOwner
from etcdkit.base.request_ids import RequestIdGenerator
from etcdkit.pb.raft_values import Entry
from etcdkit.raft.config import RaftConfig
from etcdkit.raft.rawnode import RawNode
from etcdkit.raft.storage import MemoryStorage
from etcdkit.server.bootstrap.recover import Recovered
from etcdkit.server.consensus.apply_wait import ApplyWait
from etcdkit.server.consensus.heartbeat_delay import HeartbeatDelay
from etcdkit.server.consensus.interfaces import EntryApplier
from etcdkit.server.consensus.loop import RaftLoop
from etcdkit.server.consensus.raft_node import RaftNode
from etcdkit.server.consensus.raft_settings import make_raft_config
from etcdkit.server.core_wait import CoreWait
from etcdkit.server.environment import Environment
from etcdkit.server.leases.leases import Leases
from etcdkit.server.leases.revocation_delay import RevocationDelay
from etcdkit.server.membership.cluster import ClusterAdministration
from etcdkit.server.membership.leader_view import LeaderAddress
from etcdkit.server.membership.log_messages import log_change, log_local_member
from etcdkit.server.membership.peers import Peers
from etcdkit.server.membership.removals import Removals
from etcdkit.server.membership.v2_agreement import V2Agreement
from etcdkit.server.metrics.source import MetricsSource
from etcdkit.server.pauses import Pauses
from etcdkit.server.periodic import PeriodicTasks
from etcdkit.server.replay import LogReplay
from etcdkit.server.requests.apply_times import ApplyTimes
from etcdkit.server.requests.listener import NO_API, ApiListener
from etcdkit.server.requests.password_hashing import PasswordHasher
from etcdkit.server.requests.quota import Quota
from etcdkit.server.requests.reads import Reads
from etcdkit.server.requests.request_times import RequestTimes
from etcdkit.server.requests.response_limit import ResponseLimit
from etcdkit.server.requests.responses import Responses
from etcdkit.server.requests.service import Service
from etcdkit.server.requests.slow_reads import SlowReads
from etcdkit.server.requests.timeout_reasons import TimeoutReasons
from etcdkit.server.requests.token_age import TokenAge
from etcdkit.server.requests.v2_keys import SYNC_SECONDS, V2Keys
from etcdkit.server.settings import ServerSettings
from etcdkit.server.snapshot.snapshots import Snapshots
from etcdkit.server.space.small_volume import SmallVolume
from etcdkit.server.state import build_state
from etcdkit.server.store_trust import StoreTrust
from etcdkit.server.turn_end import TurnEnd
from etcdkit.server.upkeep.compaction_policy import Compactor
from etcdkit.server.upkeep.quota_warning import warn_if_near_quota
from etcdkit.server.upkeep.schedule import TaskSchedule
from etcdkit.server.upkeep.upkeep import Upkeep
from etcdkit.state.apply.state_machine import StateMachine
from etcdkit.state.lease.clock import LeaseClock
from etcdkit.state.members.change import REMOVED
from etcdkit.state.watch.watchable_store import WatchableStore
from etcdkit.storage.backend.bucket_store import ServerBackend
from etcdkit.transport.flow.budget import Budget

# The interval of tasks that are not urgent: request timeouts, expired leases, progress notifications.
SLOW_TASKS_SECONDS: Final = 0.1
# Streams that require a leader are closed after so many election timeouts without one (upstream: maxNoLeaderCnt).
LEADERLESS_ELECTIONS_MAX: Final = 3
# The metric of recent leader changes counts up to here; a few are too many already.
LEADER_CHANGE_TIMES_MAX: Final = 100
# Upstream's purgeFileInterval.
PURGE_SECONDS: Final = 30.0
# How long a stop waits for the last writes to reach the disk.
STOP_SECONDS_MAX: Final = 10.0
# etcd's gRPC overhead on top of --max-request-bytes: the size at which a watch response is split into fragments.
FRAGMENT_OVERHEAD_BYTES: Final = 512 * 1024

# What must be done after the replay, and before the member is published.
type Preparation = Callable[[], Awaitable[None]]


class Server:
    """See the top of the file. Implements `consensus.interfaces.LoopListener`."""

    def __init__(
        self,
        environment: Environment,
        settings: ServerSettings,
        recovered: Recovered,
        backend: ServerBackend,
        compactor: Compactor | None = None,
    ) -> None:
        """`compactor` decides when to compact automatically; None: never."""
        self.environment, self.settings, self.log = environment, settings, environment.log
        self.member_id, self.cluster_id = recovered.member_id, recovered.cluster_id
        self.recovered, self.backend = recovered, backend
        self.store_trust = StoreTrust.TRUSTED
        self.request_ids = RequestIdGenerator(self.member_id, environment.wall_ns() // 10**6)
        self.allowance = get_allowance(environment.loop, environment.stopwatch)
        self.metrics = MetricsSource()
        self._core_wait = CoreWait(environment.loop.time, environment.thread_wait.read_seconds)
        self.pauses = Pauses(self.metrics.pause_duration_seconds, self.log, environment.loop.time, self._core_wait)
        self.budget = Budget(settings.memory_plan, environment.loop.call_soon)
        self.passwords = PasswordHasher(settings.bcrypt_cost, self.log, self.budget.reserve)
        self._listener = NO_API
        self._conf_state = recovered.snapshot.conf_state
        self._leaderless_since: float | None = None
        self.leader_changes_seen = 0
        self.leader_change_times: deque[float] = deque(maxlen=LEADER_CHANGE_TIMES_MAX)  # without the first leader
        self.fatal: asyncio.Future[BaseException] = environment.loop.create_future()
        self._lease_clock = LeaseClock(environment.loop.time, lambda: self.state.applier.unfinished_index)
        waiting: dict[int, int] = {}  # the call ids of waiting requests, by request id
        self.state: StateMachine = build_state(
            environment,
            settings,
            recovered,
            backend,
            waiting=waiting,
            lease_clock=self._lease_clock,
            on_granted=self._on_granted,
        )
        self.store, self.membership, self.auth = self.state.store, self.state.membership, self.state.applier.auth
        self._build_consensus()
        self._build_requests(waiting)
        self._token_age = TokenAge(self.auth, self.service.wait_linearizable, self.tasks)
        self.auth.on_switch = self._on_auth_switch
        self._build_v2_and_watches()
        self._build_parts()
        self._build_upkeep(compactor)
        self._turn_end = TurnEnd(
            self.state,
            raft=self.raft,
            replay=self.replay,
            leases=self.leases,
            reads=self.reads,
            watches=self.watches,
            v2_keys=self.v2_keys,
            apply_wait=self._apply_wait,
            upkeep=self.upkeep,
            snapshots=self.snapshots.creator,
        )

    # -- construction

    def _build_consensus(self) -> None:
        environment, settings, recovered = self.environment, self.settings, self.recovered
        applied_index = recovered.snapshot.index
        if recovered.hard_state.commit < self.backend.consistent_index:
            raise InvariantError(f"the replay would end before the store's index {self.backend.consistent_index}")
        self.replay = LogReplay(applied_index=applied_index, last_index=recovered.hard_state.commit)
        raft_storage = recovered.make_raft_storage()
        self._is_only_voter = recovered.is_alone
        recovered.entries = recovered.entries[:0]  # the raft storage has them, until it compacts the log
        log_local_member(self.log, recovered)
        config = make_raft_config(
            self.member_id,
            raft_storage,
            environment.random,
            applied=applied_index,
            election_ticks=settings.election_ticks,
            pre_vote=settings.pre_vote,
            logger=named(self.log, "raft"),
        )
        self.raft = RaftNode(
            RawNode(self._limit(config)), raft_storage, recovered.hard_state, applied_index=applied_index
        )
        self.apply_times = ApplyTimes(
            self.metrics.apply_duration_seconds,
            self.state.applier,
            slow_seconds=settings.warning_apply_duration_seconds,
            log=self.log,
            clock=environment.loop.time,
        )
        self.raft_loop = self._build_raft_loop(environment.loop, self.state.applier)
        self.tasks = TaskOwner(on_failure=self.raft_loop.fail)
        self.periodic = PeriodicTasks(environment.loop, self.raft_loop.fail, self.pauses)
        self.heartbeat_delay = HeartbeatDelay(
            raft=self.raft,
            member_id=self.member_id,
            membership=self.membership,
            tick_seconds=settings.tick_seconds,
            now=environment.loop.time(),
            log=self.log,
        )
        self._build_peers(raft_storage)

    def _build_raft_loop(self, loop: asyncio.AbstractEventLoop, applier: EntryApplier) -> RaftLoop:
        """The simulator wraps both arguments, to observe entries and to let them take time."""
        return RaftLoop(
            loop=loop,
            raft=self.raft,
            wal=self.recovered.wal,
            disk=self.environment.disk,
            applier=applier,
            backend=self.backend,
            apply_times=self.apply_times,
            stopwatch=self.environment.stopwatch,
            allowance=self.allowance,
            retries=self.settings.fast_failover,
            log=self.log,
        )

    def _limit(self, config: RaftConfig) -> RaftConfig:
        """Return raft's settings as they are; the simulator lowers some limits."""
        return config

    def _build_peers(self, raft_storage: MemoryStorage) -> None:
        environment = self.environment
        self.removals = Removals(
            wal=self.recovered.wal,
            disk=environment.disk,
            member_id=self.member_id,
            on_failure=self.raft_loop.fail,
            log=self.log,
        )
        self.peers = Peers(
            environment.connect,
            member_id=self.member_id,
            raft_loop=self.raft_loop,
            membership=self.membership,
            removals=self.removals,
            on_removed=lambda: self.end(MemberRemoved()),
            log=self.log,
        )
        self.schedule = TaskSchedule(self.backend, self.budget.reserve)
        self.snapshots = Snapshots(
            environment,
            self.settings,
            self.recovered,
            self.backend,
            self.state,
            raft=self.raft,
            raft_storage=raft_storage,
            raft_loop=self.raft_loop,
            replay=self.replay,
            network=self.peers.network,
            tasks=self.tasks,
            schedule=self.schedule,
            reserve=self.budget.reserve,
            hand_over_instead=lambda follower_id: self.cluster.leader_placement.avoid_sending_copy(follower_id),
            on_restored=self._on_restored,
        )

    def _build_requests(self, waiting: dict[int, int]) -> None:
        environment, settings = self.environment, self.settings
        self.quota = Quota(self.backend, settings.quota_backend_bytes)
        times = RequestTimes(self.metrics.request_duration_seconds, environment.stopwatch)
        self._responses = Responses(
            environment.loop, self.budget, times if settings.behavior.has_request_metrics else None
        )
        self.reads = Reads(
            self._responses,
            loop=environment.loop,
            raft_loop=self.raft_loop,
            store=self.store,
            request_ids=self.request_ids,
            timeout_seconds=settings.request_timeout_seconds,
            permissions=self.state.applier.permissions,
            stopwatch=environment.stopwatch,
            slow_reads=SlowReads(self.apply_times, slow_seconds=settings.warning_apply_duration_seconds),
            limit=ResponseLimit(self.store, self.backend.size_in_use_bytes, settings.request_bytes_max),
            range_seconds=self.metrics.range_duration_seconds if settings.behavior.has_feature_metrics else None,
        )
        self.revocations = RevocationDelay(
            self.raft, self.membership, settings, environment.loop.time, fetch=environment.fetch, tasks=self.tasks
        )
        self.service = Service(
            self._responses,
            self.reads,
            loop=environment.loop,
            raft_loop=self.raft_loop,
            raft=self.raft,
            quota=self.quota,
            request_ids=self.request_ids,
            member_id=self.member_id,
            request_bytes_max=settings.request_bytes_max,
            timeout_seconds=settings.request_timeout_seconds,
            prefers_revocations=settings.priority_request,
            permissions=self.state.applier.permissions,
            waiting=waiting,
            timeout_reasons=TimeoutReasons(
                self.raft, self.peers.network, election_timeout_seconds=settings.election_timeout_seconds
            ),
            revocations=self.revocations,
        )

    def _build_v2_and_watches(self) -> None:
        environment, settings = self.environment, self.settings
        self.v2_keys = V2Keys(
            loop=environment.loop,
            service=self.service,
            raft=self.raft,
            v2store=self.state.v2store,
            get_term=lambda: self.state.applier.term,
            wall_ns=environment.wall_ns,
            may_update_directories=lambda: len(self.membership.get_members()) == 1,
            newer=self.peers.newer,
            agreement=V2Agreement(
                self.membership,
                self.state.v2store,
                member_id=self.member_id,
                fetch=environment.fetch,
                wait_linearizable=self.service.wait_linearizable,
                tasks=self.tasks,
            ),
            log=self.log,
        )
        self.watches = WatchableStore(
            self.store,
            cluster_id=self.cluster_id,
            member_id=self.member_id,
            fragment_bytes_max=settings.request_bytes_max + FRAGMENT_OVERHEAD_BYTES,
            progress_interval_seconds=settings.progress_notify_seconds,
            random=environment.random,
            get_term=lambda: self.state.applier.term,
            stopwatch=environment.stopwatch,
            backlog_bytes_max=self.budget.backlog_bytes_max,
        )
        self.state.applier.pause_slices_while(self.watches.has_unsent_revisions)

    def _build_parts(self) -> None:
        environment, settings = self.environment, self.settings
        self.leader = LeaderAddress(self.raft, self.membership)
        self._apply_wait = ApplyWait(self.raft)
        self.leases = Leases(
            self.state.lessor,
            self.service,
            self.leader,
            self._apply_wait,
            clock=environment.loop.time,
            lease_clock=self._lease_clock,
            fetch=environment.fetch,
            settings=settings,
            tasks=self.tasks,
            member_id=self.member_id,
            log=self.log,
        )
        self.cluster = ClusterAdministration(
            environment,
            settings,
            self.membership,
            v2store=self.state.v2store,
            raft=self.raft,
            raft_loop=self.raft_loop,
            service=self.service,
            peers=self.peers,
            leader=self.leader,
            request_ids=self.request_ids,
            tasks=self.tasks,
            member_id=self.member_id,
            has_copy=lambda: self.store_trust.is_unconfirmed_copy,
        )

    def _build_upkeep(self, compactor: Compactor | None) -> None:
        environment, settings, creator = self.environment, self.settings, self.snapshots.creator
        self.upkeep = Upkeep(
            environment,
            settings,
            self.state,
            self.backend,
            schedule=self.schedule,
            raft=self.raft,
            service=self.service,
            quota=self.quota,
            volume=SmallVolume(
                environment, self.store, quota=self.quota, raft=self.raft, peers=self.peers, snapshots=creator
            ),
            metrics=self.metrics,
            pauses=self.pauses,
            connections=self.peers.network,
            compactor=compactor,
            tasks=self.tasks,
            member_id=self.member_id,
        )

    # -- start and stop

    async def start(self, listener: ApiListener) -> None:
        """Begin to take part in the cluster. Raise DataInconsistent if the check of the start finds other data."""
        await self.upkeep.check_before_serving(is_new=self.recovered.is_new)
        self._listener = listener
        self._core_wait.sample()
        self._responses.connect(listener)
        self.raft_loop.start(self.service, self.reads, self, self.peers.network, self.snapshots)
        self.periodic.every(self.settings.tick_seconds, self._tick, "heartbeat")
        self.periodic.every(SLOW_TASKS_SECONDS, self._run_slow_tasks, "timeouts and leases")
        self.periodic.every(SYNC_SECONDS, self._propose_v2_sync, "expired v2 keys")
        self.periodic.every(PURGE_SECONDS, self.snapshots.purge, "removal of old files")
        self.snapshots.purge()
        self.upkeep.start()
        self.peers.start(self.recovered.remotes)
        if self.recovered.remotes:  # on a small volume, a member that joins needs the guard before it catches up
            self.tasks.start(self.upkeep.space.history.ask(self.recovered.remotes))

    def be_elected_soon(self) -> None:
        """Shorten the first election of a cluster with one member: there is no other to wait for."""
        if self._is_only_voter:
            log_info(
                self.log,
                "started as single-node; fast-forwarding election ticks",
                local_member_id=format_id(self.member_id),
                election_ticks=self.settings.election_ticks,
            )
            self.raft_loop.campaign_when_applied()

    async def publish(self, client_urls: tuple[str, ...], prepare: Preparation | None = None) -> None:
        """Publish this member in the cluster. Raise the error that ended the member, if it ends before that."""
        publishing = self.environment.loop.create_task(self._publish_after_replay(client_urls, prepare))
        self.fatal.add_done_callback(lambda _: publishing.cancel())
        try:
            await publishing
        except asyncio.CancelledError:
            if self.fatal.done():
                raise self.fatal.result() from None
            raise
        self.cluster.start(self.tasks)

    async def _publish_after_replay(self, client_urls: tuple[str, ...], prepare: Preparation | None) -> None:
        await self.replay.wait_ended()
        members = self.membership.get_members()
        is_founder = self.membership.find_member(self.member_id) is not None and not self.recovered.remotes
        is_first_start = is_founder and not any(member.client_urls for member in members)
        if prepare is not None:
            await prepare()
        began = asyncio.get_running_loop().time()
        await self.cluster.publish(self.settings.name, client_urls)
        self.auth.tokens.note_applied_until(began)
        if is_first_start:
            self.upkeep.space.history.on_cluster_began()
        self.tasks.start(self.upkeep.space.history.inherit(self.membership.get_members))

    async def refuse_requests(self) -> None:
        """Let another member lead, and answer all waiting and new requests with an error: the member stops."""
        if not self.raft_loop.has_failed:
            await self.cluster.leader_transfer.try_transfer_leadership()
        self.cluster.reconfiguration.stop()
        self.service.stop()
        await self._listener.end_calls()

    async def stop(self) -> None:
        """End all tasks, and wait until the last writes are on disk. Then only `close` may follow."""
        await self.tasks.close()
        self.periodic.stop()
        self.upkeep.stop()
        await self._wait_quiet()
        self.raft_loop.stop()
        await self.peers.network.close()
        await self.tasks.close()  # those that began meanwhile, such as a snapshot for a follower

    async def _wait_quiet(self) -> None:
        loop, raft_loop = self.environment.loop, self.raft_loop
        give_up = loop.time() + STOP_SECONDS_MAX
        while not (raft_loop.is_quiet and not self.snapshots.is_busy or raft_loop.has_failed):
            if self.snapshots.was_interrupted:  # later writes must not follow a snapshot that is not installed
                return
            if loop.time() > give_up:
                log_warn(self.log, "the disk did not finish in time; a restart finds what it has")
                return
            raft_loop.schedule()  # a pending snapshot continues with each turn, and ticks no longer cause turns
            await asyncio.sleep(0.001)

    def close(self) -> None:
        """Sync everything to disk and close the files."""
        self.passwords.close()
        self.environment.thread_wait.close()
        self.environment.disk.close()
        self.environment.snapshot_disk.close()
        self.snapshots.close()
        wal = self.recovered.wal
        try:
            commit = wal.encode_commit(self.raft.applied_index) if not self.raft_loop.has_failed else None
            if commit is not None:
                wal.persist(commit)
        finally:
            try:
                wal.close()
            finally:
                self.backend.close()

    def end(self, why: BaseException) -> None:
        """Ask for an orderly stop of the member. Only the first reason is kept."""
        if not self.fatal.done():
            self.fatal.set_result(why)

    # -- what happens to a member

    def after_turn(self, applied_index: int) -> bool:
        """All entries that can be applied now are applied: answer the requests and watches that wait for them."""
        return self._turn_end.run(applied_index, self._conf_state, self._listener)

    def on_leader_change(self, leader_id: int, *, is_self: bool) -> None:
        # Id 0 means no leader. A change counts once the new leader is known.
        if leader_id and self.leader_changes_seen:
            self.leader_change_times.append(self.environment.loop.time())
        self.leader_changes_seen += leader_id != 0
        self._leaderless_since = None if leader_id else self.environment.loop.time()
        self.service.on_leader_change(leader_id)
        self.reads.on_leader_change(leader_id)
        self.leases.on_leader_change(is_self=is_self)
        self.cluster.on_leader_change(leader_id, is_self=is_self)
        self.upkeep.on_leader_change(is_self=is_self)
        self._listener.on_status_change()

    def on_conf_change(self, entry: Entry) -> None:
        """Apply a change of the members."""
        applier = self.state.applier
        is_new = entry.index > applier.consistent_index
        result = applier.apply_conf_change(entry, self.raft.apply_conf_change)
        self.membership.check_voters(result.conf_state)
        self._conf_state = result.conf_state
        log_change(self.log, result, cluster_id=self.cluster_id, member_id=self.member_id, is_new=is_new)
        if result.member is not None:
            self.peers.sync()
            if result.kind == REMOVED:
                self.removals.on_applied(result.member_id, entry.index)
                self.cluster.failover.on_member_gone(result.member_id)
        self.cluster.reconfiguration.on_applied(result)
        self._listener.on_status_change()

    def _on_restored(self) -> None:
        """A snapshot from the leader replaced the whole state, including the cluster membership."""
        self._conf_state = self.raft.conf_state
        self.upkeep.compact()
        warn_if_near_quota(self.log, size_bytes=self.backend.size_bytes(), quota_bytes=self.quota.limit_bytes or 0)
        self.watches.restore()
        self.peers.sync()
        self._listener.write_events()
        self._listener.on_status_change()

    def _on_auth_switch(self) -> None:
        self._listener.on_status_change()
        if self.raft.leader_id:
            self._token_age.maybe_read()  # the first login may follow at once

    def _on_granted(self, ttl: int) -> None:
        self.leases.needs_timer = True
        self._count_lease(ttl)

    @isolated("the metric of leases")
    def _count_lease(self, ttl: int) -> None:
        self.metrics.lease_ttl_total.observe(ttl)

    def on_pause(self, work: str, seconds: float) -> None:
        self.pauses.note(work, seconds)

    def on_failure(self, error: BaseException) -> None:
        """The raft loop has stopped: answer nothing more, because the state in memory may not be on disk."""
        self.service.refuse_all()
        log_error(self.log, "the member stops", error=f"{type(error).__name__}: {error}")
        self._listener.on_failure()
        self.end(error)

    # -- time

    def _tick(self) -> None:
        self._core_wait.sample()
        self.heartbeat_delay.tick(self.environment.loop.time())
        # The export writes a copy of the store to our disk. The follower writes two, and may use the same disk.
        self.raft_loop.expect_disk_stalls(self.snapshots.is_copying() or self.snapshots.is_busy)
        self.raft_loop.tick()
        self.cluster.leader_placement.tick()

    def _propose_v2_sync(self) -> None:
        if not self.replay.is_running and self.settings.behavior.has_v2_api:
            self.v2_keys.propose_sync()

    def _run_slow_tasks(self) -> None:
        """An idle member runs this, too. So call only the parts that can have work."""
        now = self.environment.loop.time()
        self.service.expire(now)
        self.reads.expire(now)
        self.watches.tick(now, self.watches.holds_history and self.quota.is_mostly_used())
        self._listener.tick(now)
        self._end_leaderless(now)
        if self.auth.is_enabled and self.raft.leader_id:
            self._token_age.maybe_read()
        self.upkeep.tick(now)
        self._lease_clock.is_paused = self.leases.are_renewals_stalled
        if self.leases.needs_timer:
            self.leases.end_expired()

    def _end_leaderless(self, now: float) -> None:
        since = self._leaderless_since
        if since is not None and now - since > LEADERLESS_ELECTIONS_MAX * self.settings.election_timeout_seconds:
            self._leaderless_since = None
            self._listener.on_leaderless()
