"""Scenarios with many clients of upstream's clientv3 (`clients/fleet.go`), and three members with mutual TLS.

Fleet           each client has a lease of 15 s and a watch, at rest
FleetRestarts   the same clients through a leader kill and a rolling restart; it prints their losses by cause
KeepAlives      the CPU time of a keep-alive that a follower forwards
"""

import json
import os
import resource
import signal
import subprocess
import sys
import time
from collections import Counter
from collections.abc import Callable, Iterator, Sequence
from contextlib import ExitStack, contextmanager
from pathlib import Path
from typing import Final, cast

from benchmarks.cluster import NAMES, Cluster, running_cluster, wait_for_leader
from benchmarks.go_clients import build_go_client
from benchmarks.member import Contender, Member, wait_until_healthy
from benchmarks.process import STOP_SECONDS_MAX, BenchError, end_process, memory_of, start_process
from benchmarks.scenario import Row, Sample, Workbench, check_equal
from benchmarks.secured import with_client_certificates

# clientv3 renews a lease after a third of its TTL.
RENEWAL_SECONDS: Final = 5.0
REST_SECONDS: Final = 3 * RENEWAL_SECONDS
# From one signal to the next, for both contenders; longer only if the member is not healthy by then. Upstream needs
# about this long on two cores, because it waits 7 s for open streams before it exits.
RESTART_SECONDS: Final = 14.0
# With the last RESTART_SECONDS, long enough for a lease to expire.
TAIL_SECONDS: Final = 6.0
# Go's scheduler and garbage collector stall all clients of a process together. With 2,000 in one, responses lay unread
# for over 10 s while the members were idle.
PROCESS_CLIENTS_MAX: Final = 500
# Clients, and the keep-alives of each.
KEEP_ALIVE_LOADS: Final = ((64, 300), (1, 2000))


def cost_row(name: str, title: str, unit: str, target: float | None) -> Row:
    return Row(name=f"fleet-{name}", title=title, unit=unit, target=target, lower_is_better=True)


class Fleet:
    """Each client is connected to all three members."""

    rounds_max = 3
    rows = (
        cost_row("rest-cpu", "fleet: CPU at rest, all members", "ms/s", 1.0),
        cost_row("rss", "fleet: RSS of the largest member at rest", "MiB", None),
    )

    def measure(self, bench: Workbench, contender: Contender) -> dict[str, Sample]:
        program = build_client(bench)
        with (
            bench.fresh_folder() as folder,
            running_cluster(contender, folder, with_client_certificates(folder)) as cluster,
            ready_clients(program, "hold", cluster.members, bench.count(bench.fleet_clients)),
        ):
            time.sleep(bench.seconds(RENEWAL_SECONDS))
            before, began = cluster.cpu_seconds(), time.monotonic()
            time.sleep(bench.seconds(REST_SECONDS))
            rest_ms = (cluster.cpu_seconds() - before) / (time.monotonic() - began) * 1e3
            values = (rest_ms, max(memory_of(member.pid).resident_mib for member in cluster.members))
        return {row.name: Sample(value=value) for row, value in zip(self.rows, values, strict=True)}


class FleetRestarts:
    """`--only fleet-lost` runs it alone."""

    rounds_max = 3
    rows = (
        cost_row("restart-cpu", "fleet: CPU of a leader kill and a rolling restart", "s", None),
        Row(
            name="fleet-lost",
            title="fleet: clients that lost their lease or watch",
            unit="clients",
            target=0,
            lower_is_better=True,
            target_is_ours=True,
        ),
    )

    def measure(self, bench: Workbench, contender: Contender) -> dict[str, Sample]:
        program = build_client(bench)
        with (
            bench.fresh_folder() as folder,
            ExitStack() as restarted,
            running_cluster(contender, folder, with_client_certificates(folder)) as cluster,
            ready_clients(program, "hold", cluster.members, bench.count(bench.fleet_clients)) as count_lost,
        ):
            time.sleep(bench.seconds(RENEWAL_SECONDS))
            before = cpu_seconds_with_exited(cluster)
            began = time.monotonic()
            rolling = [(member, signal.SIGTERM) for member in cluster.members]
            for member, ending in [(wait_for_leader(cluster.members), signal.SIGKILL), *rolling]:
                next_at = time.monotonic() + bench.seconds(RESTART_SECONDS)
                restart(member, ending, folder / NAMES[cluster.members.index(member)] / "log", restarted)
                time.sleep(max(0.0, next_at - time.monotonic()))
            pace_seconds = (time.monotonic() - began) / (len(rolling) + 1)
            time.sleep(bench.seconds(TAIL_SECONDS))
            cpu_seconds = cpu_seconds_with_exited(cluster) - before
            losses = count_lost()
        print(f"{contender.value}: a restart every {pace_seconds:.1f} s, {losses.total()} losses", file=sys.stderr)
        for cause, count in losses.most_common():
            print(f"{count:8}  {cause}", file=sys.stderr)
        values = (cpu_seconds, losses.total())
        return {row.name: Sample(value=value) for row, value in zip(self.rows, values, strict=True)}


