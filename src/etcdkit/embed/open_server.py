"""Opens a member's files and builds its server with the real environment: disk, clocks, sockets.

    files -> recover -> WAL, v2 store, backend -> server.Server

It does not listen; `embed.etcd` does.
"""

from __future__ import annotations

import asyncio
import logging
import random
import time
from collections.abc import Callable
from contextlib import ExitStack
from typing import Final

from etcdkit.base.invariant import LogRefused
from etcdkit.embed.member_files import (
    check_log_not_missing,
    check_same_cluster,
    check_same_history,
    check_v2_content,
    check_v2_flags,
    has_unlogged_data,
    making_store,
    open_backend,
    with_way_out,
)
from etcdkit.embed.replaced_store import write_marks
from etcdkit.embed.settings.compaction_retention import read_compaction_retention
from etcdkit.embed.settings.config import Config
from etcdkit.embed.tls import MemberTls
from etcdkit.server.bootstrap.own_version import settle_version
from etcdkit.server.bootstrap.recover import (
    Folders,
    Identity,
    Recovered,
    check_backend,
    commit_applied,
    force,
    prepare_backend,
    recover,
)
from etcdkit.server.bootstrap.voters import settle_voters
from etcdkit.server.consensus.disk_thread import DiskThread
from etcdkit.server.core_wait import read_waited_seconds
from etcdkit.server.environment import Environment
from etcdkit.server.repair.data_dir import DataDir
from etcdkit.server.server import Server
from etcdkit.server.upkeep.compaction_policy import Compactor, make_compactor
from etcdkit.server.upkeep.quota_warning import warn_if_near_quota
from etcdkit.storage.backend import Backend
from etcdkit.storage.bolt.import_bolt import has_store
from etcdkit.storage.wal.files import storage_errors
from etcdkit.transport.http1.fetch import fetch
from etcdkit.transport.peer import PeerIdentity, PeerNetwork, Receiver, Timeouts

# Upstream's peerDialTimeout: one second for the connection, plus an election timeout.
DIAL_SECONDS_BASE: Final = 1.0


def open_server(
    config: Config,
    log: logging.Logger,
    loop: asyncio.AbstractEventLoop,
    identity: Identity | None = None,
    tls: MemberTls | None = None,
) -> Server:
    """Recover the data directory and build a server from it. Raise StorageError.

    `identity` is the result of `decide_identity`; without it, a new member forms a cluster of its own. Without `tls`,
    other members are reached without TLS.
    """
    folders = Folders(member=config.member_path, wal=config.wal_path)
    wakers: list[Callable[[], None]] = []

    def wake() -> None:
        """Wake the event loop. Called on the backend's worker thread."""
        for waker in wakers:
            loop.call_soon_threadsafe(waker)

    try:
        config, recovered, backend = open_files(config, log, folders, identity or _identity(config), wake)
    except LogRefused as error:
        raise with_way_out(error, folders) from error
    disk = DiskThread(loop)
    environment = Environment(
        loop=loop,
        wall_ns=time.time_ns,
        stopwatch=time.perf_counter,
        waited_for_core=read_waited_seconds,
        random=random.Random(),
        disk=disk,
        connect=lambda receiver: _connect(config, loop, recovered, receiver, folders, tls, log),
        fetch=fetch if tls is None else tls.fetch,
        log=log,
    )
    try:
        server = Server(environment, config, recovered, backend, _make_compactor(config, loop.time()))
    except BaseException:
        disk.close()
        recovered.wal.close()
        backend.close()
        raise
    wakers.append(server.raft_loop.schedule)
    return server


def open_files(
    config: Config, log: logging.Logger, folders: Folders, identity: Identity, wake: Callable[[], None]
) -> tuple[Config, Recovered, Backend]:
    """Recover the member of `folders`, open its backend, and settle its version in the settings that are returned.

    `wake` is called on the backend's worker thread.

    If the files are refused, the store or log that was made for them is removed: it would get the next start refused.
    """
    data_dir = DataDir(folders.member.parent, folders.wal)
    check_log_not_missing(data_dir, identity)
    recovered = recover(folders, identity, unsafe_no_fsync=config.unsafe_no_fsync)
    # After a failure, the backend is closed, then a new store is removed, and only then the log is unlocked.
    with ExitStack() as locked, ExitStack() as made, ExitStack() as opened:
        locked.callback(recovered.wal.discard if recovered.is_new else recovered.wal.close)
        check_same_cluster(recovered, identity.cluster_id)
        had_store = has_store(folders.member)
        if not had_store:
            with storage_errors(f"cannot open the store {data_dir.store}"):
                made.enter_context(making_store(data_dir))
        backend = open_backend(config, folders, recovered, log, wake)
        opened.callback(backend.close)
        check_backend(recovered, backend)
        if had_store:  # etcd 3.4 and etcd's `backup` may leave another term in a bbolt file
            check_same_history(recovered, backend)
        data_dir.check_store_belongs()
        config = settle_version(config, recovered, backend)
        if not config.behavior.has_v2_api:
            check_v2_flags(config)
        if config.behavior.has_v2_api or config.may_drop_v2_content:
            check_v2_content(recovered, config.v2_deprecation, log)
        settle_voters(recovered, backend, config.behavior)
        if config.force_new_cluster and not recovered.is_new:
            force(recovered)
        recovered.hard_state = commit_applied(recovered.hard_state, backend.consistent_index)
        prepare_backend(backend)
        if not had_store and not recovered.is_new:
            warn_if_near_quota(log, size_bytes=backend.size_bytes(), quota_bytes=config.quota_bytes)
        if has_unlogged_data(data_dir, recovered):
            recovered.is_snapshot_unsaved = True
        write_marks(data_dir)
        opened.pop_all()
        locked.pop_all()
    return config, recovered, backend


def _connect(
    config: Config,
    loop: asyncio.AbstractEventLoop,
    recovered: Recovered,
    receiver: Receiver,
    folders: Folders,
    tls: MemberTls | None,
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
        snap_directory=str(folders.snap),
        logger=log,
        rng=random.Random(),
        timeouts=Timeouts(
            read_seconds=config.raft_read_seconds,
            write_seconds=config.raft_write_seconds,
            dial_seconds=DIAL_SECONDS_BASE + config.election_timeout_seconds,
        ),
        tls=None if tls is None else tls.client_of_peers,
    )


def _make_compactor(config: Config, now: float) -> Compactor | None:
    wanted = read_compaction_retention(config)
    return make_compactor(period_seconds=wanted.period_seconds, revisions=wanted.revisions, now=now)


def _identity(config: Config) -> Identity:
    return Identity(
        name=config.name,
        initial_advertise_peer_urls=config.initial_advertise_peer_urls,
        initial_cluster_token=config.initial_cluster_token,
    )
