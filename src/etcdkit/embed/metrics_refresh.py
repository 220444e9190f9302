"""Updates a MetricsSource with the current numbers of a server, at each scrape."""

from __future__ import annotations

from collections.abc import Mapping
from contextlib import suppress
from typing import Final

from etcdkit.base.disk_space import free_bytes, reserve_for
from etcdkit.base.ids import format_id
from etcdkit.server.metrics.histogram import observe_child
from etcdkit.server.metrics.source import (
    PEER_ROUND_TRIP_BUCKETS,
    PEER_SNAPSHOT_BUCKETS,
    Counts,
    Histograms,
    MetricsSource,
)
from etcdkit.server.server import Server
from etcdkit.transport.peer.counters import Observation, PeerCounters

# etcd's names for writes to the v2 store -> those of our statistics.
V2_WRITES: Final = {
    "set": "sets",
    "create": "create",
    "update": "update",
    "delete": "delete",
    "compareAndSwap": "compare_and_swap",
    "compareAndDelete": "compare_and_delete",
}


def refresh(source: MetricsSource, server: Server) -> None:
    _refresh_server(source, server)
    _refresh_state(source, server)
    _refresh_v2_store(source, server)
    _refresh_disk(source, server)
    _refresh_network(source, server.peers.network.metrics(), format_id(server.member_id))
    source.certificate_expiry_timestamp_seconds = _children(source.find_certificate_expiries())
    if server.settings.behavior.has_feature_metrics:
        _refresh_known_peers(source, server)
        _refresh_network_bytes(source)


def _refresh_server(source: MetricsSource, server: Server) -> None:
    raft, service, changes = server.raft, server.service, server.cluster.reconfiguration
    source.cluster_version = ".".join(server.membership.version.split(".")[:2])
    source.has_leader = int(raft.leader_id != 0)
    source.is_leader = int(raft.is_leader)
    source.is_learner = int(raft.is_learner)
    source.leader_changes_seen_total = server.leader_changes_seen
    hour_ago = server.environment.loop.time() - 3600
    source.leader_changes_last_hour = sum(time > hour_ago for time in server.leader_change_times)
    source.auto_compaction_enabled = int(server.upkeep.compacts_by_itself)
    source.heartbeat_send_failures_total = server.heartbeat_delay.total
    source.learner_promote_successes = changes.promotions_succeeded
    source.learner_promote_failures = {(reason,): count for reason, count in changes.promotions_failed.items()}
    source.proposals_committed_total = raft.committed_index
    source.proposals_applied_total = raft.applied_index
    source.proposals_pending = service.proposals_pending
    source.proposals_failed_total = service.proposals_failed
    source.slow_apply_total = server.apply_times.slow_total
    source.slow_read_indexes_total = server.reads.slow_read_indexes
    source.read_indexes_failed_total = server.reads.read_indexes_failed
    source.snapshot_apply_in_progress_total = server.snapshots.installing
    source.quota_backend_bytes = server.quota.limit_bytes or 0


def _refresh_state(source: MetricsSource, server: Server) -> None:
    store, counters, lessor, watches = server.store, server.store.counters, server.state.lessor, server.watches
    source.put_total = counters.puts
    source.delete_total = counters.deletes
    source.range_total = counters.ranges
    source.txn_total = counters.txns
    source.total_put_size_in_bytes = counters.put_bytes
    source.db_compaction_keys_total = counters.compacted_keys
    source.current_revision = store.current_revision
    source.compact_revision = store.compact_revision
    source.keys_total = store.keys_total
    source.events_total = watches.events_sent
    source.watcher_total = watches.watcher_count
    source.watch_stream_total = watches.stream_count
    source.slow_watcher_total = watches.unsynced_count
    source.auth_revision = server.auth.revision
    source.lease_granted_total = lessor.granted_count
    source.lease_renewed_total = lessor.renewed_count
    source.lease_revoked_total = lessor.revoked_count
    source.lease_expired_total = server.leases.expired_total


def _refresh_v2_store(source: MetricsSource, server: Server) -> None:
    v2store, stats = server.state.v2store, server.state.v2store.stats
    source.store_writes_total = _children({name: getattr(stats, f"{ours}_success") for name, ours in V2_WRITES.items()})
    source.store_writes_failed_total = _children(
        {name: getattr(stats, f"{ours}_fail") for name, ours in V2_WRITES.items()}
    )
    recursive = v2store.recursive_gets
    source.store_reads_total = _children({"get": stats.gets_success - recursive, "getRecursive": recursive})
    source.store_reads_failed_total = _children({"get": stats.gets_fail})
    source.store_expires_total = stats.expire_count
    source.store_watch_requests_total = v2store.watchers.asked_total
    source.store_watchers = v2store.watchers.count


