"""Etcd: one running member, as a program of its own or embedded in another one.

    etcd = Etcd(config, log)
    await etcd.start()      # returns when the member has published itself and listens
    ...
    await etcd.stop()

A start: bind the ports (so that a port in use fails at once) -> choose, ask and open (start/) -> elect, publish
-> listen. A stop: report "not ready" -> transfer leadership -> close the client ports -> drain (drain.py) -> end the
remaining calls with status 14 -> finish the last writes, sync everything to disk.

What belongs to the whole process stays as it is: the program `etcd` tunes memory allocator and garbage collector
(cli/etcd), a member does not. `log` may be a logger of the host's (host_log.py).
"""

import asyncio
import logging
from collections.abc import Callable
from contextlib import AbstractContextManager, nullcontext
from dataclasses import replace
from typing import TYPE_CHECKING, Any

from etcdkit.base.display.reprs import describe
from etcdkit.base.errors import EtcdError
from etcdkit.base.host.memory_limit import default_budget_bytes, find_memory_limit
from etcdkit.base.host.processor import find_processor_fault
from etcdkit.base.ids import format_id
from etcdkit.base.invariant import InvariantError, StorageError
from etcdkit.base.log import log_info, log_warn
from etcdkit.base.log.start_progress import StartProgress
from etcdkit.base.loop.tasks import run_on_thread
from etcdkit.embed.advertised import with_real_ports
from etcdkit.embed.advertised_urls import warn_of_unspecified_urls
from etcdkit.embed.certificate_log import log_expiries
from etcdkit.embed.collector_pauses import watch_collections
from etcdkit.embed.drain import drain
from etcdkit.embed.first_election import shorten_first_election
from etcdkit.embed.host_log import member_logger
from etcdkit.embed.index_memory import measure_index
from etcdkit.embed.initial_root import InitialRoot, load_password
from etcdkit.embed.installation_watch import watch_installation
from etcdkit.embed.listeners import Listeners
from etcdkit.embed.member_files import warn_of_other_members
from etcdkit.embed.memory_lock import lock_memory
from etcdkit.embed.services import Services
from etcdkit.embed.settings.config import Config
from etcdkit.embed.settings.errors import StartError
from etcdkit.embed.settings.validate import check_server_settings
from etcdkit.embed.start.member_start import MemberStart
from etcdkit.embed.startup_log import log_closed, log_listeners, log_serving, log_starting
from etcdkit.embed.tls import MemberTls
from etcdkit.embed.traffic import checking_traffic
from etcdkit.embed.v2_guard import warn_of_hidden_v2
from etcdkit.server.consensus.loop import RaftLoop
from etcdkit.server.pauses import Pauses
from etcdkit.server.server import Server

if TYPE_CHECKING:
    from etcdkit.embed.tracing import MemberTracing


