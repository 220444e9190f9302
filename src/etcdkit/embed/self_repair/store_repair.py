"""Repairs a corrupt or missing store before the member starts: from its own log, or else from a peer."""

from __future__ import annotations

import asyncio
import random
import time

from etcdkit.base.log import log_warn
from etcdkit.embed.auto_join.steps import MustWait, repeat
from etcdkit.embed.sd_notify import extending_start
from etcdkit.embed.self_repair import files
from etcdkit.embed.self_repair.context import RepairContext
from etcdkit.embed.self_repair.download import Download, NoDonors
from etcdkit.embed.self_repair.lost_log import build_waiting_app
from etcdkit.embed.self_repair.receiver import Inbox, RepairPort
from etcdkit.pb.raft_values import Message
from etcdkit.server.datadir import old_layout
from etcdkit.server.datadir.facts import Facts, State
from etcdkit.storage.maintenance_rules import check_copy
from etcdkit.storage.rescue_command import rescue_command, without_advice
from etcdkit.storage.snap import Snapshotter
from etcdkit.transport.http1.server import HttpServer
from etcdkit.transport.peer import PeerIdentity, PeerNetwork


async def repair_store(context: RepairContext, facts: Facts, cause: str, *, may_wait: bool = True) -> bool:
    """Return whether the next attempt to start finds other files. Raise MemberRemoved, StorageError or OSError."""
    if not facts.log.is_intact or not context.may_repair(_find_obstacle(facts)):
        return False
    log_warn(context.log, "self-repair: the store is corrupt or missing", error=without_advice(cause))
    record = context.record.load()
    applied_index = max(
        facts.database.index, record.applied_index if record.differs or context.is_store_suspect() else 0
    )
    with extending_start(), facts.data_dir.lock():
        # A log that ends before the store lacks writes. And it cannot correct a store that differs from the peers'.
        may_rebuild = applied_index <= facts.log.last_index and not record.differs
        if may_rebuild and (index := files.find_rebuild_index(facts)) is not None:
            try:
                _check_room_to_rebuild(facts)
            except OSError as error:
                log_warn(context.log, "self-repair: cannot rebuild the store", error=str(error))
                if may_wait:
                    raise
                return False  # the store is only suspect, so the checks of the start decide
            context.record.count_repair(time.time(), is_unchecked=True, origin_id=0)
            files.set_store_aside(facts, index)
            log_warn(context.log, "self-repair: rebuilding the store from the WAL")
            return True
        try:
            message, acknowledged_index = await _download(context, facts, may_wait=may_wait)
        except (NoDonors, MustWait) as why:
            log_warn(context.log, "self-repair: found no donor", reason=str(why))
            return False
    assert message.snapshot is not None
    member_id, last_index = facts.log.member_id, facts.log.last_index
    known_index = max(applied_index, acknowledged_index)
    if known_index > last_index or record.is_log_short(member_id=member_id, last_index=last_index):
        # The snapshot makes the log longer, which would hide that it was rolled back.
        context.record.save(record.with_loss(member_id=member_id, index=max(known_index, message.snapshot.index + 1)))
    context.record.count_repair(time.time(), is_unchecked=True, origin_id=message.from_)
    files.install_snapshot(facts, message.snapshot, message.term)
    context.record.update(differs=False)
    log_warn(context.log, "self-repair: installed a peer's snapshot", snapshot_index=message.snapshot.index)
    return True


def _find_obstacle(facts: Facts) -> str:
    database = facts.database
    if database.state == State.ABSENT and (not facts.snap_files or old_layout.is_expected(facts.data_dir)):
        return "a volume may be missing"
    if database.is_bolt and facts.log.store_id:
        return "the store was replaced by another file, as for a restore"
    return ""


def _check_room_to_rebuild(facts: Facts) -> None:
    """The old store stays on the disk, and the same writes make the new one about as large."""
    path = facts.database.path
    size = path.stat().st_size if path.exists() else 0
    check_copy(facts.data_dir.snap, store_bytes=size, missing_bytes=size)


async def _download(context: RepairContext, facts: Facts, *, may_wait: bool) -> tuple[Message, int]:
    """Return the snapshot, and the highest index that a leader says this member has acknowledged."""
    config, log, data_dir, loop = context.config, context.log, facts.data_dir, asyncio.get_running_loop()
    Snapshotter(str(data_dir.snap)).remove_orphans()  # an interrupted download
    identity = PeerIdentity(
        member_id=facts.log.member_id,
        cluster_id=facts.log.cluster_id,
        peer_urls=config.initial_advertise_peer_urls,
        server_version=config.behavior.version,
    )
    inbox = Inbox()
    network = PeerNetwork(
        loop=loop, identity=identity, receiver=inbox, snap_directory=str(data_dir.snap), logger=log, rng=random.Random()
    )
    others = HttpServer(build_waiting_app(None), loop=loop)
    port = RepairPort(network, others=others)
    attempt = Download(context, facts, port, inbox).attempt
    rescue = rescue_command(data_dir.path, data_dir.separate_wal)
    advice = f"If no member has a good store, stop all members and run: {rescue}"
    try:
        async with context.listeners.serving_peers_early(port, context.tls):
            await inbox.wait_heartbeat(config.election_timeout_seconds)
            if may_wait:
                message = await repeat(attempt, log, "self-repair: waiting for a donor", advice=advice)
            else:
                message = await attempt()
            return message, inbox.acknowledged_index
    finally:
        port.abort()
        others.abort()
        await network.close()
