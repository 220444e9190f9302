"""Storms: etcd's `benchmark` tool overloads the leader of three members, which have 512 MiB each.

A bystander puts, gets and lists at the leader meanwhile. No member may be killed, no election may happen, and each of
the bystander's requests must succeed within a second. Without a cgroup, a member above the limit counts as killed.
"""

import re
import signal
import subprocess
import time
from collections.abc import Iterator, Sequence
from contextlib import ExitStack, contextmanager
from dataclasses import dataclass
from pathlib import Path
from typing import Final

from benchmarks import messages
from benchmarks.access import OPEN, Access
from benchmarks.cluster import Cluster, running_cluster, status_of
from benchmarks.member import REPOSITORY, Contender
from benchmarks.memory_limit import MemoryLimit, memory_limit
from benchmarks.process import BenchError, end_process, start_process
from benchmarks.scenario import CHECK_SECONDS_MAX, Row, Sample, Workbench, asking
from benchmarks.values import fixed_value
from etcdkit.base.errors import EtcdError
from etcdkit.pb import rpc_pb2
from etcdkit.transport.grpc.blocking import BlockingChannel

TOOL: Final = REPOSITORY / ".reference/benchmark/benchmark"
LIMIT_MIB: Final = 512
CONNECTIONS: Final = 100
# 20 MB in all, of which the bystander lists a tenth.
KEYS: Final = 10_000
VALUE_BYTES: Final = 2_000
KEYS_PER_TXN: Final = 100
STORM_SECONDS_MAX: Final = 600.0
# Clients that hang are stopped so long after their first request, and stay stopped for HANG_SECONDS.
BEFORE_HANG_SECONDS: Final = 0.5
HANG_SECONDS: Final = 15.0
BYSTANDER_SECONDS_MAX: Final = 30.0
BYSTANDER_PAUSE_SECONDS: Final = 0.1
BYSTANDER_REQUESTS: Final = {
    "put": (messages.PUT_PATH, messages.put()),
    "get": (messages.RANGE_PATH, messages.range_one(serializable=False)),
    "list": (messages.RANGE_PATH, rpc_pb2.RangeRequest(key=b"/storm/0", range_end=b"/storm/1").SerializeToString()),
}
# Name, title, unit and target of each storm's rows.
FIGURES: Final = (
    ("time", "duration", "s", None),
    ("memory", "peak of a member", "MiB", None),
    ("killed", "killed", "members", 0),
    ("elections", "elections", "terms", 0),
    *((name, f"bystander's longest {name}", "ms", 1000) for name in BYSTANDER_REQUESTS),
)


class Bystander:
    """A client with a connection of its own, and one request at a time."""

    def __init__(self, channel: BlockingChannel) -> None:
        self._channel = channel
        self._longest_seconds = dict.fromkeys(BYSTANDER_REQUESTS, 0.0)
        self._failed = dict.fromkeys(BYSTANDER_REQUESTS, 0)

    def send_each(self) -> None:
        for name, (path, message) in BYSTANDER_REQUESTS.items():
            began = time.monotonic()
            try:
                self._channel.unary(path, message, BYSTANDER_SECONDS_MAX)
            except EtcdError:
                self._failed[name] += 1
            self._longest_seconds[name] = max(self._longest_seconds[name], time.monotonic() - began)
        time.sleep(BYSTANDER_PAUSE_SECONDS)

    def samples(self) -> dict[str, Sample]:
        return {
            name: Sample(value=1000 * seconds, failed=self._failed[name])
            for name, seconds in self._longest_seconds.items()
        }


