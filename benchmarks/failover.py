"""Failover: the leader goes away while clients at the followers put new keys, one request after the other.

The clients use plain channels, which do not retry a failed put. A run ends when all of them succeed again.
"""

import asyncio
import itertools
import shutil
import signal
import time
from contextlib import ExitStack, closing
from dataclasses import dataclass
from pathlib import Path
from typing import Final, NamedTuple

from benchmarks import messages
from benchmarks.cluster import ASK_PAUSE_SECONDS, Cluster, running_cluster, status_of
from benchmarks.member import Contender, Member
from benchmarks.process import BenchError, end_process, start_process
from benchmarks.scenario import CHECK_SECONDS_MAX, Row, Sample, Workbench, asking, check_equal
from etcdkit.base.errors import EtcdError
from etcdkit.pb import rpc_pb2
from etcdkit.pb.rpc_table import RPC_BY_NAME
from etcdkit.transport.grpc.channel import Channel

CLIENTS: Final = 8
WARM_UP_SECONDS: Final = 0.5
# The load continues for this long after the election: the old leader's exit may still disturb it.
TAIL_SECONDS: Final = 0.5
# Members refuse a removal until they have been connected for 5 s.
SETTLE_SECONDS: Final = 5.0
# The longest election timeout.
FROZEN_SECONDS: Final = 2.0


class Fault(NamedTuple):
    """What happens to the leader, and the target for our longest put divided by upstream's."""

    name: str
    title: str
    target: float


STOPPED: Final = Fault("stopped", "stopped (SIGTERM)", 0.015)
KILLED: Final = Fault("killed", "killed (SIGKILL)", 0.03)
REMOVED: Final = Fault("removed", "removed from the cluster", 0.04)
PAUSED: Final = Fault("paused", "paused (SIGSTOP)", 0.22)
FROZEN: Final = Fault("frozen", "on a frozen disk", 0.25)
FAULTS: Final = (STOPPED, KILLED, REMOVED, PAUSED, FROZEN)
SIGNALS: Final = {STOPPED: signal.SIGTERM, KILLED: signal.SIGKILL, PAUSED: signal.SIGSTOP}


class Put(NamedTuple):
    key: bytes
    began: float
    seconds: float
    has_failed: bool


@dataclass(frozen=True, slots=True, kw_only=True)
class Failover:
    """The longest put, and the number of failed ones."""

    fault: Fault
    size: int
    rounds_max: None = None

    @property
    def rows(self) -> tuple[Row, ...]:
        name, title = f"failover-{self.size}-{self.fault.name}", f"{self.size} members, leader {self.fault.title}"
        return (Row(name=name, title=title, unit="ms", target=self.fault.target, lower_is_better=True),)

    def measure(self, bench: Workbench, contender: Contender) -> dict[str, Sample]:
        puts = self.record(bench, contender)
        longest_ms = 1000 * max(put.seconds for put in puts if put.began + put.seconds >= 0)
        return {self.rows[0].name: Sample(value=longest_ms, failed=sum(put.has_failed for put in puts))}

    def record(self, bench: Workbench, contender: Contender, *, seconds_min: float = 0.0) -> list[Put]:
        """Return all puts, with the fault at time 0. The load lasts for at least `seconds_min` after it."""
        with bench.fresh_folder() as folder, running_cluster(contender, folder, size=self.size) as cluster:
            cluster.members = [member for member in cluster.members if member is not cluster.leader]
            if self.fault is REMOVED:
                time.sleep(SETTLE_SECONDS)
            puts = asyncio.run(self._run(cluster, folder, seconds_min))
            check_applied_once(cluster.members[0], puts)
        return puts

    async def _run(self, cluster: Cluster, folder: Path, seconds_min: float) -> list[Put]:
        follower = cluster.members[0]
        leader_id = status_of(cluster.leader).header.member_id
        load = Load()
        members = itertools.islice(itertools.cycle(cluster.members), CLIENTS)
        clients = [asyncio.create_task(load.write(member)) for member in members]
        with ExitStack() as cleanup:
            cleanup.callback(cluster.leader.process.kill)
            await asyncio.sleep(WARM_UP_SECONDS)
            check_equal("the leader before the fault", expected=leader_id, found=status_of(follower).leader)
            fault_at = time.monotonic()
            if self.fault is FROZEN:
                await freeze_disk(cluster.leader, folder, cleanup)
                # There may be no election: a leader that still sends messages can commit on its followers' disks.
                await asyncio.sleep(FROZEN_SECONDS)
            else:
                await self._take_leader_away(cluster, leader_id)
            load.until = max(time.monotonic() + TAIL_SECONDS, fault_at + seconds_min)
            await asyncio.gather(*clients)
        return [put._replace(began=put.began - fault_at) for put in load.puts]

    async def _take_leader_away(self, cluster: Cluster, leader_id: int) -> None:
        if self.fault is REMOVED:
            await asyncio.to_thread(remove_member, cluster.members[0], leader_id)
        else:
            cluster.leader.process.send_signal(SIGNALS[self.fault])
        await asyncio.to_thread(wait_for_successor, cluster.members[0], leader_id)


