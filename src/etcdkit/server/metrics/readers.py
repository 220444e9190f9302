"""Reads the values of a server's metrics at each scrape, where that needs more than a row of `families`."""

from collections import Counter
from collections.abc import Mapping
from contextlib import suppress
from functools import cache
from typing import Final

from etcdkit.base.disk.space import UNKNOWN_BYTES, free_bytes, reserve_for
from etcdkit.base.errors import CODE_NAMES
from etcdkit.base.host import system
from etcdkit.base.ids import format_id
from etcdkit.pb.rpc_table import BIDI_STREAM, RPC_BY_PATH, SERVER_STREAM
from etcdkit.server.metrics.histogram import Histogram, observe_child
from etcdkit.server.metrics.source import (
    GRPC_HANDLING_BUCKETS,
    PEER_ROUND_TRIP_BUCKETS,
    PEER_SNAPSHOT_BUCKETS,
    Counts,
    GrpcMethodCounts,
    Histograms,
    Labels,
    MetricsSource,
)
from etcdkit.server.server import Server
from etcdkit.state.v2store.user_content import has_authentication, has_keys
from etcdkit.transport.peer.counters import Observation, PeerCounters

# etcd's names for writes to the v2 store -> those of our statistics.
V2_WRITES: Final = frozendict({
    "set": "sets",
    "create": "create",
    "update": "update",
    "delete": "delete",
    "compareAndSwap": "compare_and_swap",
    "compareAndDelete": "compare_and_delete",
})  # fmt: skip
_FORM_NAMES: Final = {SERVER_STREAM: "server_stream", BIDI_STREAM: "bidi_stream"}
STREAM_TYPES: Final = frozendict(
    {path: _FORM_NAMES[spec.form] for path, spec in RPC_BY_PATH.items() if spec.form in _FORM_NAMES}
)


def refresh(server: Server) -> None:
    """Before a scrape: measure the disk, and move the durations that other parts have collected into histograms."""
    _refresh_disk(server.metrics, server)
    _refresh_network(server.metrics, server.peers.network.metrics())


def _refresh_disk(source: MetricsSource, server: Server) -> None:
    wal, backend, snapshotter = server.recovered.wal, server.backend, server.recovered.snapshotter
    source.wal_fsync_duration_seconds.observe_many(wal.take_fsync_durations())
    source.wal_write_duration_seconds.observe_many(wal.take_write_durations())
    source.backend_commit_duration_seconds.observe_many(backend.take_commit_durations())
    source.db_total_size_in_use_in_bytes = used = backend.size_in_use_bytes()
    try:
        free = free_bytes(snapshotter.directory)
    except OSError:
        free = UNKNOWN_BYTES
    if free == UNKNOWN_BYTES:
        source.disk_free_bytes = source.defrag_needed_bytes = 0
    else:
        source.disk_free_bytes, source.defrag_needed_bytes = free, used + reserve_for(used)
    while snapshotter.save_durations:
        encoding, writing = snapshotter.save_durations.popleft()
        source.snap_save_marshalling_duration_seconds.observe(encoding)
        source.snap_fsync_duration_seconds.observe(writing)
        source.snap_save_total_duration_seconds.observe(encoding + writing)


def _refresh_network(source: MetricsSource, counters: PeerCounters) -> None:
    _observe(source.peer_round_trip_time_seconds, PEER_ROUND_TRIP_BUCKETS, counters.round_trips.take())
    _observe(source.snapshot_send_total_duration_seconds, PEER_SNAPSHOT_BUCKETS, counters.snapshot_sends.take())
    received = counters.snapshot_receives.take()
    _observe(source.snapshot_receive_total_duration_seconds, PEER_SNAPSHOT_BUCKETS, received)
    # Receiving and saving take the same time, because the pieces are written as they arrive.
    source.snap_db_save_total_duration_seconds.observe_many(seconds for _, seconds in received)


