"""Opens a member's files and builds its server with the real environment: disk, clocks, sockets.

    files -> plan -> recover -> WAL, v2 store, backend -> server.Server

It does not listen; `embed.etcd` does.
"""

import asyncio
import logging
import random
import time
from collections.abc import Callable
from contextlib import ExitStack
from functools import partial

from etcdkit.base.invariant import LogRefused
from etcdkit.base.log.start_progress import StartProgress
from etcdkit.embed.member_files import (
    check_v2_content,
    check_v2_flags,
    open_backend,
)
from etcdkit.embed.settings.compaction_retention import read_compaction_retention
from etcdkit.embed.settings.config import Config
from etcdkit.embed.tls import MemberTls
from etcdkit.server.bootstrap.cluster_records import ClusterRecords
from etcdkit.server.bootstrap.force_new_cluster import force_new_cluster, is_bump_due
from etcdkit.server.bootstrap.hard_state import complete_hard_state
from etcdkit.server.bootstrap.own_version import settle_version
from etcdkit.server.bootstrap.recover import (
    Identity,
    Recovered,
    check_backend,
    commit_applied,
    prepare_backend,
    recover,
)
from etcdkit.server.bootstrap.voters import settle_voters
from etcdkit.server.consensus.disk_thread import DiskThread
from etcdkit.server.core_wait import ThreadWait
from etcdkit.server.datadir.layout import DataDir
from etcdkit.server.datadir.plan import Action, Plan
from etcdkit.server.datadir.store_id import read_id_file
from etcdkit.server.environment import Environment
from etcdkit.server.server import Server
from etcdkit.server.space.record import SpaceFile
from etcdkit.server.upkeep.compaction_policy import Compactor, make_compactor
from etcdkit.server.upkeep.quota_warning import warn_if_near_quota
from etcdkit.state.v2store import V2Store
from etcdkit.storage.backend.backend import Backend
from etcdkit.storage.rescue_command import rescue_advice
from etcdkit.storage.volume_plan import measure_volumes
from etcdkit.transport.peer import PeerIdentity, PeerNetwork, Receiver, Timeouts


def open_server(
    config: Config,
    log: logging.Logger,
    loop: asyncio.AbstractEventLoop,
    plan: Plan,
    identity: Identity,
    tls: MemberTls,
    progress: StartProgress,
) -> Server:
    """Carry out the plan, and build a server from the files. Raise StorageError."""
    data_dir = DataDir(config.data_path, config.wal_path)
    wakers: list[Callable[[], None]] = []

    def wake() -> None:
        """Wake the event loop. Called on the backend's worker thread."""
        for waker in wakers:
            loop.call_soon_threadsafe(waker)

    try:
        with progress.step("opening the store"):
            config, recovered, backend = open_files(config, log, plan, identity, wake, progress)
    except LogRefused as error:
        raise LogRefused(f"{error}. {rescue_advice(data_dir.path, data_dir.separate_wal)}") from error
    disk, snapshot_disk = DiskThread(loop), DiskThread(loop)
    environment = Environment(
        loop=loop,
        wall_ns=time.time_ns,
        stopwatch=time.perf_counter,
        thread_wait=ThreadWait(),
        random=random.Random(),
        disk=disk,
        snapshot_disk=snapshot_disk,
        connect=lambda receiver: _connect(config, loop, recovered, receiver, data_dir, tls, log),
        fetch=tls.fetch,
        log=log,
        start_progress=progress,
        space_record=SpaceFile(data_dir.space_record, read_id_file(data_dir.id_file).store_id.decode(), log),
        measure_volumes=partial(measure_volumes, data_dir.snap, data_dir.wal),
    )
    try:
        if is_bump_due(recovered):
            from etcdkit.server.bootstrap.forced_bump import bump_in_place  # a usual start does not need it

            bump_in_place(environment, config, recovered, backend, data_dir)
        server = Server(environment, config, recovered, backend, _make_compactor(config, loop.time()))
    except BaseException:
        disk.close()
        snapshot_disk.close()
        recovered.wal.close()
        backend.close()
        raise
    wakers.append(server.raft_loop.schedule)
    return server


def open_files(
    config: Config,
    log: logging.Logger,
    plan: Plan,
    identity: Identity,
    wake: Callable[[], None],
    progress: StartProgress | None = None,
) -> tuple[Config, Recovered, Backend]:
    """Recover the member, settle its version in the settings that are returned, and only then open its backend.

    `wake` is called on the backend's worker thread.

    If the files are refused, a log that was made for them is removed: it would get the next start refused.
    """
    recovered = recover(plan, identity, unsafe_no_fsync=config.unsafe_no_fsync)
    with ExitStack() as opened:
        opened.callback(recovered.wal.discard if recovered.is_new else recovered.wal.close)
        records = ClusterRecords(plan)
        config = check_against_files(config, recovered, records, log)
        backend = open_backend(config, plan, log, wake, progress)
        opened.callback(backend.close)
        check_backend(recovered, backend)
        records.apply_to(backend)
        recovered.hard_state = commit_applied(recovered.hard_state, backend.consistent_index)
        if (config.force_new_cluster and not recovered.is_new) or is_bump_due(recovered):
            membership = recovered.make_membership(V2Store(), backend, learners_max=config.max_learners)
            force_new_cluster(recovered, membership)
        recovered.hard_state = complete_hard_state(
            recovered.wal, recovered.hard_state, recovered.entries, recovered.snapshot.term
        )
        prepare_backend(backend)
        if plan.action == Action.IMPORT and not recovered.is_new:
            warn_if_near_quota(log, size_bytes=backend.size_bytes(), quota_bytes=config.quota_bytes)
        if plan.has_unlogged_data:  # upstream would replay such a log into an empty database, unless it has a snapshot
            recovered.is_snapshot_unsaved = True
        opened.pop_all()
    return config, recovered, backend


def check_against_files(config: Config, recovered: Recovered, records: ClusterRecords, log: logging.Logger) -> Config:
    """Return the settings with their version. Raise StartError or StorageError. No file is changed."""
    config = settle_version(config, recovered, records.as_store())
    if not config.behavior.has_v2_api:
        check_v2_flags(config)
    if config.behavior.has_v2_api or config.may_drop_v2_content:
        check_v2_content(recovered, config.v2_deprecation, log)
    settle_voters(recovered, records.as_store(), config.behavior)
    return config


def _connect(
    config: Config,
    loop: asyncio.AbstractEventLoop,
    recovered: Recovered,
    receiver: Receiver,
    data_dir: DataDir,
    tls: MemberTls,
    log: logging.Logger,
) -> PeerNetwork:
    return PeerNetwork(
        loop=loop,
        identity=PeerIdentity(
            member_id=recovered.member_id,
            cluster_id=recovered.cluster_id,
            peer_urls=config.initial_advertise_peer_urls,
            server_version=config.behavior.version,
        ),
        receiver=receiver,
        snap_directory=str(data_dir.snap),
        logger=log,
        rng=random.Random(),
        timeouts=Timeouts(
            read_seconds=config.raft_read_seconds,
            write_seconds=config.raft_write_seconds,
            dial_seconds=config.peer_dial_seconds,
        ),
        tls=tls.client_of_peers,
    )


def _make_compactor(config: Config, now: float) -> Compactor | None:
    wanted = read_compaction_retention(config)
    return make_compactor(period_seconds=wanted.period_seconds, revisions=wanted.revisions, now=now)