@dataclass(frozen=True, slots=True, kw_only=True)
class Storm:
    """Each client sends one request, and all do so at once."""

    name: str
    title: str
    arguments: Sequence[str]
    clients: int
    hangs: bool = False
    rounds_max: int = 1

    @property
    def rows(self) -> tuple[Row, ...]:
        return tuple(
            Row(
                name=f"storm-{self.name}-{name}",
                title=f"{self.title}: {title}",
                unit=unit,
                target=target,
                lower_is_better=True,
                target_is_ours=True,
            )
            for name, title, unit, target in FIGURES
        )

    def measure(self, bench: Workbench, contender: Contender) -> dict[str, Sample]:
        check_tool()
        with bench.fresh_folder() as folder, limited_cluster(contender, folder) as (cluster, limits):
            _fill(cluster, bench.count(KEYS))
            term = status_of(cluster.leader).raftTerm
            samples = self._run(bench, cluster)
            cluster.members = [
                member
                for limit, member in zip(limits, cluster.members, strict=True)
                if not limit.kills and limit.peak_bytes <= LIMIT_MIB << 20
            ]
            last_term = max((status_of(member).raftTerm for member in cluster.members), default=term)
            samples["elections"] = Sample(value=last_term - term)
            samples["killed"] = Sample(value=len(limits) - len(cluster.members))
            samples["memory"] = Sample(value=max(limit.peak_bytes for limit in limits) / (1 << 20))
        return {f"storm-{self.name}-{name}": sample for name, sample in samples.items()}

    def _run(self, bench: Workbench, cluster: Cluster) -> dict[str, Sample]:
        connections = bench.count(CONNECTIONS) * bench.storm_factor
        clients = max(connections, bench.count(self.clients))
        # Clients that hang must still be at work when they are stopped.
        total = 1000 * clients if self.hangs else clients
        command = [str(TOOL), *self.arguments, f"--endpoints={cluster.address}", f"--conns={connections}"]
        output = bench.folder / "storm.log"
        with output.open("wb") as log, asking(cluster) as channel:
            bystander = Bystander(channel)
            bystander.send_each()
            tool = start_process([*command, f"--clients={clients}", f"--total={total}"], log=log)
            began = time.monotonic()
            try:
                if self.hangs:
                    _stop_when_busy(tool, output)
                deadline = time.monotonic() + (bench.seconds(HANG_SECONDS) if self.hangs else STORM_SECONDS_MAX)
                while tool.poll() is None and cluster.leader.process.poll() is None and time.monotonic() < deadline:
                    bystander.send_each()
            finally:
                tool.kill()
                end_process(tool)
        if tool.returncode > 0:
            raise BenchError(f"the tool ended with {tool.returncode}: {output.read_text()[-300:]}")
        failed = None if self.hangs else count_failed(output.read_text(), total)
        return {"time": Sample(value=time.monotonic() - began, failed=failed), **bystander.samples()}


@contextmanager
def limited_cluster(
    contender: Contender, folder: Path, access: Access = OPEN
) -> Iterator[tuple[Cluster, list[MemoryLimit]]]:
    """Yield three members, and the memory limit of each."""
    with ExitStack() as running:
        limits = [running.enter_context(memory_limit(LIMIT_MIB << 20)) for _ in range(3)]
        launchers = [limit.launcher for limit in limits]
        cluster = running.enter_context(running_cluster(contender, folder, access, launchers=launchers))
        for limit, member in zip(limits, cluster.members, strict=True):
            limit.follow(member.pid)
        yield cluster, limits


def check_tool() -> None:
    if not TOOL.exists():
        raise BenchError(f"{TOOL} is missing: tools/build_benchmark.sh builds it, with Go")


def _fill(cluster: Cluster, count: int) -> None:
    with asking(cluster) as channel:
        value = fixed_value(VALUE_BYTES)
        for first in range(0, count, KEYS_PER_TXN):
            txn = rpc_pb2.TxnRequest()
            for number in range(first, first + KEYS_PER_TXN):
                txn.success.add(request_put=rpc_pb2.PutRequest(key=b"/storm/%04d" % number, value=value))
            channel.unary(messages.TXN_PATH, txn.SerializeToString(), CHECK_SECONDS_MAX)


def _stop_when_busy(tool: subprocess.Popen[bytes], output: Path) -> None:
    """The tool shows its progress, such as `0 / 100`, once it has created its clients."""
    deadline = time.monotonic() + CHECK_SECONDS_MAX
    while b" / " not in output.read_bytes():
        if tool.poll() is not None or time.monotonic() > deadline:
            raise BenchError(f"the tool does not begin: {output.read_text()[-300:]}")
        time.sleep(BYSTANDER_PAUSE_SECONDS)
    time.sleep(BEFORE_HANG_SECONDS)
    tool.send_signal(signal.SIGSTOP)


def count_failed(report: str, total: int) -> int:
    """Return the failed requests in the tool's report. Without a report, none is known to have succeeded."""
    summary, _, errors = report.partition("Error distribution:")
    if "Summary:" not in summary:
        return total
    return sum(map(int, re.findall(r"^\s*\[(\d+)\]", errors, re.MULTILINE)))


_LIST: Final = ("range", "/storm/", "--prefix")
STORMS: Final = (
    Storm(name="lists", title="lists of 20 MB", arguments=_LIST, clients=100),
    Storm(name="hung", title="lists of clients that hang", arguments=_LIST, clients=100, hangs=True),
    Storm(name="large", title="3,000 puts of 200 kB", arguments=("put", "--val-size=200000"), clients=3_000),
    Storm(name="keys", title="2,000 keys-only lists", arguments=(*_LIST, "--keys-only"), clients=2_000),
    Storm(name="small", title="20,000 small puts", arguments=("put", "--val-size=256"), clients=20_000),
)
