"""Scenarios with the load of real clusters: quiet TLS connections, a slow pace, values of kilobytes, watches.

Paced           three members, 200 requests a second: CPU time, latency and memory
LeaderMemory    three members after many transactions: mostly the log in memory
LargeValues     one member with a watcher: transactions a second, and the time of a list
WatchDelay      the longest delay of an event beside readers of large ranges
"""

import statistics
import time
from dataclasses import dataclass, replace
from typing import Final

from benchmarks import messages
from benchmarks.access import OPEN
from benchmarks.clients.protocol import DelayJob, PacedJob, UpdateJob, ready_client
from benchmarks.cluster import Cluster, running_cluster
from benchmarks.member import Contender, running_member
from benchmarks.process import memory_of
from benchmarks.requests import REVISION_FIRST
from benchmarks.scenario import CHECK_SECONDS_MAX, Row, Sample, Server, Workbench, asking, check_equal, revision_of
from benchmarks.secured import with_client_certificates
from benchmarks.values import fixed_value
from etcdkit.pb import rpc_pb2

PACED_CONNECTIONS: Final = 60
PACED_PER_SECOND: Final = 200
# 15 seconds; the p99 rests on the slowest 30.
PACED_REQUESTS: Final = 3_000
# For the last commits and timers of the load.
SETTLE_SECONDS: Final = 1.0
IDLE_SECONDS: Final = 5.0
WRITERS: Final = 16
PAGE_KEYS: Final = 500
LISTS: Final = 5
# The store and the readers of etcd's own test of watch delays.
DELAY_KEYS: Final = 100
DELAY_VALUE_BYTES: Final = 50_000
DELAY_READERS: Final = 10
DELAY_PUTS: Final = 120


def cost_row(name: str, title: str, unit: str, target: float) -> Row:
    return Row(name=f"real-{name}", title=title, unit=unit, target=target, lower_is_better=True)