def _children(counts: Mapping[str, int]) -> Counts:
    """Return the children of a metric family: as in etcd, a child exists once its count is not zero."""
    return {(name,): count for name, count in counts.items() if count}


def _refresh_disk(source: MetricsSource, server: Server) -> None:
    wal, backend, snapshotter = server.recovered.wal, server.backend, server.recovered.snapshotter
    source.wal_fsync_duration_seconds.observe_many(wal.take_fsync_durations())
    source.wal_write_duration_seconds.observe_many(wal.take_write_durations())
    source.wal_write_bytes_total = wal.written_bytes
    source.backend_commit_duration_seconds.observe_many(backend.take_commit_durations())
    source.db_total_size_in_bytes = backend.size_bytes()
    source.db_total_size_in_use_in_bytes = used = backend.size_in_use_bytes()
    try:
        source.disk_free_bytes, source.defrag_needed_bytes = free_bytes(snapshotter.directory), used + reserve_for(used)
    except OSError:
        source.disk_free_bytes = source.defrag_needed_bytes = 0
    while snapshotter.save_durations:
        encoding, writing = snapshotter.save_durations.popleft()
        source.snap_save_marshalling_duration_seconds.observe(encoding)
        source.snap_fsync_duration_seconds.observe(writing)
        source.snap_save_total_duration_seconds.observe(encoding + writing)


def _refresh_network(source: MetricsSource, counters: PeerCounters, local: str) -> None:
    source.active_peers = {(local, format_id(peer)): count for peer, count in counters.active.items()}
    source.disconnected_peers_total = {(local, format_id(peer)): count for peer, count in counters.disconnected.items()}
    source.peer_sent_bytes_total = _by_peer(counters.sent_bytes)
    source.peer_received_bytes_total = _by_peer(counters.received_bytes)
    source.peer_sent_failures_total = _by_peer(counters.sent_failures)
    source.peer_received_failures_total = _by_peer(counters.received_failures)
    source.snapshot_send_success = _by_peer(counters.snapshot_send_success)
    source.snapshot_send_failures = _by_peer(counters.snapshot_send_failures)
    source.snapshot_send_inflights_total = _by_peer(counters.snapshot_send_inflights)
    source.snapshot_receive_success = _by_peer(counters.snapshot_receive_success)
    source.snapshot_receive_failures = _by_peer(counters.snapshot_receive_failures)
    source.snapshot_receive_inflights_total = _by_peer(counters.snapshot_receive_inflights)
    _observe(source.peer_round_trip_time_seconds, PEER_ROUND_TRIP_BUCKETS, counters.round_trips.take())
    _observe(source.snapshot_send_total_duration_seconds, PEER_SNAPSHOT_BUCKETS, counters.snapshot_sends.take())
    received = counters.snapshot_receives.take()
    _observe(source.snapshot_receive_total_duration_seconds, PEER_SNAPSHOT_BUCKETS, received)
    # Receiving and saving take the same time, because the pieces are written as they arrive.
    source.snap_db_save_total_duration_seconds.observe_many(seconds for _, seconds in received)


def _refresh_known_peers(source: MetricsSource, server: Server) -> None:
    membership, local = server.membership, format_id(server.member_id)
    source.known_peers = {(local, format_id(member.id)): 1 for member in membership.get_members()}
    source.known_peers |= {(local, format_id(member_id)): 0 for member_id in membership.get_removed_ids()}


def _refresh_network_bytes(source: MetricsSource) -> None:
    """Read the same counters of the kernel as Go's client. Some sandboxes do not have them."""
    with suppress(OSError, ValueError, KeyError), open("/proc/self/net/netstat") as file:
        names, values = (line.split() for line in file if line.startswith("IpExt:"))
        counters = dict(zip(names, values, strict=True))
        source.network_receive_bytes_total = int(counters["InOctets"])
        source.network_transmit_bytes_total = int(counters["OutOctets"])


def _by_peer(counts: Mapping[int, int]) -> Counts:
    return {(format_id(peer),): count for peer, count in counts.items()}


def _observe(histograms: Histograms, bounds: tuple[float, ...], observations: list[Observation]) -> None:
    for peer, seconds in observations:
        observe_child(histograms, (format_id(peer),), bounds, seconds)
