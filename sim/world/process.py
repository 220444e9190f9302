"""One process of a simulated member: the shipped server on a virtual loop, disk and network.

    disk -> replay -> server.Server          storage, time and network are virtual, all else is the shipped code

It does what embed.open_server and embed.etcd do: opens the files, builds the environment, starts and stops the server.
"""

import logging
import random
from collections.abc import Callable, Sequence
from contextlib import suppress
from dataclasses import asdict, replace
from functools import partial
from typing import Any, Final

from etcdkit.base.behavior import AUTO
from etcdkit.base.errors import EtcdError, LeaseNotFound, Stopped
from etcdkit.base.invariant import EntriesLost, MemberRemoved
from etcdkit.embed.peer_api import build_peer_api
from etcdkit.pb import rpc_pb2
from etcdkit.pb.raft_values import Message, Snapshot
from etcdkit.server.bootstrap.hard_state import complete_hard_state
from etcdkit.server.bootstrap.own_version import settle_version
from etcdkit.server.bootstrap.recover import Recovered, check_backend, commit_applied, prepare_backend
from etcdkit.server.bootstrap.voters import settle_voters
from etcdkit.server.environment import Environment
from etcdkit.server.requests.listener import ApiListener
from etcdkit.server.server import Preparation
from etcdkit.server.settings import ServerSettings
from etcdkit.server.upkeep.compaction_policy import make_compactor
from etcdkit.state.apply.applier import Result
from etcdkit.state.mvcc.answer import SLICE_KVS, Answer
from etcdkit.state.mvcc.txn import is_txn_serializable
from etcdkit.state.mvcc.validate import check_txn_request
from etcdkit.state.request.auth_info import AuthInfo
from etcdkit.state.v2store import V2Store
from etcdkit.storage.wal import WalContents
from etcdkit.transport.peer import Receiver
from sim.faults.cues import Rare
from sim.settings import REVISIONS_KEPT, Settings
from sim.workloads.read_crowds import ReadCrowds
from sim.workloads.requests import (
    ClientOperation,
    LeaseQuery,
    Put,
    Renew,
    V2Call,
    is_serializable,
    reads_keys,
    to_proposal,
    to_request_v2,
)
from sim.world.backend import RECORD_BYTES, Database, Tables
from sim.world.backend_jobs import JobBackend
from sim.world.clock import ProcessKilled, ProcessLoop, as_any
from sim.world.context import Context
from sim.world.disk import Disk
from sim.world.disk_queue import DiskQueue
from sim.world.http import Application
from sim.world.peers import VirtualPeers
from sim.world.server import ObservedServer
from sim.world.wal import DiskFailure, VirtualSnapshotter, VirtualWal
from sim.world.watches import open_streams

TXN_OPS_MAX: Final = 128

# Log lines of members are dropped: the trace says more.
SILENT_LOG: Final = logging.Logger("simulator", logging.CRITICAL + 1)


