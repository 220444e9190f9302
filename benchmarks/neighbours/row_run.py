"""Runs one row on a new cluster, and judges it."""

import json
import re
import shutil
import subprocess
import time
from collections import Counter
from collections.abc import Callable, Sequence
from contextlib import ExitStack, suppress
from dataclasses import asdict, dataclass, field
from pathlib import Path
from typing import Final

from benchmarks.access import Access
from benchmarks.cluster import NAMES, status_of, wait_for_leader
from benchmarks.member import Contender, Member, wait_until_healthy
from benchmarks.member_urls import read_page
from benchmarks.memory_limit import MemoryLimit, memory_limit
from benchmarks.neighbours import throttles
from benchmarks.neighbours.rows import LARGE_STORES, Neighbours
from benchmarks.process import BenchError, end_process, start_process
from benchmarks.scenario import CHECK_SECONDS_MAX, asking
from benchmarks.storms import LIMIT_MIB, limited_cluster
from etcdkit.base.errors import EtcdError
from etcdkit.pb import rpc_pb2
from etcdkit.server.pauses import PAUSE_SECONDS, WAITING_FOR_CORE
from etcdkit.throwaway.ports import free_port

WAIT_SECONDS_MAX: Final = 2.0
PREPARE_SECONDS_MAX: Final = 300.0
# Beyond the row's own length.
FINISH_SECONDS_MAX: Final = 45.0
POLL_SECONDS: Final = 0.05
OUT_OF_MEMORY: Final = "ran out of memory"
PASSWORD: Final = "neighbours"
# By default, upstream keeps thousands of entries in memory, and would be killed while a large store is written.
SHORT_LOG: Final = ("--snapshot-count=50", "--snapshot-catchup-entries=50")


@dataclass(slots=True)
class RowVerdict:
    """A figure is None if it is not known."""

    faults: list[str] = field(default_factory=list)
    worst_wait: tuple[float, str] | None = None  # the seconds, and the operation
    peak_bytes: int = 0
    elections: int | None = None
    turn_seconds: float | None = None  # an upper bound
    turn_work: str = ""  # what took that long
    core_wait_seconds: float | None = None  # the same for turns that mostly waited for a core