def _observe(histograms: Histograms, bounds: tuple[float, ...], observations: list[Observation]) -> None:
    for peer, seconds in observations:
        observe_child(histograms, (format_id(peer),), bounds, seconds)


def not_zero(counts: Mapping[str, int]) -> Counts:
    """Return the children of a metric family: as in etcd, a child exists once its count is not zero."""
    return {(name,): count for name, count in counts.items() if count}


def identity(label: str) -> Counts:
    """Return a gauge with the value 1, whose label has the information."""
    return {(label,): 1} if label else {}


def leader_changes_last_hour(server: Server) -> int:
    hour_ago = server.environment.loop.time() - 3600
    return sum(time > hour_ago for time in server.leader_change_times)


def v2_in_use(server: Server) -> int:
    return int(has_keys(server.state.v2store) or has_authentication(server.state.v2store))


def v2_reads(server: Server) -> Counts:
    v2store = server.state.v2store
    recursive = v2store.recursive_gets
    return not_zero({"get": v2store.stats.gets_success - recursive, "getRecursive": recursive})


def v2_writes(server: Server, outcome: str) -> Counts:
    stats = server.state.v2store.stats
    return not_zero({name: getattr(stats, f"{ours}_{outcome}") for name, ours in V2_WRITES.items()})


def by_peer(counts: Mapping[int, int]) -> Counts:
    return {(format_id(peer),): count for peer, count in counts.items()}


def by_link(server: Server, counts: Mapping[int, int]) -> Counts:
    return {(format_id(server.member_id), format_id(peer)): count for peer, count in counts.items()}


def known_peers(server: Server) -> Counts:
    if not server.settings.behavior.has_feature_metrics:
        return {}
    members = {member.id: 1 for member in server.membership.get_members()}
    return by_link(server, {**members, **dict.fromkeys(server.membership.get_removed_ids(), 0)})


def network_bytes(server: Server, counter: str) -> int | None:
    """Read the same counters of the kernel as Go's client. Some sandboxes do not have them."""
    if server.settings.behavior.has_feature_metrics:
        with suppress(OSError, ValueError, KeyError), open("/proc/self/net/netstat") as file:
            names, values = (line.split() for line in file if line.startswith("IpExt:"))
            return int(dict(zip(names, values, strict=True))[counter])
    return None


def soft_limit(which: int) -> float:
    """Return a limit of the process; 2**64 if there is none, as in Go's client."""
    limit = system.read_soft_limit(which)
    return float(2**64 if limit is None else limit)


@cache  # the paths are those of the RPC table
def method_labels(path: bytes) -> Labels:
    """Return (grpc_type, grpc_service, grpc_method) of a path such as /etcdserverpb.KV/Put."""
    service, _, method = path.decode().lstrip("/").rpartition("/")
    return (STREAM_TYPES.get(path, "unary"), service, method)


def grpc_methods(server: Server) -> list[tuple[Labels, GrpcMethodCounts]]:
    return [(method_labels(path), method) for path, method in sorted(server.metrics.grpc_methods.items())]


def grpc_handled(server: Server) -> list[tuple[Labels, int]]:
    methods = [(labels, method.handled) for labels, method in grpc_methods(server)]
    return [((*labels, name), ended.get(code, 0)) for labels, ended in methods for code, name in CODE_NAMES.items()]


def client_requests(server: Server) -> Counter[Labels]:
    """Return the calls by the version that the client sends. Health checks count too, as in etcd."""
    counts: Counter[Labels] = Counter()
    for path, method in server.metrics.grpc_methods.items():
        kind = "stream" if path in STREAM_TYPES else "unary"
        for version, count in method.client_versions.items():
            counts[kind, "unknown" if version is None else version.decode(errors="replace")] += count
    return counts


def time_methods(source: MetricsSource) -> None:
    """Start to measure how long each call takes. Like etcd, show all methods from the start."""
    for path, method in source.grpc_methods.items():
        histogram = source.grpc_handling_seconds[method_labels(path)] = Histogram(GRPC_HANDLING_BUCKETS)
        method.observe = histogram.observe
