"""Table of all etcd_* metric families of an etcd member: name, kind, help, how to read the value, labels.

Names, kinds and labels are exactly etcd's, because dashboards and alerts use them, even if they break Prometheus' rules
(gauges and histograms called `_total`). The names of our own families say so.
`tools/generate_metrics_doc.py` lists the families that are missing on purpose, or shown without useful values.
"""

# ruff: noqa: E501

import resource
from collections.abc import Callable
from typing import Final, NamedTuple

from etcdkit.base.host import system
from etcdkit.base.ids import format_id
from etcdkit.base.version import RELEASE
from etcdkit.server.metrics import readers
from etcdkit.server.metrics.histogram import Histogram
from etcdkit.server.metrics.source import DISK_BUCKETS, INDEX_COMPACTION_PAUSE_MS_BUCKETS
from etcdkit.server.metrics.text_format import Kind, MetricValue
from etcdkit.server.server import Server
from etcdkit.transport.http2.server import IMPLEMENTATION

GRPC_LABELS: Final = ("grpc_type", "grpc_service", "grpc_method")


class Family(NamedTuple):
    name: str
    kind: Kind
    help: str
    read: Callable[[Server], MetricValue]  # called at each scrape
    labels: tuple[str, ...] = ()


# fmt: off
FAMILIES: Final[tuple[Family, ...]] = (
    # Server
    Family("etcd_server_has_leader", "gauge", "1 if this member knows a leader, else 0.", lambda s: int(s.raft.leader_id != 0)),
    Family("etcd_server_is_leader", "gauge", "1 if this member leads, else 0.", lambda s: int(s.raft.is_leader)),
    Family("etcd_server_is_learner", "gauge", "1 if this member is a learner, else 0.", lambda s: int(s.raft.is_learner)),
    Family("etcd_server_leader_changes_seen_total", "counter", "Changes of leader that this member saw.", lambda s: s.leader_changes_seen),
    Family("etcd_server_heartbeat_send_failures_total", "counter", "Heartbeats sent late, usually because of a slow disk.", lambda s: s.heartbeat_delay.total),
    Family("etcd_server_learner_promote_successes", "counter", "Learners promoted while this member led.", lambda s: s.cluster.reconfiguration.promotions_succeeded),
    Family("etcd_server_learner_promote_failures", "counter", "Learners that could not be promoted while this member led.", lambda s: {(reason,): count for reason, count in s.cluster.reconfiguration.promotions_failed.items()}, ("Reason",)),
    Family("etcd_server_proposals_committed_total", "gauge", "Index of the last committed proposal.", lambda s: s.raft.committed_index),
    Family("etcd_server_proposals_applied_total", "gauge", "Index of the last applied proposal.", lambda s: s.raft.applied_index),
    Family("etcd_server_proposals_pending", "gauge", "Proposals in flight.", lambda s: s.service.proposals_pending),
    Family("etcd_server_proposals_failed_total", "counter", "Proposals that failed.", lambda s: s.service.proposals_failed),
    Family("etcd_server_slow_apply_total", "counter", "Entries that took long to apply.", lambda s: s.apply_times.slow_total),
    Family("etcd_server_slow_read_indexes_total", "counter", "Read index requests that were late.", lambda s: s.reads.slow_read_indexes),
    Family("etcd_server_read_indexes_failed_total", "counter", "Read index requests that failed.", lambda s: s.reads.read_indexes_failed),
    Family("etcd_server_quota_backend_bytes", "gauge", "Store size that raises the NOSPACE alarm.", lambda s: s.quota.limit_bytes or 0),
    Family("etcd_server_snapshot_apply_in_progress_total", "gauge", "1 while a received snapshot is applied, else 0.", lambda s: s.snapshots.installing),
    Family("etcd_server_apply_duration_seconds", "histogram", "Time to apply an entry.", lambda s: s.metrics.apply_duration_seconds, ("version", "op", "success")),
    Family("etcdkit_audit_lines_dropped_total", "counter", "Audit log lines dropped because of a `slow` disk or an `error`; with `--audit-log`.", lambda s: s.metrics.audit_lines_dropped_total, ("reason",)),
    Family("etcdkit_client_requests_limited_total", "counter", "Requests rejected by the rate limit on `requests` or `bytes`; with `--client-limit-*`.", lambda s: s.metrics.client_requests_limited_total, ("limit",)),
    Family("etcdkit_pause_duration_seconds", "histogram", "Event loop pauses of 20 ms or more.", lambda s: s.metrics.pause_duration_seconds, ("work",)),
    Family("etcdkit_certificate_expiry_timestamp_seconds", "gauge", "Earliest certificate expiry in each file in use, in Unix seconds.", lambda s: readers.not_zero(s.metrics.find_certificate_expiries()), ("path",)),
    Family("etcdkit_installation_replaced", "gauge", "1 if the member needs a restart because its program files were replaced, else 0.", lambda s: int(s.metrics.is_installation_replaced)),
    Family("etcdkit_auto_compaction_enabled", "gauge", "1 if automatic compaction is enabled on this member, else 0.", lambda s: int(s.upkeep.compacts_by_itself)),
    Family("etcdkit_space_guard_percent", "gauge", "`--reclaim-space-at-percent` as it is in effect; 0 while the space guard is off.", lambda s: s.upkeep.space.percent),
    Family("etcdkit_space_guard_compactions_total", "counter", "Compactions that the space guard of this member has proposed.", lambda s: s.upkeep.space.reclaimer.compactions_total),
    Family("etcdkit_space_guard_can_reclaim", "gauge", "1 if the space guard is on, and the store seems to consist mostly of history that it may drop, else 0.", lambda s: int(s.upkeep.space.can_reclaim)),
    Family("etcdkit_quota_lowered", "gauge", "1 if the volume is too small for `--quota-backend-bytes`, so a lower quota applies, else 0.", lambda s: int(s.quota.is_lowered)),
    Family("etcdkit_standby_listed", "gauge", "1 if `--initial-cluster` of this member lists one named `standby`, else 0.", lambda s: int(s.metrics.is_standby_listed)),
    Family("etcdkit_root_password_unused", "gauge", "1 if this member has `--initial-root-password-file`, but authentication is off, else 0.", lambda s: int(s.metrics.has_initial_root_password and not s.auth.is_enabled)),
    Family("etcdkit_leader_changes_last_hour", "gauge", "Changes of leader that this member saw in the last hour; at most 100.", readers.leader_changes_last_hour),
    Family("etcdkit_proposals_retried_total", "counter", "Proposals that were lost, for example in a leader change, and were retried.", lambda s: s.raft_loop.proposals_retried),
    Family("etcdkit_compaction_inflight", "gauge", "1 until the size in use shows the whole effect of all compactions, else 0.", lambda s: int(s.upkeep.compactions.is_running)),
    Family("etcdkit_disk_free_bytes", "gauge", "Free space on the disk of the store.", lambda s: s.metrics.disk_free_bytes),
    Family("etcdkit_defrag_needed_bytes", "gauge", "Free space that a defragmentation needs now; 0 if the free space is unknown.", lambda s: s.metrics.defrag_needed_bytes),
    Family("etcdkit_memory_budget_bytes", "gauge", "Memory budget for requests and responses.", lambda s: s.budget.total_bytes),
    Family("etcdkit_memory_budget_limit_bytes", "gauge", "Part of the budget for each kind. Some kinds may borrow more from a reserve.", lambda s: {(pool.kind,): pool.limit_bytes for pool in s.budget.pools}, ("kind",)),
    Family("etcdkit_memory_budget_used_bytes", "gauge", "Bytes of the budget in use or reserved.", lambda s: {(pool.kind,): pool.used_bytes for pool in s.budget.pools}, ("kind",)),
    Family("etcdkit_memory_budget_waiting_calls", "gauge", "Calls that wait for the budget.", lambda s: {(pool.kind,): pool.waiting_count for pool in s.budget.pools}, ("kind",)),
    Family("etcdkit_memory_budget_waits_total", "counter", "Times that a call had to wait for the budget.", lambda s: {(pool.kind,): pool.waited_total for pool in s.budget.pools}, ("kind",)),
    Family("etcdkit_memory_budget_ended_streams_total", "counter", "Streams ended because they were `stalled`, or the budget was `exhausted`.", lambda s: {("stalled",): s.budget.stalls.ended_total, ("exhausted",): sum(pool.shed_total for pool in s.budget.pools)}, ("reason",)),
    Family("etcdkit_memory_budget_largest_client_bytes", "gauge", "Bytes of the client address that holds most; only while a part of the budget is over half full.", lambda s: {(address,): size for address, size in s.budget.rank_clients()[:1]}, ("client",)),
    Family("etcdkit_key_index_bytes", "gauge", "Estimated memory of the key index.", lambda s: s.metrics.key_index_bytes),
    Family("etcdkit_memory_limit_bytes", "gauge", "Memory limit of the member's cgroup at its start; 0 if none is visible.", lambda s: s.metrics.memory_limit_bytes),
    Family("etcdkit_self_repairs_total", "counter", "Repairs of corrupt or lost files in this data directory, including those before the last start.", lambda s: s.metrics.self_repairs_total),
    Family("etcdkit_self_repair_last_timestamp_seconds", "gauge", "Unix time of the last such repair; 0 if there was none.", lambda s: s.metrics.self_repair_last_seconds),
    Family("etcdkit_self_repair_unconfirmed", "gauge", "1 while no witness has confirmed the repaired store, and no operator has accepted it.", lambda s: int(s.store_trust.is_unconfirmed)),
    Family("etcdkit_hash_steps_total", "counter", "Steps of HashKV requests. It grows while a hash advances.", lambda s: s.upkeep.maintenance.hash_steps_total),
    Family("etcdkit_comparison_last_timestamp_seconds", "gauge", "Unix time at which this member last compared its data with that of `member`, as the leader; 0 if it has not.", lambda s: {(format_id(other),): last.unix_seconds for other, last in s.upkeep.comparison.outcomes.items()}, ("member",)),
    Family("etcdkit_comparison_differs", "gauge", "1 if that comparison found a difference. 0 means equal only if its time is not 0.", lambda s: {(format_id(other),): int(last.differs) for other, last in s.upkeep.comparison.outcomes.items()}, ("member",)),
    Family("etcdkit_scrub_last_success_timestamp_seconds", "gauge", "Unix time at which a start or the daily scrub last verified the whole store.", lambda s: s.upkeep.scrub.last_success_seconds),
    # mvcc
    Family("etcd_mvcc_put_total", "counter", "Puts applied by this member.", lambda s: s.store.counters.puts),
    Family("etcd_mvcc_delete_total", "counter", "Deletes applied by this member.", lambda s: s.store.counters.deletes),
    Family("etcd_mvcc_range_total", "counter", "Ranges served by this member.", lambda s: s.store.counters.ranges),
    Family("etcd_mvcc_txn_total", "counter", "Transactions applied by this member.", lambda s: s.store.counters.txns),
    Family("etcd_mvcc_db_total_size_in_bytes", "gauge", "Size of the store on disk.", lambda s: s.backend.size_bytes()),
    Family("etcd_mvcc_db_total_size_in_use_in_bytes", "gauge", "Estimated size of the store after a defragmentation.", lambda s: s.metrics.db_total_size_in_use_in_bytes),
    Family("etcd_mvcc_db_open_read_transactions", "gauge", "Open read transactions of the store.", lambda s: 0),
    Family("etcd_mvcc_hash_duration_seconds", "histogram", "Time to hash the store.", lambda s: s.metrics.hash_duration_seconds),
    Family("etcd_mvcc_hash_rev_duration_seconds", "histogram", "Time to hash the keys up to a revision.", lambda s: s.metrics.hash_rev_duration_seconds),
    Family("etcd_debugging_mvcc_current_revision", "gauge", "Current revision.", lambda s: s.store.current_revision),
    Family("etcd_debugging_mvcc_compact_revision", "gauge", "Revision of the last compaction.", lambda s: s.store.compact_revision),
    Family("etcd_debugging_mvcc_keys_total", "gauge", "Keys in the store.", lambda s: s.store.keys_total),
    Family("etcd_debugging_mvcc_range_total", "counter", "Ranges served by this member.", lambda s: s.store.counters.ranges),
    Family("etcd_debugging_mvcc_total_put_size_in_bytes", "gauge", "Bytes of keys and values put.", lambda s: s.store.counters.put_bytes),
    Family("etcd_debugging_mvcc_db_compaction_keys_total", "counter", "Records deleted by compactions.", lambda s: s.store.counters.compacted_keys),
    Family("etcd_debugging_mvcc_db_compaction_last", "gauge", "Unix time of the last compaction since the start.", lambda s: s.metrics.db_compaction_last),
    Family("etcd_debugging_mvcc_db_compaction_pause_duration_milliseconds", "histogram", "Time of one step of a compaction.", lambda s: s.metrics.db_compaction_pause_duration_milliseconds),
    Family("etcd_debugging_mvcc_db_compaction_total_duration_milliseconds", "histogram", "Time of a whole compaction.", lambda s: s.metrics.db_compaction_total_duration_milliseconds),
    Family("etcd_debugging_mvcc_index_compaction_pause_duration_milliseconds", "histogram", "Time of one step of the index' compaction.", lambda s: Histogram(INDEX_COMPACTION_PAUSE_MS_BUCKETS)),
    # Watches
    Family("etcd_debugging_mvcc_events_total", "counter", "Events sent to watchers.", lambda s: s.watches.events_sent),
    Family("etcd_debugging_mvcc_pending_events_total", "gauge", "Events that wait to be sent.", lambda s: 0),
    Family("etcd_debugging_mvcc_slow_watcher_total", "gauge", "Watchers that lag behind.", lambda s: s.watches.unsynced_count),
    Family("etcd_debugging_mvcc_watcher_total", "gauge", "Watchers.", lambda s: s.watches.watcher_count),
    Family("etcd_debugging_mvcc_watch_stream_total", "gauge", "Streams of watchers.", lambda s: s.watches.stream_count),
    # Leases
    Family("etcd_debugging_lease_granted_total", "counter", "Leases granted.", lambda s: s.state.lessor.granted_count),
    Family("etcd_debugging_lease_renewed_total", "counter", "Leases renewed by this member as leader.", lambda s: s.state.lessor.renewed_count),
    Family("etcd_debugging_lease_revoked_total", "counter", "Leases revoked.", lambda s: s.state.lessor.revoked_count),
    Family("etcd_debugging_lease_ttl_total", "histogram", "Lease TTLs, in seconds.", lambda s: s.metrics.lease_ttl_total),
    Family("etcd_debugging_server_lease_expired_total", "counter", "Expired leases.", lambda s: s.leases.expired_total),
    # Auth
    Family("etcd_debugging_auth_revision", "gauge", "Revision of users and roles.", lambda s: s.auth.revision),
    # Disk
    Family("etcd_disk_wal_fsync_duration_seconds", "histogram", "Time to sync the write-ahead log.", lambda s: s.metrics.wal_fsync_duration_seconds),
    Family("etcd_disk_wal_write_duration_seconds", "histogram", "Time to write to the write-ahead log.", lambda s: s.metrics.wal_write_duration_seconds),
    Family("etcd_disk_wal_write_bytes_total", "gauge", "Bytes written to the write-ahead log.", lambda s: s.recovered.wal.written_bytes),
    Family("etcd_disk_backend_commit_duration_seconds", "histogram", "Time to commit to the store.", lambda s: s.metrics.backend_commit_duration_seconds),
    Family("etcd_debugging_disk_backend_commit_rebalance_duration_seconds", "histogram", "Part of a bbolt commit; the live store has none.", lambda s: Histogram(DISK_BUCKETS)),
    Family("etcd_debugging_disk_backend_commit_spill_duration_seconds", "histogram", "Part of a bbolt commit; the live store has none.", lambda s: Histogram(DISK_BUCKETS)),
    Family("etcd_debugging_disk_backend_commit_write_duration_seconds", "histogram", "Part of a bbolt commit; the live store has none.", lambda s: Histogram(DISK_BUCKETS)),
    Family("etcd_disk_backend_defrag_duration_seconds", "histogram", "Time to defragment the store.", lambda s: s.metrics.backend_defrag_duration_seconds),
    Family("etcd_disk_backend_snapshot_duration_seconds", "histogram", "Time to send a snapshot of the store.", lambda s: s.metrics.backend_snapshot_duration_seconds),
    Family("etcd_disk_defrag_inflight", "gauge", "1 while the store is defragmented, else 0.", lambda s: s.metrics.defrag_inflight),
    Family("etcd_debugging_snap_save_marshalling_duration_seconds", "histogram", "Time to encode a snapshot.", lambda s: s.metrics.snap_save_marshalling_duration_seconds),
    Family("etcd_debugging_snap_save_total_duration_seconds", "histogram", "Time to save a snapshot.", lambda s: s.metrics.snap_save_total_duration_seconds),
    Family("etcd_snap_fsync_duration_seconds", "histogram", "Time to sync a snapshot.", lambda s: s.metrics.snap_fsync_duration_seconds),
    Family("etcd_snap_db_fsync_duration_seconds", "histogram", "Time to sync a received store.", lambda s: Histogram(DISK_BUCKETS)),
    Family("etcd_snap_db_save_total_duration_seconds", "histogram", "Time to save a received store.", lambda s: s.metrics.snap_db_save_total_duration_seconds),
    # v2 store
    Family("etcd_debugging_store_reads_total", "counter", "Reads of the v2 store by kind.", readers.v2_reads, ("action",)),
    Family("etcd_debugging_store_writes_total", "counter", "Writes to the v2 store by kind.", lambda s: readers.v2_writes(s, "success"), ("action",)),
    Family("etcd_debugging_store_reads_failed_total", "counter", "Failed reads of the v2 store by kind.", lambda s: readers.not_zero({"get": s.state.v2store.stats.gets_fail}), ("action",)),
    Family("etcd_debugging_store_writes_failed_total", "counter", "Failed writes to the v2 store by kind.", lambda s: readers.v2_writes(s, "fail"), ("action",)),
    Family("etcd_debugging_store_expires_total", "counter", "Expired v2 keys.", lambda s: s.state.v2store.stats.expire_count),
    Family("etcd_debugging_store_watch_requests_total", "counter", "v2 watch requests.", lambda s: s.state.v2store.watchers.asked_total),
    Family("etcd_debugging_store_watchers", "gauge", "Watchers of the v2 store.", lambda s: s.state.v2store.watchers.count),
    Family("etcdkit_v2_in_use", "gauge", "1 if there are v2 keys, or v2 authentication is on.", readers.v2_in_use),
    # Network
    Family("etcd_network_active_peers", "gauge", "Connections to peers.", lambda s: readers.by_link(s, s.peers.network.metrics().active), ("Local", "Remote")),
    Family("etcd_network_disconnected_peers_total", "counter", "Connections to peers that were lost.", lambda s: readers.by_link(s, s.peers.network.metrics().disconnected), ("Local", "Remote")),
    Family("etcd_network_peer_sent_bytes_total", "counter", "Bytes sent to a peer.", lambda s: readers.by_peer(s.peers.network.metrics().sent_bytes), ("To",)),
    Family("etcd_network_peer_received_bytes_total", "counter", "Bytes received from a peer.", lambda s: readers.by_peer(s.peers.network.metrics().received_bytes), ("From",)),
    Family("etcd_network_peer_sent_failures_total", "counter", "Failed sends to a peer.", lambda s: readers.by_peer(s.peers.network.metrics().sent_failures), ("To",)),
    Family("etcd_network_peer_received_failures_total", "counter", "Failed receives from a peer.", lambda s: readers.by_peer(s.peers.network.metrics().received_failures), ("From",)),
    Family("etcd_network_peer_round_trip_time_seconds", "histogram", "Round-trip time to a peer.", lambda s: s.metrics.peer_round_trip_time_seconds, ("To",)),
    Family("etcd_network_server_stream_failures_total", "counter", "Streams of clients that failed on our side.", lambda s: None, ("Type", "API")),
    Family("etcd_network_snapshot_send_success", "counter", "Snapshots sent.", lambda s: readers.by_peer(s.peers.network.metrics().snapshot_send_success), ("To",)),
    Family("etcd_network_snapshot_send_failures", "counter", "Snapshots that could not be sent.", lambda s: readers.by_peer(s.peers.network.metrics().snapshot_send_failures), ("To",)),
    Family("etcd_network_snapshot_send_inflights_total", "gauge", "Snapshots being sent.", lambda s: readers.by_peer(s.peers.network.metrics().snapshot_send_inflights), ("To",)),
    Family("etcd_network_snapshot_send_total_duration_seconds", "histogram", "Time to send a snapshot.", lambda s: s.metrics.snapshot_send_total_duration_seconds, ("To",)),
    Family("etcd_network_snapshot_receive_success", "counter", "Snapshots received.", lambda s: readers.by_peer(s.peers.network.metrics().snapshot_receive_success), ("From",)),
    Family("etcd_network_snapshot_receive_failures", "counter", "Snapshots that could not be received.", lambda s: readers.by_peer(s.peers.network.metrics().snapshot_receive_failures), ("From",)),
    Family("etcd_network_snapshot_receive_inflights_total", "gauge", "Snapshots being received.", lambda s: readers.by_peer(s.peers.network.metrics().snapshot_receive_inflights), ("From",)),
    Family("etcd_network_snapshot_receive_total_duration_seconds", "histogram", "Time to receive a snapshot.", lambda s: s.metrics.snapshot_receive_total_duration_seconds, ("From",)),
    # Behavior.has_feature_metrics
    Family("etcd_server_feature_enabled", "gauge", "1 if the feature gate is on, else 0. From 3.6 on.", lambda s: s.metrics.feature_enabled, ("name", "stage")),
    Family("etcd_server_range_duration_seconds", "histogram", "Time to read the keys of a Range. From 3.6 on.", lambda s: s.metrics.range_duration_seconds, ("success",)),
    Family("etcd_network_known_peers", "gauge", "1 for a member, 0 for a removed one. From 3.6 on.", readers.known_peers, ("Local", "Remote")),
    Family("process_network_receive_bytes_total", "counter", "Bytes received in the process' network namespace. From 3.6 on.", lambda s: readers.network_bytes(s, "InOctets")),
    Family("process_network_transmit_bytes_total", "counter", "Bytes sent in the process' network namespace. From 3.6 on.", lambda s: readers.network_bytes(s, "OutOctets")),
    # Behavior.has_request_metrics
    Family("etcd_server_request_duration_seconds", "histogram", "Time from a request to its result. A write has success once it is applied. From 3.7 on.", lambda s: s.metrics.request_duration_seconds, ("type", "success")),
    Family("etcd_debugging_server_watch_send_loop_watch_stream_duration_seconds", "histogram", "Time to send the new events of a turn to all watchers. From 3.7 on.", lambda s: s.metrics.watch_send_duration_seconds),
    Family("etcd_debugging_server_watch_send_loop_watch_stream_duration_per_event_seconds", "histogram", "Time to send new events to watchers, per event. From 3.7 on.", lambda s: s.metrics.watch_send_duration_per_event_seconds),
    Family("etcd_debugging_server_watch_send_loop_control_stream_duration_seconds", "histogram", "Part of etcd's loop for a watch stream; there is none here. From 3.7 on.", lambda s: s.metrics.watch_send_not_measured),
    Family("etcd_debugging_server_watch_send_loop_progress_duration_seconds", "histogram", "Part of etcd's loop for a watch stream; there is none here. From 3.7 on.", lambda s: s.metrics.watch_send_not_measured),
    # Health
    Family("etcd_server_health_success", "counter", "Successful /health checks.", lambda s: s.metrics.health.success),
    Family("etcd_server_health_failures", "counter", "Failed /health checks.", lambda s: s.metrics.health.failures),
    Family("etcd_server_healthcheck", "gauge", "Last result of each check: 1 is good.", lambda s: s.metrics.health.last, ("type", "name")),
    Family("etcd_server_healthchecks_total", "counter", "Checks made by /livez and /readyz.", lambda s: s.metrics.health.checks_total, ("type", "name", "status")),
    # In etcd, the gRPC proxy is part of the same program, so a member shows its families too, always with 0.
    Family("etcd_grpc_proxy_cache_hits_total", "gauge", "gRPC proxy metric; unused on members.", lambda s: 0),
    Family("etcd_grpc_proxy_cache_keys_total", "gauge", "gRPC proxy metric; unused on members.", lambda s: 0),
    Family("etcd_grpc_proxy_cache_misses_total", "gauge", "gRPC proxy metric; unused on members.", lambda s: 0),
    Family("etcd_grpc_proxy_events_coalescing_total", "counter", "gRPC proxy metric; unused on members.", lambda s: 0),
    Family("etcd_grpc_proxy_watchers_coalescing_total", "gauge", "gRPC proxy metric; unused on members.", lambda s: 0),
    # Identity
    Family("etcd_server_id", "gauge", "This member's id, as a label.", lambda s: readers.identity(format_id(s.member_id)), ("server_id",)),
    Family("etcd_server_version", "gauge", "This member's version, as a label.", lambda s: readers.identity(s.settings.behavior.version), ("server_version",)),
    Family("etcdkit_build_info", "gauge", "The HTTP/2 implementation, as a label: `nghttp2` if compiled, or `h2`, which is not for production.", lambda s: readers.identity(IMPLEMENTATION), ("http2",)),
    Family("etcdkit_release_info", "gauge", "The etcdkit release that this member runs, as a label.", lambda s: readers.identity(RELEASE), ("release",)),
    Family("etcd_cluster_version", "gauge", "The cluster's version, as a label.", lambda s: readers.identity(".".join(s.membership.version.split(".")[:2])), ("cluster_version",)),
    # gRPC, as in go-grpc-prometheus: every method with every code, also if the count is 0.
    Family("etcd_server_client_requests_total", "counter", "Calls by kind and version of the client.", readers.client_requests, ("type", "client_api_version")),
    Family("etcd_network_client_grpc_received_bytes_total", "counter", "Bytes received from clients.", lambda s: sum(method.bytes_received for method in s.metrics.grpc_methods.values())),
    Family("etcd_network_client_grpc_sent_bytes_total", "counter", "Bytes sent to clients.", lambda s: sum(method.bytes_sent for method in s.metrics.grpc_methods.values())),
    Family("grpc_server_started_total", "counter", "Started RPCs.", lambda s: [(labels, method.started) for labels, method in readers.grpc_methods(s)], GRPC_LABELS),
    Family("grpc_server_handled_total", "counter", "Completed RPCs, by status.", readers.grpc_handled, (*GRPC_LABELS, "grpc_code")),
    Family("grpc_server_msg_received_total", "counter", "Messages received.", lambda s: [(labels, method.messages_received) for labels, method in readers.grpc_methods(s)], GRPC_LABELS),
    Family("grpc_server_msg_sent_total", "counter", "Messages sent.", lambda s: [(labels, method.messages_sent) for labels, method in readers.grpc_methods(s)], GRPC_LABELS),
    Family("grpc_server_handling_seconds", "histogram", "Time to serve a call.", lambda s: s.metrics.grpc_handling_seconds, GRPC_LABELS),
    # Process
    Family("os_fd_limit", "gauge", "File descriptor limit.", lambda s: readers.soft_limit(resource.RLIMIT_NOFILE)),
    Family("os_fd_used", "gauge", "Open file descriptors.", lambda s: system.count_open_files()),
    Family("process_virtual_memory_max_bytes", "gauge", "Address space that may be used.", lambda s: readers.soft_limit(resource.RLIMIT_AS)),
    # The values of these come from the ProcessCollector of prometheus_client.
    Family("process_cpu_seconds_total", "counter", "CPU time used.", lambda s: None),
    Family("process_max_fds", "gauge", "File descriptor limit.", lambda s: None),
    Family("process_open_fds", "gauge", "Open file descriptors.", lambda s: None),
    Family("process_resident_memory_bytes", "gauge", "Memory in use.", lambda s: None),
    Family("process_start_time_seconds", "gauge", "Process start time, in Unix seconds.", lambda s: None),
    Family("process_virtual_memory_bytes", "gauge", "Address space in use; the store's mapping is most of it.", lambda s: None),
)
# fmt: on