class SimulatedProcess:
    """See the top of the file. `incarnation` is the number of this process in the run: a restart gets a new one."""

    def __init__(
        self,
        context: Context,
        member_id: int,
        incarnation: int,
        disk: Disk,
        rng: random.Random,
        on_exit: Callable[[SimulatedProcess], None],
    ) -> None:
        self.member_id = member_id
        self.incarnation = incarnation
        self.disk = disk
        self._context = context
        self._on_exit = on_exit  # called when the process ends by itself
        self._rng = rng
        self.sync_factor = 1.0  # above 1: the disk is slow
        self.is_removed = self.is_stopping = False
        self.prepare: Preparation | None = None  # may be set before `start`
        self._application: Application | None = None
        self.peers: VirtualPeers | None = None
        skew = context.settings.clock_skew
        self.loop = ProcessLoop(
            context.schedule, rate=1.0 + skew * (2 * rng.random() - 1), on_killed=lambda: on_exit(self)
        )
        self.disk_queue = DiskQueue(self.loop, self._sync_seconds, is_busy=context.settings.is_disk_busy)
        # A `.snap` file takes two syncs: its own, and that of its folder.
        self.snapshot_queue = DiskQueue(self.loop, lambda: self._sync_seconds() + self._sync_seconds(), is_busy=False)
        self.loop.enter(self._open)
        self.watches = open_streams(self.server, self.loop, random.Random(rng.random()))
        self.crowds = ReadCrowds(self.server.observed, random.Random(rng.random()))

    @property
    def number(self) -> int:
        """The number in its name and its client URL."""
        return self.member_id

    # -- start

    def _open(self) -> None:
        """Recover the files and build the server, as embed.open_server does."""
        context, settings = self._context, self._context.settings
        recovered = self._recover()
        behave_as = context.behave_as.get(self.member_id, context.behave_as.get(0, AUTO))
        given = _server_settings(settings, self.number, behave_as, self._rng)
        own = settle_version(given, recovered, self.backend)
        settle_voters(recovered, self.backend, own.behavior)
        context.announced[self.member_id] = own.behavior.version
        environment = Environment(
            loop=as_any(self.loop),
            wall_ns=context.schedule.wall_ns,
            stopwatch=lambda: self.wal.spent_seconds + self.server.applier.spent_seconds,
            random=random.Random(self._rng.random()),
            disk=as_any(self.disk_queue),
            snapshot_disk=as_any(self.snapshot_queue),
            connect=self._connect,
            fetch=partial(context.http.fetch, self.member_id, self.loop),
            log=SILENT_LOG,
            space_record=self.disk.space_record,
            # With 1, the few keys of a run need many slices. Members must agree, however they slice their work.
            slice_kvs=self._rng.choice((1, 1, SLICE_KVS)),
        )
        self.server = ObservedServer(
            context,
            environment,
            own,
            recovered,
            self.backend,
            make_compactor(period_seconds=settings.auto_compaction_seconds, revisions=0, now=self.loop.time()),
            self.disk,
        )
        # Only now: the recovery writes to the log before there is a server.
        self.wal.on_commit_noted, self.wal.on_synced = self._check_noted_commit, self.server.applier.report
        observer = self.server.observer
        self.wal.on_entries, self.wal.on_snapshot_saved = observer.on_write, observer.on_snapshot_saved
        if settings.replay_seconds and recovered.hard_state.term > 1:  # a new cluster has nothing to replay
            log = range(recovered.snapshot.index + 1, self.server.raft.last_index + 1)
            self.server.applier.slow_down(
                log, settings.replay_seconds * self._rng.choice((0.0, 0.3, 1.0)), self.loop.time
            )
        self.wal.fails_instead = settings.has_failing_disks
        if context.faults.forgets_index:
            self.server.state.applier._consistent_index = recovered.snapshot.index

    def _recover(self) -> Recovered:
        disk, faults, settings = self.disk, self._context.faults, self._context.settings
        snapshot = disk.find_start()
        log = disk.open_log(snapshot)
        if not faults.trusts_unsynced_log:
            disk.sync()  # records that a power cut can still take must not be trusted
        self.wal = VirtualWal(
            disk,
            log,
            snapshot,
            faults,
            sync_seconds=self._stand_still,
            on_commit_noted=partial(self._context.history.check_committed, self.member_id),
        )
        self.backend = JobBackend(
            disk,
            interval_seconds=settings.commit_interval_seconds,
            commit_seconds=settings.commit_seconds,
            congested_steps=settings.congested_steps,
        )
        self._name_rare_states(snapshot, log.contents)
        if snapshot.index > self.backend.consistent_index:
            # The crash came after the snapshot's WAL record, and before the new database replaced the old one.
            self.backend.replace(Database([table.copy() for table in disk.received[snapshot.index]]))
        recovered = Recovered(
            member_id=self.member_id,
            cluster_id=disk.cluster_id,
            wal=as_any(self.wal),
            snapshotter=as_any(VirtualSnapshotter(self.wal, disk)),
            snapshot=snapshot,
            hard_state=log.contents.hard_state,
            entries=log.contents.entries,
            v2store=V2Store(),
            is_new=False,
            remotes=disk.remotes,
        )
        if not snapshot.is_empty():
            recovered.v2store.recovery(snapshot.data)
        check_backend(recovered, self.backend)
        recovered.hard_state = commit_applied(recovered.hard_state, self.backend.consistent_index)
        recovered.hard_state = complete_hard_state(
            recovered.wal, recovered.hard_state, recovered.entries, recovered.snapshot.term
        )
        prepare_backend(self.backend)
        if faults.forgets_vote:
            recovered.hard_state.vote = 0
        return recovered

    def _name_rare_states(self, snapshot: Snapshot, log: WalContents) -> None:
        give, applied = partial(self._context.cues.give, self.member_id), self.backend.consistent_index
        if snapshot.index > applied:
            give(Rare.RESTART_IN_INSTALL)
        if applied > log.hard_state.commit:
            give(Rare.RESTART_BEFORE_COMMIT)
        torn = [change for change in log.entries.conf_changes() if change.index > max(applied, log.hard_state.commit)]
        if len(torn) > 1:
            give(Rare.RESTART_WITH_TORN_CHANGES if torn[-1].term > 1 else Rare.RESTART_WITH_TORN_FOUNDING)

    def _connect(self, receiver: Receiver) -> Any:
        self.peers = VirtualPeers(
            self.member_id,
            receiver,
            self._context.network,
            self.loop,
            self.disk,
            on_send=lambda messages: self.server.observer.on_send(messages),
            stepping=lambda message: self.server.observer.stepping(message),
            versions=self._context.announced,
            are_upstream=self._context.settings.poses_as_upstream,
        )
        return self.peers

    def start(self) -> None:
        """Start the server, as embed.etcd does."""
        listener = ApiListener(
            deliver=self._deliver,
            write_events=self.watches.write,
            tick=lambda now: self.watches.on_tick(now, self.server.quota.is_mostly_used()),
            find_accounts=self.crowds.find_accounts,
            on_failure=lambda: None,
            recheck=lambda call_id: None,
        )
        self.loop.enter(lambda: self.loop.create_task(self._run(listener)))

    async def _run(self, listener: ApiListener) -> None:
        server = self.server
        server.fatal.add_done_callback(self._end)
        await server.start(listener)
        server.be_elected_soon()
        with suppress(Stopped, DiskFailure):
            await server.publish((f"http://member-{self.number}:2379",), self.prepare)

    def _end(self, fatal: Any) -> None:
        if isinstance(fatal.result(), MemberRemoved):
            self.is_removed = True
            self._on_exit(self)
        elif isinstance(fatal.result(), EntriesLost):
            self._on_exit(self)
        elif isinstance(fatal.result(), DiskFailure):
            if self.is_stopping:  # it may be waiting for a leader transfer
                self._on_exit(self)
            else:
                self.stop()

    @property
    def application(self) -> Application:
        """The endpoints of the peer port."""
        if self._application is None:
            self._application = self._build_application()
        return self._application

    def _build_application(self) -> Application:
        return build_peer_api(self.server)

    # -- time

    def _sync_seconds(self) -> float:
        return self._context.settings.sync_seconds * self.sync_factor * (0.5 + self._rng.random())

    def _stand_still(self) -> float:
        """Return how long a sync takes now. On the loop it blocks the process for that time."""
        if self.disk_queue.is_working:
            # The queue has waited already. Only a member that watches its disk is told for how long.
            return self.disk_queue.worked_seconds if self._context.settings.slow_disk_handover_seconds else 0.0
        seconds = self.disk_queue.hang_seconds
        if self.sync_factor > 1:
            seconds += self._sync_seconds()
        self.loop.stand_still(seconds)
        return seconds

    def hang(self, seconds: float, *, with_store: bool) -> None:
        """Let the WAL's disk finish nothing for `seconds`; `with_store`: that of the store and `.snap` files, too."""
        self.disk_queue.hang(seconds)
        if with_store:
            self.snapshot_queue.hang(seconds)
            self.backend.hang_until(self.loop.time() + seconds)

    # -- clients

    def submit(self, operation: ClientOperation) -> None:
        """Take a client's request; the result goes to `on_result` with the operation number."""
        self.loop.enter(self.server.raft_loop.guard, lambda: self._submit(operation))

    def _submit(self, operation: ClientOperation) -> None:
        number, service = operation.number, self.server.service
        auth = self.server.auth
        auth_info = AuthInfo(operation.user, auth.revision) if auth.is_enabled else None
        if auth_info is not None:
            operation.login = (auth_info.username, auth_info.revision)
        if isinstance(operation.request, Renew | LeaseQuery):
            self._submit_lease_call(operation, operation.request)
            return
        self.server.observer.on_request(operation)
        if isinstance(operation.request, V2Call):
            service.submit_v2(number, to_request_v2(operation.request))
        else:
            kind, message = to_proposal(operation.request)
            if reads_keys(operation.request):
                submit = partial(self._submit_read, message, auth_info)
                if not is_serializable(operation.request):
                    self.crowds.maybe_gather(submit)
                submit(number)
                return
            body = message.SerializeToString()
            request: object = message
            if isinstance(message, rpc_pb2.TxnRequest):
                request = check_txn_request(message, TXN_OPS_MAX)
            service.submit(number, kind, request, body, auth_info)
        waiting = service._waiting
        request_id = next(reversed(waiting), 0)
        if waiting.get(request_id) == number:  # it was not refused
            self._context.history.authors[request_id] = number
        if self._context.faults.acknowledges_early and isinstance(operation.request, Put):
            self._context.on_result(number, Answer(self.server.store.current_revision + 1, b""))

    def _submit_read(self, message: Any, auth_info: AuthInfo | None, call_id: int) -> None:
        reads = self.server.reads
        if isinstance(message, rpc_pb2.RangeRequest):
            reads.submit_range(call_id, message, auth_info)
        else:
            plan = check_txn_request(message, TXN_OPS_MAX)
            reads.submit_readonly_txn(call_id, plan, serializable=is_txn_serializable(plan), auth_info=auth_info)

    def _submit_lease_call(self, operation: ClientOperation, request: Renew | LeaseQuery) -> None:
        server, renewer = self.server, self.server.leases.renewer

        def answer(ttl: int | EtcdError) -> None:
            server.observer.leases.check_answer(operation, request, ttl)
            self._context.on_result(operation.number, ttl if isinstance(ttl, EtcdError) else Answer(0, b"%d" % ttl))

        async def query() -> None:
            response = await renewer.time_to_live(rpc_pb2.LeaseTimeToLiveRequest(ID=request.lease, keys=True))
            answer(response.TTL if response.grantedTTL else LeaseNotFound())  # the API tells both in the same way

        if isinstance(request, LeaseQuery):
            server.tasks.start_request(query(), answer)
        else:
            (renewer.renew_soon if request.is_periodic else renewer.renew)(request.lease, answer)

    def _deliver(self, answers: Sequence[tuple[int, Result]]) -> None:
        for number, result in answers:
            self.server.observer.on_result(number, result)
            self._context.on_result(number, result)

    # -- the network

    def receive(self, message: Message, tables: Tables | None) -> None:
        self.loop.enter(self._receive, message, tables)

    def _receive(self, message: Message, tables: Tables | None) -> None:
        assert self.peers is not None
        if self.server.raft_loop.has_failed:  # it exits in this moment, and the rules of a step do not hold for it
            return
        if not self.peers.receive(message, tables):
            self._context.network.tell_removed(self.member_id, message.from_)

    def report_unreachable(self, member_id: int) -> None:
        self.loop.enter(self.server.raft_loop.report_unreachable, member_id)

    def report_unsent(self, proposal: Message) -> None:
        self._context.history.attempts.note_unsent(proposal.entries, proposal.term)
        self.loop.enter(self.server.peers.report_unsent, proposal)

    def report_down(self, member_id: int) -> None:
        self.loop.enter(self._report_down, member_id)

    def _report_down(self, member_id: int) -> None:
        with self.server.observer.timers.losing(member_id):
            self.server.peers.report_down(member_id)

    def disconnected(self, member_id: int) -> None:
        assert self.peers is not None
        self.loop.enter(self.peers.disconnected, member_id)

    def learn_of_removal(self) -> None:
        """Another member refuses our messages: this one was removed from the cluster."""
        assert self.peers is not None
        self.loop.enter(self.peers.receiver.on_removed_here)

    def _check_noted_commit(self, index: int, term: int) -> None:
        self.server.observer.look()
        self._context.history.check_committed(self.member_id, index, term)

    # -- stop

    def stop(self) -> None:
        """Begin an orderly stop, as embed.etcd does. The process may still be killed in the meantime."""
        self.is_stopping = True
        self.loop.enter(lambda: self.loop.create_task(self._stop()))

    async def _stop(self) -> None:
        try:
            await self.server.refuse_requests()
            await self.server.stop()
            self.server.close()
        except ProcessKilled, DiskFailure:  # a task keeps the exception to itself
            pass
        self._on_exit(self)

    def kill(self, *, power: bool) -> int:
        """Kill the process. `power`: data that is not synced is lost, too. Return how many sectors were lost."""
        self.loop.kill()
        if self.wal.tear != 0 and self._rng.random() < 0.5:  # 0: it has just died in that job
            self.disk_queue.interrupt(self.wal, self._rng.randrange(4))
        if self.backend.is_committing() and self._rng.random() < 0.5:
            self.backend.finish_commit()
        self.disk.database.roll_back()
        return self.disk.lose_power(self._rng) if power else 0