class KeepAlives:
    """Each client waits for a response before its next keep-alive, so a single client gains nothing from batches."""

    rounds_max = None
    rows = (
        cost_row("keepalive-64", "keep-alive at a follower, 64 clients: CPU of all members", "us", 0.8),
        cost_row("keepalive-1", "keep-alive at a follower, 1 client: CPU of all members", "us", 0.8),
    )

    def measure(self, bench: Workbench, contender: Contender) -> dict[str, Sample]:
        program = build_client(bench)
        samples = {}
        with (
            bench.fresh_folder() as folder,
            running_cluster(contender, folder, with_client_certificates(folder)) as cluster,
        ):
            follower = next(member for member in cluster.members if member is not cluster.leader)
            for row, (clients, full_rounds) in zip(self.rows, KEEP_ALIVE_LOADS, strict=True):
                rounds = bench.count(full_rounds)
                with ready_clients(program, "renew", [follower], clients, rounds) as run:
                    before = cluster.cpu_seconds()
                    check_equal("clients with a failed keep-alive", expected=0, found=run().total())
                    samples[row.name] = Sample(value=(cluster.cpu_seconds() - before) / (clients * rounds) * 1e6)
            cluster.check_agreement()
        return samples


def restart(member: Member, ending: signal.Signals, log_path: Path, cleanup: ExitStack) -> None:
    member.check_alive()
    member.process.send_signal(ending)
    try:
        member.process.wait(STOP_SECONDS_MAX)
    except subprocess.TimeoutExpired:
        raise BenchError(f"a member still runs {STOP_SECONDS_MAX:.0f} s after {ending.name}") from None
    with log_path.open("ab") as log:
        member.process = start_process(cast(list[str], member.process.args), log=log)
    member.pid = member.process.pid
    cleanup.callback(end_process, member.process)
    wait_until_healthy(member.process, member.port, log_path, member.access)


def cpu_seconds_with_exited(cluster: Cluster) -> float:
    exited = resource.getrusage(resource.RUSAGE_CHILDREN)
    return cluster.cpu_seconds() + exited.ru_utime + exited.ru_stime


def build_client(bench: Workbench) -> Path:
    program = bench.folder.absolute() / "fleet"
    return program if program.exists() else build_go_client("fleet.go", program)


@contextmanager
def ready_clients(
    program: Path, load: str, members: Sequence[Member], clients: int, *counts: int
) -> Iterator[Callable[[], Counter[str]]]:
    """Connect the clients. Yield a function that lets them finish, and returns the failures by cause."""
    endpoints = ",".join(f"https://{member.address}" for member in members)
    command = [str(program), load, endpoints, *members[0].access.tls_files]
    log_path = program.with_suffix(".log")
    processes: list[subprocess.Popen[bytes]] = []

    def read_lines() -> Iterator[bytes]:
        for process in processes:
            assert process.stdout is not None
            line = process.stdout.readline()
            if not line:
                raise BenchError(f"the clients have exited: {log_path.read_text()[:300]}")
            yield line

    def finish() -> Counter[str]:
        for process in processes:
            assert process.stdin is not None
            if process.poll() is None:
                os.write(process.stdin.fileno(), b"\n")
        return sum((Counter(json.loads(line)) for line in read_lines()), Counter())

    with log_path.open("wb") as log, ExitStack() as running:
        for first in range(0, clients, PROCESS_CLIENTS_MAX):
            share = min(PROCESS_CLIENTS_MAX, clients - first)
            processes.append(start_process([*command, str(share), *map(str, counts)], log=log, piped=True))
            running.callback(end_process, processes[-1])
        list(read_lines())
        yield finish
