"""The load that most clusters have: a few dozen updates a second from Go's client. README.md has the method."""

import json
import os
import statistics
import subprocess
from collections.abc import Callable, Iterator, Sequence
from contextlib import ExitStack, contextmanager, suppress
from dataclasses import dataclass
from pathlib import Path
from typing import Final

from benchmarks.cluster import running_cluster
from benchmarks.go_clients import build_go_client
from benchmarks.member import Contender, Member, Program
from benchmarks.process import BenchError, end_process, memory_of, start_process
from benchmarks.scenario import Row, Sample, Workbench
from benchmarks.secured import with_client_certificates
from benchmarks.turns import Turn, running_on, split_cores, take_turns

TURN_SECONDS: Final = 5.0
ROUND_TURNS: Final = 4
# Longer than a second between two commits of the store, and no multiple of it, so none is due as a count begins.
COMMIT_WAIT_SECONDS: Final = 1.4
# Enough to use every connection, and to create most keys.
WARM_UP_UPDATES: Final = 400

COSTS: Final = (
    ("cpu", "CPU for an update, all members", "ms"),
    ("p50", "latency, p50", "ms"),
    ("rss", "RSS of the largest member", "MiB"),
)

# Spreads a number of updates over some seconds, and returns their latencies.
Update = Callable[[int, float], list[float]]


@dataclass(frozen=True, slots=True, kw_only=True)
class Everyday:
    """Three members with TLS and client certificates on both ports."""

    name: str = "everyday"
    title: str = "everyday"
    updates_per_second: int = 60
    # On one core, Go runs its code in one thread, which saves it CPU time.
    is_pinned: bool = False
    rounds_max: int = 3

    @property
    def rows(self) -> tuple[Row, ...]:
        return tuple(
            Row(name=f"{self.name}-{name}", title=f"{self.title}: {title}", unit=unit, target=1.0, lower_is_better=True)
            for name, title, unit in COSTS
        )

    def measure(self, bench: Workbench, contender: Contender) -> dict[str, Sample]:
        return self.measure_together(bench, [contender])[0]

    def measure_together(self, bench: Workbench, programs: Sequence[Program]) -> list[dict[str, Sample]]:
        return [
            {name: Sample(value=statistics.mean(values)) for name, values in side.items()}
            for side in take_turns(bench, self.prepare, programs, bench.count(ROUND_TURNS))
        ]

    @contextmanager
    def prepare(self, bench: Workbench, program: Program) -> Iterator[Turn]:
        client = build_client(bench)
        all_cores = sorted(os.sched_getaffinity(0))
        member_cores, client_cores = split_cores() if self.is_pinned else (all_cores, all_cores)
        seconds = bench.seconds(TURN_SECONDS)
        updates = round(self.updates_per_second * seconds)
        with bench.fresh_folder() as folder, ExitStack() as running:
            with running_on(member_cores):
                cluster = running.enter_context(running_cluster(program, folder, with_client_certificates(folder)))
            with running_on(client_cores):
                update = running.enter_context(updating(client, cluster.members, folder / "client.log"))

            def take_turn() -> dict[str, Sample]:
                lead_in(bench, update, self.updates_per_second)
                before = cluster.cpu_seconds()
                latencies = update(updates, seconds)
                cpu_ms = (cluster.cpu_seconds() - before) / updates * 1e3
                resident_mib = max(memory_of(member.pid).resident_mib for member in cluster.members)
                values = (cpu_ms, statistics.median(latencies) * 1e3, resident_mib)
                return {row.name: Sample(value=value) for row, value in zip(self.rows, values, strict=True)}

            update(bench.count(WARM_UP_UPDATES), 0)
            yield take_turn
            cluster.check_agreement()


def lead_in(bench: Workbench, update: Update, rate: int) -> None:
    """Run the load before a count begins.

    The last counted updates are committed after the count has ended. In exchange, it includes the commit of these.
    """
    seconds = bench.seconds(COMMIT_WAIT_SECONDS)
    update(max(1, round(rate * seconds)), seconds)


def build_client(bench: Workbench) -> Path:
    program = bench.folder / "everyday"
    return program if program.exists() else build_go_client("everyday.go", program)


def start_client(client: Path, members: Sequence[Member], log_path: Path) -> subprocess.Popen[bytes]:
    endpoints = ",".join(f"https://{member.address}" for member in members)
    with log_path.open("wb") as log:
        return start_process([str(client), endpoints, *members[0].access.tls_files], log=log, piped=True)


@contextmanager
def updating(client: Path, members: Sequence[Member], log_path: Path) -> Iterator[Update]:
    process = start_client(client, members, log_path)

    def update(count: int, seconds: float) -> list[float]:
        assert process.stdin and process.stdout
        with suppress(BrokenPipeError):  # the missing answer reports it
            os.write(process.stdin.fileno(), f"{count} {seconds}\n".encode())
        if not (answer := process.stdout.readline()):
            raise BenchError(f"the client failed: {log_path.read_text().strip()}")
        return list(json.loads(answer))

    try:
        yield update
    finally:
        end_process(process)