class ShortRunSettings(ServerSettings):
    """No flag lets the space guard keep fewer revisions."""

    @property
    def revisions_kept(self) -> int:
        return REVISIONS_KEPT


class ImpatientSettings(ShortRunSettings):
    """No flag shortens the timeout of requests so much."""

    @property
    def request_timeout_seconds(self) -> float:
        return 2.0


def _server_settings(settings: Settings, number: int, behave_as: str, rng: random.Random) -> ServerSettings:
    """Return the shipped settings, with limits so low that a short run reaches them."""
    common = (ImpatientSettings if settings.has_short_timeouts else ShortRunSettings)(
        name=f"m{number}",
        behave_as=behave_as,
        avoid_leadership=number in settings.avoiding_leadership,
        slow_disk_handover_seconds=settings.slow_disk_handover_seconds,
        snapshot_count=settings.snapshot_count,
        snapshot_catchup_entries=settings.catchup_entries,
        pre_vote=settings.pre_vote,
        quota_backend_bytes=RECORD_BYTES * settings.quota_records or -1,
        strict_reconfig_check=settings.strict_reconfig_check,
        compaction_batch_limit=3,
        compaction_sleep_interval_seconds=0.02,
        watch_progress_notify_interval_seconds=1.0,
        enable_lease_checkpoint=settings.lease_checkpoints,
        enable_lease_checkpoint_persist=settings.lease_checkpoints,
        compact_hash_check_enabled=settings.corruption_checks,
        compact_hash_check_time_seconds=2.0,
        corrupt_check_time_seconds=3.0 if settings.corruption_checks else 0.0,
    )
    common = replace(common, reclaim_space_at_percent=100) if settings.has_reclaim_flag else common
    flags = settings.choose_flags(number, rng)
    return common if flags is None else replace(common, **asdict(flags))