class RowRun:
    """The processes of one row. Their logs go to `logs`, and the members' data to `folder`."""

    def __init__(self, program: Path, *, folder: Path, logs: Path, seconds: float, half_core: bool) -> None:
        self._program = program
        self._folder = folder
        self._logs = logs
        self._seconds = seconds
        self._half_core = half_core
        self._running = ExitStack()
        self._members: Sequence[Member] = ()
        self._servers: dict[str, tuple[subprocess.Popen[bytes], MemoryLimit]] = {}
        self._clients: dict[str, subprocess.Popen[bytes]] = {}
        self._verdict = RowVerdict()

    def run(self, groups: Sequence[Neighbours]) -> RowVerdict:
        verdict = self._verdict
        with self._running:
            try:
                self._prepare(groups)
                self._measure(groups)
            except (BenchError, EtcdError) as error:
                verdict.faults.append(f"before the load: {error}")
            verdict.faults[:0] = self._deaths()
            verdict.peak_bytes = max((limit.peak_bytes for _, limit in self._servers.values()), default=0)
        return verdict

    def _prepare(self, groups: Sequence[Neighbours]) -> None:
        kinds, routes = {group.kind for group in groups}, {group.route for group in groups}
        if "cold" in kinds:
            self._folder = self._running.enter_context(throttles.own_volume(self._folder / "volume"))
        leader = self._start_cluster(SHORT_LOG if kinds.intersection(LARGE_STORES) else ())
        proxy = self._start_proxy(leader) if "proxy" in routes else ""
        bystander = Neighbours("bystander", "fast", 1, "proxy" if routes == {"proxy"} else "grpc", keys=1000, size=6000)
        for name, group in {**{group.name: group for group in groups}, "bystander": bystander}.items():
            self._start_clients(name, group, leader, proxy if group.route == "proxy" else leader.address)
        for member in self._members:
            if "lease" in kinds:
                _log_in(member)
            if "cold" in kinds:
                self._running.enter_context(throttles.slow_reads(member.pid, self._folder))
            if self._half_core:
                self._running.enter_context(throttles.half_core(member.pid))
        if wait_for_leader(self._members) is not leader:
            raise BenchError("the leader changed")

    def _measure(self, groups: Sequence[Neighbours]) -> None:
        verdict, term, before = self._verdict, self._term(), _read_metrics(self._members)
        try:
            self._load(groups)
        except BenchError as error:
            verdict.faults.append(str(error))
        for client in self._clients.values():
            client.kill()
        verdict.worst_wait = self._worst_wait()
        try:
            verdict.elections = self._term() - term
            if "\netcdkit_" in before and not self._deaths():
                after = _read_metrics(self._members)
                verdict.turn_seconds = longest_pause(before, after, for_core=False) or PAUSE_SECONDS
                verdict.turn_work = slowest_work(before, after)
                verdict.core_wait_seconds = longest_pause(before, after, for_core=True)
        except (EtcdError, OSError, ValueError) as error:
            verdict.faults.append(f"no status after the load: {error}")
        if verdict.elections:
            verdict.faults.insert(0, "an election")

    def _load(self, groups: Sequence[Neighbours]) -> None:
        for client in self._clients.values():
            assert client.stdin
            with suppress(BrokenPipeError):  # the wait reports its exit
                client.stdin.write(b"\n")
                client.stdin.flush()
        end = time.monotonic() + self._seconds
        self._wait(lambda: time.monotonic() > end, self._seconds + 1, "the row")
        names = [group.name for group in groups]
        # Slow links become fast at the end. That burst is not the row's load, so the bystander leaves before it.
        if all(group.pace == "fast" for group in groups):
            self._finish(names)
        self._finish(["bystander"])
        worst = self._worst_wait()
        assert worst
        if worst[0] > WAIT_SECONDS_MAX:
            raise BenchError(f"the bystander waited for more than {WAIT_SECONDS_MAX:.0f} s")
        self._finish(names)

    def _finish(self, names: Sequence[str]) -> None:
        clients = [self._clients[name] for name in names]
        for client in clients:
            assert client.stdin
            client.stdin.close()
        seconds = FINISH_SECONDS_MAX + self._seconds
        self._wait(lambda: all(client.poll() == 0 for client in clients), seconds, ", ".join(names))

    def _wait(self, is_done: Callable[[], bool], seconds: float, what: str) -> None:
        """Raise BenchError as soon as a process fails."""
        deadline = time.monotonic() + seconds
        while not is_done():
            time.sleep(POLL_SECONDS)
            if self._deaths():
                raise BenchError("ended early")
            for name, client in self._clients.items():
                if client.poll():
                    said = re.findall(r"^(?!ready$|\d+\.\d+ ).+", self._output(name), re.MULTILINE)
                    raise BenchError(f"{name}: {said[0] if said else client.returncode}")
            if time.monotonic() > deadline:
                raise BenchError(f"{what} did not finish in {seconds:.0f} s")

    def _start_cluster(self, flags: tuple[str, ...]) -> Member:
        self._running.callback(self._copy_logs)
        starting = limited_cluster(Contender.ETCD, self._folder, Access(flags=flags))
        cluster, limits = self._running.enter_context(starting)
        self._members, cluster.members = cluster.members, ()  # an exit is a result here, not an error
        for name, member, limit in zip(NAMES, self._members, limits, strict=False):
            role = "leader" if member is cluster.leader else "follower"
            self._servers[f"{role} {name}"] = member.process, limit
        return cluster.leader

    def _start_proxy(self, leader: Member) -> str:
        limit, port = self._running.enter_context(memory_limit(LIMIT_MIB << 20)), free_port()
        address = f"127.0.0.1:{port}"
        command = [*limit.launcher, str(Contender.ETCD.executable), "grpc-proxy", "start", f"--listen-addr={address}"]
        command += [f"--advertise-client-url={address}", f"--endpoints={leader.address}"]
        process = self._start("proxy", [*command, f"--data-dir={self._folder / 'proxy'}"])
        limit.follow(process.pid)
        self._servers["the proxy"] = process, limit
        wait_until_healthy(process, port, self._logs / "proxy.log")
        return address

    def _start_clients(self, name: str, group: Neighbours, leader: Member, address: str) -> None:
        place = {"leader": leader.address, "address": address, "prefix": f"/{name}/", "password": PASSWORD}
        argument = json.dumps({**asdict(group), **place, "seconds": self._seconds})
        self._clients[name] = self._start(name, [str(self._program), argument])
        self._wait(lambda: self._output(name).startswith("ready"), PREPARE_SECONDS_MAX, name)

    def _start(self, name: str, command: list[str]) -> subprocess.Popen[bytes]:
        with (self._logs / f"{name}.log").open("wb") as log:
            process = start_process(command, log=log, piped=True)
        self._running.callback(end_process, process)
        self._running.callback(process.kill)
        return process

    def _copy_logs(self) -> None:
        for log in self._folder.glob("*/log"):
            shutil.copy(log, self._logs / f"{log.parent.name}.log")

    def _output(self, name: str) -> str:
        return (self._logs / f"{name}.log").read_text(errors="replace")

    def _worst_wait(self) -> tuple[float, str] | None:
        waits = re.findall(r"^(\d+\.\d+) (.+)", self._output("bystander"), re.MULTILINE)
        return max(((float(seconds), operation) for seconds, operation in waits), default=None)

    def _deaths(self) -> list[str]:
        return [
            f"{name} {OUT_OF_MEMORY}" if limit.kills else f"{name} exited with {process.returncode}"
            for name, (process, limit) in self._servers.items()
            if process.poll() is not None or limit.kills
        ]

    def _term(self) -> int:
        """Return the highest term. Raise ValueError if no member runs."""
        killed = [process for process, limit in self._servers.values() if limit.kills or process.poll() is not None]
        return max(status_of(member).raftTerm for member in self._members if member.process not in killed)