class Paced:
    """Three members with TLS and client certificates on both ports. The connections are spread over all three."""

    rounds_max = None
    rows = (
        cost_row("paced-cpu", "paced: CPU for a request, all members", "ms", 0.8),
        cost_row("paced-get", "paced: CPU for a request if all are gets", "ms", 0.75),
        cost_row("paced-p50", "paced: latency, p50", "ms", 0.75),
        cost_row("paced-p99", "paced: latency, p99", "ms", 0.75),
        cost_row("paced-idle", "paced: CPU while no request comes, all members", "ms/s", 0.7),
        cost_row("paced-rss", "paced: RSS of a member", "MiB", 1.0),
    )

    def measure(self, bench: Workbench, contender: Contender) -> dict[str, Sample]:
        with (
            bench.fresh_folder() as folder,
            running_cluster(contender, folder, with_client_certificates(folder)) as cluster,
        ):
            samples = self.measure_on(bench, cluster)
            cluster.check_agreement()
        return samples

    def measure_on(self, bench: Workbench, cluster: Cluster) -> dict[str, Sample]:
        job = PacedJob(
            addresses=[member.address for member in cluster.members],
            tls_files=cluster.access.tls_files,
            connections=len(cluster.members) if bench.quick else PACED_CONNECTIONS,
            requests_per_second=PACED_PER_SECOND,
            requests=bench.count(PACED_REQUESTS),
        )
        with ready_client("paced", job) as client:
            before = cluster.cpu_seconds()
            outcome = client.run()
            cpu_ms = (cluster.cpu_seconds() - before) / job.requests * 1e3
            time.sleep(bench.seconds(SETTLE_SECONDS))
            before, began = cluster.cpu_seconds(), time.monotonic()
            time.sleep(bench.seconds(IDLE_SECONDS))
            idle_ms = (cluster.cpu_seconds() - before) / (time.monotonic() - began) * 1e3
            memories = [memory_of(member.pid) for member in cluster.members]
        gets = replace(job, only_gets=True, requests=job.requests // 2)
        with ready_client("paced", gets) as client:
            before = cluster.cpu_seconds()
            answered = len(client.run().times)
            get_ms = (cluster.cpu_seconds() - before) / gets.requests * 1e3
        check_equal("responses to gets", expected=gets.requests, found=answered)
        check_equal("responses", expected=job.requests, found=len(outcome.times))
        percentiles = statistics.quantiles(outcome.times, n=100, method="inclusive")
        samples = (
            Sample(value=cpu_ms, client_busy=outcome.client_busy),
            Sample(value=get_ms),
            Sample(value=percentiles[49] * 1e3),
            Sample(value=percentiles[98] * 1e3),
            Sample(value=idle_ms),
            Sample(
                value=statistics.mean(memory.resident_mib for memory in memories),
                anonymous_mib=statistics.mean(memory.anonymous_mib for memory in memories),
            ),
        )
        return {row.name: sample for row, sample in zip(self.rows, samples, strict=True)}


class LeaderMemory:
    """Three members; all transactions go to the leader."""

    rounds_max = None
    rows = (cost_row("leader", "three members, 20,000 txns of 1.5 kB: the leader's anonymous memory", "MiB", 1.0),)

    def measure(self, bench: Workbench, contender: Contender) -> dict[str, Sample]:
        with bench.fresh_folder() as folder, running_cluster(contender, folder) as cluster:
            update(cluster, keys=bench.count(1_000), value_bytes=1_500, requests=bench.count(19_000))
            time.sleep(bench.seconds(SETTLE_SECONDS))
            memory = memory_of(cluster.leader.pid)
            cluster.check_agreement()
        return {self.rows[0].name: Sample(value=memory.anonymous_mib)}


@dataclass(frozen=True, slots=True, kw_only=True)
class LargeValues:
    """One member: `requests` transactions on `keys` keys, and then lists of these keys."""

    kilobytes: int
    keys: int
    requests: int
    rounds_max: None = None

    @property
    def rows(self) -> tuple[Row, ...]:
        size = self.kilobytes
        return (
            Row(name=f"real-txn-{size}", title=f"txns of {size} kB with a watcher", unit="req/s", target=1.5),
            cost_row(f"list-{size}", f"list of {self.keys:,} values of {size} kB in pages of 500", "ms", 0.7),
        )

    def measure(self, bench: Workbench, contender: Contender) -> dict[str, Sample]:
        keys = bench.count(self.keys)
        with bench.fresh_member(contender) as member:
            writes = update(member, keys=keys, value_bytes=self.kilobytes * 1000, requests=bench.count(self.requests))
            lists = time_lists(member, keys)
        return {self.rows[0].name: writes, self.rows[1].name: lists}


def update(server: Server, *, keys: int, value_bytes: int, requests: int) -> Sample:
    """Write each key once, then measure `requests` more transactions. The server must have no data yet."""
    job = UpdateJob(address=server.address, connections=WRITERS, keys=keys, value_bytes=value_bytes, requests=requests)
    with ready_client("updates", job) as client:
        before = server.cpu_seconds()
        outcome = client.run()
        cpu_us = (server.cpu_seconds() - before) / requests * 1e6
    check_equal("revisions", expected=REVISION_FIRST + keys + requests, found=revision_of(server))
    return Sample(value=requests / outcome.seconds, server_cpu_us=cpu_us, client_busy=outcome.client_busy)


def time_lists(server: Server, keys: int) -> Sample:
    """Return the median time to receive all pages. They are decoded and checked outside of that time."""
    times = []
    before = server.cpu_seconds()
    with asking(server) as channel:
        for _ in range(LISTS):
            seconds, found = 0.0, 0
            for first in range(0, keys, PAGE_KEYS):
                request = messages.range_page(messages.object_key(first), limit=PAGE_KEYS)
                began = time.perf_counter()
                page = channel.unary(messages.RANGE_PATH, request, CHECK_SECONDS_MAX)
                seconds += time.perf_counter() - began
                found += len(rpc_pb2.RangeResponse.FromString(page).kvs)
            check_equal("listed keys", expected=keys, found=found)
            times.append(seconds)
    return Sample(value=statistics.median(times) * 1e3, server_cpu_us=(server.cpu_seconds() - before) / LISTS * 1e6)


@dataclass(frozen=True, slots=True, kw_only=True)
class WatchDelay:
    """One member; the target is half of what etcd's own test allows."""

    has_tls: bool
    rounds_max: None = None

    @property
    def rows(self) -> tuple[Row, ...]:
        name, how = ("tls", ", TLS") if self.has_tls else ("plain", "")
        title = f"longest delay of an event beside ten readers of 5 MB{how}"
        return (
            Row(
                name=f"real-delay-{name}",
                title=title,
                unit="ms",
                target=75.0,
                lower_is_better=True,
                target_is_ours=True,
            ),
        )

    def measure(self, bench: Workbench, contender: Contender) -> dict[str, Sample]:
        with bench.fresh_folder() as folder:
            access = with_client_certificates(folder) if self.has_tls else OPEN
            with running_member(contender, folder, access) as member:
                with asking(member) as channel:
                    for number in range(bench.count(DELAY_KEYS)):
                        request = messages.update(messages.object_key(number), fixed_value(DELAY_VALUE_BYTES))
                        channel.unary(messages.TXN_PATH, request, CHECK_SECONDS_MAX)
                puts = bench.count(DELAY_PUTS)
                job = DelayJob(address=member.address, tls_files=access.tls_files, readers=DELAY_READERS, puts=puts)
                with ready_client("delay", job) as client:
                    outcome = client.run()
        check_equal("events", expected=puts, found=len(outcome.times))
        return {self.rows[0].name: Sample(value=max(outcome.times) * 1e3, client_busy=outcome.client_busy)}
