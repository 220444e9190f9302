"""The two steps that replace a store before the member starts: from a peer, or from the member's own log.

A rebuild needs a complete WAL, of which no segment was purged. Once there is a Raft snapshot, the member must also have
begun empty, without a restore, an import or the data of an early release, and the cluster must never have been
downgraded. The WAL has the requests, alarms and expiries, but not the member's flags:

  * Defragmentations are not in it. A store above half of its quota is defragmented before the member serves.
  * The old store, the last Raft snapshot and the WAL show which learners were accepted. Today's --max-learners decides
    only about a learner that is newer than the readable files, and has never started or was requested twice in a
    second.
  * Logins make no tokens, so clients log in again.
  * The minimum TTL and the checkpoints of leases follow today's flags.
"""

import asyncio
import random
import time

from etcdkit.base.log import log_warn
from etcdkit.embed.sd_notify import extending_start
from etcdkit.embed.self_repair import files
from etcdkit.embed.self_repair.context import RepairContext
from etcdkit.embed.self_repair.download import Download
from etcdkit.embed.self_repair.receiver import Inbox, RepairPort
from etcdkit.embed.start.states import Notice, PeerState
from etcdkit.embed.start.waiting_app import build_waiting_app
from etcdkit.pb.raft_values import Message
from etcdkit.server.datadir.act import check_unchanged
from etcdkit.server.datadir.facts import Facts
from etcdkit.server.datadir.repairs import Repair, record_fetch, record_rebuild
from etcdkit.storage.snap import Snapshotter
from etcdkit.transport.http1.server import HttpServer
from etcdkit.transport.peer import PeerIdentity, PeerNetwork


def rebuild_store(context: RepairContext, facts: Facts, repair: Repair) -> None:
    assert facts.repair.rebuild_index is not None
    with facts.data_dir.lock():
        check_unchanged(facts, with_log=True)
        context.record.count_repair(time.time(), record_rebuild(facts))
        files.set_store_aside(facts, facts.repair.rebuild_index)
    context.store_repair = repair
    log_warn(context.log, "self-repair: rebuilding the store from the WAL", error=repair.cause)


async def fetch_store(context: RepairContext, facts: Facts, repair: Repair) -> bool:
    """Return False if the peers' answers lead to another plan. Raise MemberRemoved, StorageError or OSError."""
    log_warn(context.log, "self-repair: the store is corrupt or missing", error=repair.cause)
    with extending_start(), facts.data_dir.lock():
        fetched = await _download(context, facts, repair.way_out)
    if fetched is None:
        reasons = {peer.name: peer.donor_obstacle or "too few witnesses agree" for peer in facts.repair.donors or ()}
        log_warn(context.log, "self-repair: found no donor", reason="; ".join(map(": ".join, reasons.items())))
        return False
    context.store_repair, message = fetched
    snapshot = message.snapshot
    assert snapshot is not None
    check_unchanged(facts, with_log=True)
    context.record.count_repair(time.time(), record_fetch(facts, donor_id=message.from_, snapshot_index=snapshot.index))
    files.install_snapshot(facts, snapshot, message.term)
    log_warn(context.log, "self-repair: installed a peer's snapshot", snapshot_index=snapshot.index)
    return True


async def _download(context: RepairContext, facts: Facts, advice: str) -> tuple[Repair, Message] | None:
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
    others = HttpServer(build_waiting_app(lambda: Notice(PeerState.STARTING)), loop=loop)
    port = RepairPort(network, others=others)
    attempt = Download(context, facts, port, inbox).attempt
    try:
        async with context.listeners.serving_peers_early(port, context.tls, context.host.waiter):
            await inbox.wait_heartbeat(config.election_timeout_seconds)
            return await context.host.waiter.repeat(attempt, "self-repair: waiting for a donor", advice=advice)
    finally:
        port.abort()
        others.abort()
        await network.close()