def _log_in(member: Member) -> None:
    request = rpc_pb2.AuthenticateRequest(name=b"root", password=PASSWORD.encode()).SerializeToString()
    with asking(member) as channel:
        answer = channel.unary(b"/etcdserverpb.Auth/Authenticate", request, CHECK_SECONDS_MAX)
    member.access = Access(token=rpc_pb2.AuthenticateResponse.FromString(answer).token)


def _read_metrics(members: Sequence[Member]) -> str:
    pages = [read_page(f"http://{member.address}/metrics", timeout=CHECK_SECONDS_MAX)[1] for member in members]
    return b"".join(pages).decode()


def slowest_work(before: str, after: str) -> str:
    """Return the label of the longest pause between two readings of the metrics; empty if there was none."""
    works = sorted(set(re.findall(r'work="(.*?)"', after)))
    bounds = {work: bound for work in works if (bound := longest_pause(before, after, for_core=False, work=work))}
    return max(bounds, key=bounds.__getitem__, default="")


def longest_pause(before: str, after: str, *, for_core: bool, work: str = "") -> float | None:
    """Return the lowest bound of the histogram that covers all pauses between two readings of the metrics, if any."""

    def count_up_to_bounds(text: str) -> Counter[float]:
        counts = Counter[float]()
        for labels, count in re.findall(r"^etcdkit_pause_duration_seconds_bucket{(.*)} (\d+)", text, re.MULTILINE):
            if (WAITING_FOR_CORE in labels) == for_core and work in labels:
                counts[float(re.findall(r'\ble="(.*?)"', labels)[0])] += int(count)
        return counts

    new = count_up_to_bounds(after) - count_up_to_bounds(before)
    return min((bound for bound, count in new.items() if count == max(new.values())), default=None)