class Load:
    """Each client stops at its first successful put after `until`."""

    def __init__(self) -> None:
        self.puts: list[Put] = []
        self.until = float("inf")
        self._numbers = itertools.count()

    async def write(self, member: Member) -> None:
        with closing(Channel(member.address)) as channel:
            while time.monotonic() < self.until + CHECK_SECONDS_MAX:
                key, began, has_failed = messages.distinct_key(next(self._numbers)), time.monotonic(), False
                try:
                    await channel.unary(messages.PUT_PATH, messages.put(key), CHECK_SECONDS_MAX)
                except EtcdError:
                    has_failed = True
                self.puts.append(Put(key, began, time.monotonic() - began, has_failed))
                if began >= self.until and not has_failed:
                    return
        raise BenchError(f"puts still fail {CHECK_SECONDS_MAX:.0f} s after the election")


def remove_member(asked: Member, member_id: int) -> None:
    request = rpc_pb2.MemberRemoveRequest(ID=member_id).SerializeToString()
    try:
        with asking(asked) as channel:
            channel.unary(RPC_BY_NAME["Cluster/MemberRemove"].path, request, CHECK_SECONDS_MAX)
    except EtcdError as error:
        raise BenchError(f"the leader was not removed: {error}") from error


async def freeze_disk(member: Member, folder: Path, cleanup: ExitStack) -> None:
    """Let each sync of the member hang. LD_PRELOAD cannot do that to upstream, which does not use the C library."""
    if not shutil.which("strace"):
        raise BenchError("strace is missing: install the package of that name")
    log_path = folder / "strace.log"
    options = ["--follow-forks", "--trace=fsync,fdatasync", "--inject=fsync,fdatasync:delay_enter=600s"]
    with log_path.open("wb") as log:
        tracer = start_process(["strace", *options, f"--attach={member.pid}"], log=log)
    cleanup.callback(end_process, tracer)
    cleanup.callback(tracer.kill)
    deadline = time.monotonic() + CHECK_SECONDS_MAX
    while "sync(" not in log_path.read_text():
        if time.monotonic() > deadline:
            raise BenchError("the leader has begun no sync")
        if tracer.poll() is not None:
            raise BenchError(f"strace needs root, or kernel.yama.ptrace_scope=0: {log_path.read_text()}")
        await asyncio.sleep(ASK_PAUSE_SECONDS)


def wait_for_successor(follower: Member, leader_id: int) -> None:
    deadline = time.monotonic() + CHECK_SECONDS_MAX
    while status_of(follower).leader in (0, leader_id):
        if time.monotonic() > deadline:
            raise BenchError(f"no new leader after {CHECK_SECONDS_MAX:.0f} s")
        time.sleep(ASK_PAUSE_SECONDS)


def check_applied_once(member: Member, puts: list[Put]) -> None:
    request = rpc_pb2.RangeRequest(key=b"\0", range_end=b"\0", keys_only=True).SerializeToString()
    with asking(member) as channel:
        stored = messages.key_values(channel.unary(messages.RANGE_PATH, request, CHECK_SECONDS_MAX))
    lost = {put.key for put in puts if not put.has_failed} - {each.key for each in stored}
    check_equal("lost puts", expected=0, found=len(lost))
    check_equal("puts that were applied twice", expected=0, found=sum(each.version != 1 for each in stored))