class Etcd:
    """One member and its listeners. Create it inside the running event loop.

    `Config` has the flags as fields; lists of URLs are tuples. `Config(enable_v2=True)` acts as an explicit
    `--enable-v2=true`. `etcdkit.base.log.silent_logger()` drops the log. In a cluster, `start` waits for a quorum.

    Differences from the `etcd` command:

    - While the program blocks the event loop, the member sends no heartbeats or responses.
    - It does not configure the garbage collector, the allocator, the limit of open files or the program's loggers. With
      a large store, pauses may be longer, and no watchdog reports them.
    - It only turns the collector off while it reads its key index, and hides its lists of keys from it.
    """

    def __init__(self, config: Config, log: logging.Logger) -> None:
        self.config = config
        self._log = log = member_logger(log)
        self._loop = asyncio.get_running_loop()
        self._listeners = Listeners(config, log, self._loop)
        self._progress = StartProgress()
        self._server: Server | None = None
        self._member_start: MemberStart | None = None  # exists before the server does
        self._services: Services | None = None
        self._tracing: MemberTracing | None = None
        self._is_stopped = False
        self._previous_exception_handler: Any = None
        self._is_watching_callbacks = False

    def __repr__(self) -> str:
        return describe(self, name=self.config.name, client_urls=self.config.advertise_client_urls)

    @property
    def server(self) -> Server:
        """The member's server. Raises RuntimeError before `start`."""
        if self._server is None:
            raise RuntimeError("the member was not started")
        return self._server

    @property
    def client_endpoints(self) -> list[str]:
        """Return `host:port` (the real port if 0 was requested) or `unix://...` of each client listener."""
        return self._listeners.client_endpoints

    @property
    def dashboard_urls(self) -> list[str]:
        """Return the addresses at which a browser on this machine opens the dashboard; none before `start`."""
        return list(self._listeners.dashboard_urls)

    async def start(self) -> None:
        """Recover, become ready and listen.

        Raise StorageError, StartError if the cluster refuses this member, or OSError if a port is not available.
        """
        if fault := find_processor_fault("etcd"):
            raise StartError(fault)
        log_listeners(self._log, self.config)
        warn_of_unspecified_urls(self._log, self.config)
        tls = MemberTls(self.config, self._log, self._loop)
        self._listeners.bind()
        self.config = with_real_ports(
            self.config, client_ports=self._listeners.client_ports, peer_ports=self._listeners.peer_ports
        )
        try:
            check_server_settings(self.config)
            with checking_traffic(self.config), self._progress.reporting(self._log):
                await self._start(tls)
        except BaseException as error:
            await self.stop()
            explained = self._member_start.explain_failed_start(error, self._server) if self._member_start else error
            if explained is not error:
                raise explained from error
            raise

    async def _start(self, tls: MemberTls) -> None:
        limit_bytes = self.config.memory_limit_bytes or find_memory_limit()
        budget_bytes = self.config.memory_budget_bytes or default_budget_bytes(limit_bytes)
        self.config = replace(self.config, memory_budget_bytes=budget_bytes, memory_limit_bytes=limit_bytes)
        config, log = self.config, self._log
        log_starting(log, config, member_initialized=config.has_wal)
        if config.enable_distributed_tracing:
            from etcdkit.embed.tracing import MemberTracing

            self._tracing = MemberTracing(config, log)
        if config.memory_mlock:
            lock_memory(log)
        password = load_password(config, log) if config.initial_root_password_file else None
        start = self._member_start = MemberStart(config, log, tls, self._listeners, self._progress)
        server = self._server = await start.open()
        start.before_raft(server)
        if server.settings.entries_per_snapshot != config.entries_per_snapshot:  # logged before `auto` was settled
            log_info(log, "using the default of this version", snapshot_count=server.settings.entries_per_snapshot)
        config = self.config = replace(config, behave_as=server.settings.behave_as)
        log_info(
            log,
            "starting etcd server",
            local_member_id=format_id(server.member_id),
            local_server_version=config.behavior.version,
            cluster_version=server.membership.version or "to_be_decided",
        )
        services = self._services = Services(server, config, tls, self._loop, self._tracing)
        self._watch_over_callbacks(server.raft_loop)
        with self._progress.step("checking for corruption"):  # nothing else in it takes long
            async with start.answering_during_check():
                await server.start(services.listener)
        self._listeners.connect(services.muxes)
        server.tasks.start(self._follow_replay(server))
        server.tasks.start(log_expiries(tls.find_expiries, log))
        server.tasks.start(tls.keep_connections())
        measure_index(server)
        start.watch_other_clusters(server)
        await self._listeners.listen_to_peers()
        log_serving(log, config, local_member_id=format_id(server.member_id))
        if config.initial_election_tick_advance:
            server.be_elected_soon()
            server.tasks.start(shorten_first_election(server))
        with services.starting():
            await self._listeners.listen_to_monitors()  # a liveness probe would kill a member that waits in silence
            prepare = None if password is None else InitialRoot(server, password).run
            await server.publish(config.advertise_client_urls, prepare)
            services.admit_calls()
            if not server.recovered.is_new:
                warn_of_other_members(config, server.membership.get_members(), log)
            warn_of_hidden_v2(server, config)
            await start.before_serving(server)
            await self._listeners.listen_to_clients()
        server.tasks.start(watch_installation(server.metrics, log))
        await start.finish(server)

    async def _follow_replay(self, server: Server) -> None:
        with self._progress.step("replaying the WAL"):
            while server.replay.is_running:
                self._progress.note(
                    applied_index=server.raft.applied_index, commit_index=server.recovered.hard_state.commit
                )
                await asyncio.sleep(server.settings.tick_seconds)

    def _watch_over_callbacks(self, raft_loop: RaftLoop) -> None:
        """Make exceptions of callbacks end the member; by default the loop only logs them."""
        previous = self._loop.get_exception_handler()

        def handle(loop: asyncio.AbstractEventLoop, context: dict[str, Any]) -> None:
            error = context.get("exception")
            if isinstance(error, InvariantError | StorageError):
                raft_loop.fail(error)
            if previous is not None:
                previous(loop, context)
            else:
                loop.default_exception_handler(context)

        self._loop.set_exception_handler(handle)
        self._is_watching_callbacks = True
        self._previous_exception_handler = previous

    async def wait_failed(self) -> BaseException:
        """Wait until the member cannot or must not continue (MemberRemoved); return the reason."""
        error = await asyncio.shield(self.server.fatal)
        assert self._member_start is not None
        return self._member_start.explain_failure(error, self.server)

    async def stop(self) -> None:
        """Answer the requests in progress, end all other calls, sync everything, close the files. Idempotent."""
        if self._is_stopped:
            return
        self._is_stopped = True
        try:
            await self._drain()
        finally:
            await self._close()
            if self._tracing is not None:
                await run_on_thread(self._tracing.export.close)

    async def _drain(self) -> None:
        """The peer ports stay open, because requests need raft. The metrics ports stay open for readiness probes."""
        server, services = self._server, self._services
        if server is None or services is None or server.fatal.done():
            return
        services.report_not_ready()
        await server.cluster.leader_transfer.hand_over()
        self._listeners.close_to_clients()
        await drain(services, server.fatal, self._log)

    async def _close(self) -> None:
        self._listeners.close()
        server, services = self._server, self._services
        if server is None or self._member_start is None:
            return
        await server.refuse_requests()
        if services is not None:
            services.close_gracefully()
        await server.stop()
        if services is not None:
            services.abort()
        try:
            server.close()
        finally:
            self._member_start.on_closed(server)
        if self._is_watching_callbacks:
            self._loop.set_exception_handler(self._previous_exception_handler)
        log_closed(self._log, self.config)


async def serve(
    config: Config,
    log: logging.Logger,
    *,
    on_ready: Callable[[], None],
    until: asyncio.Event,
    watch: Callable[[Pauses], AbstractContextManager[object]] = nullcontext,
    greet: Callable[[Etcd], None] | None = None,
) -> None:
    """Run a member until `until` is set. `watch` may report further pauses while it serves.

    `greet` is called with the member, after `on_ready`.

    Raise the error that stopped it before that: StorageError, OSError, InvariantError, MemberRemoved.
    """
    etcd = Etcd(config, log)
    await etcd.start()
    on_ready()
    if greet is not None:
        greet(etcd)
    stopping = asyncio.ensure_future(until.wait())
    failing = asyncio.ensure_future(etcd.wait_failed())
    try:
        with watch_collections(etcd.server.pauses), watch(etcd.server.pauses):
            await asyncio.wait({stopping, failing}, return_when=asyncio.FIRST_COMPLETED)
        if failing.done():
            raise failing.result()
    finally:
        stopping.cancel()
        failing.cancel()
        try:
            await etcd.stop()
        except EtcdError as error:
            log_warn(log, "stopping failed", error=str(error))
