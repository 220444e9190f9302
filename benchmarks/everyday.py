"""The load that most clusters have: a few dozen updates a second from Go's client. README.md has the method."""

from __future__ import annotations

import json
import os
import statistics
from collections.abc import Callable, Iterator, Sequence
from contextlib import ExitStack, contextmanager, suppress
from pathlib import Path
from typing import Final

from benchmarks.cluster import running_cluster
from benchmarks.go_clients import build_go_client
from benchmarks.member import Contender, Member, Program
from benchmarks.process import BenchError, end_process, memory_of, start_process
from benchmarks.scenario import Row, Sample, Workbench
from benchmarks.secured import with_client_certificates
from benchmarks.turns import TURNS, Turn, running_on, split_cores, take_turns

TURN_SECONDS: Final = 1.0
TURN_UPDATES: Final = 60
# Enough to use every connection, and to create most keys.
WARM_UP_UPDATES: Final = 400


def cost_row(name: str, title: str, unit: str) -> Row:
    return Row(name=f"everyday-{name}", title=f"everyday: {title}", unit=unit, target=1.0, lower_is_better=True)


class Everyday:
    """Three members with TLS and client certificates on both ports."""

    rounds_max = 3
    rows = (
        cost_row("cpu", "CPU for an update, all members", "ms"),
        cost_row("p50", "latency, p50", "ms"),
        cost_row("rss", "RSS of the largest member", "MiB"),
    )

    def measure(self, bench: Workbench, contender: Contender) -> dict[str, Sample]:
        return self.measure_together(bench, [contender])[0]

    def measure_together(self, bench: Workbench, programs: Sequence[Program]) -> list[dict[str, Sample]]:
        return [
            {name: Sample(value=statistics.mean(values)) for name, values in side.items()}
            for side in take_turns(bench, self.prepare, programs, bench.count(TURNS))
        ]

    @contextmanager
    def prepare(self, bench: Workbench, program: Program) -> Iterator[Turn]:
        client = build_client(bench)
        member_cores, client_cores = split_cores()
        with bench.fresh_folder() as folder, ExitStack() as running:
            with running_on(member_cores):
                cluster = running.enter_context(running_cluster(program, folder, with_client_certificates(folder)))
            with running_on(client_cores):
                update = running.enter_context(updating(client, cluster.members, folder / "client.log"))

            def take_turn() -> dict[str, Sample]:
                before = cluster.cpu_seconds()
                latencies = update(TURN_UPDATES, bench.seconds(TURN_SECONDS))
                cpu_ms = (cluster.cpu_seconds() - before) / TURN_UPDATES * 1e3
                resident_mib = max(memory_of(member.pid).resident_mib for member in cluster.members)
                values = (cpu_ms, statistics.median(latencies) * 1e3, resident_mib)
                return {row.name: Sample(value=value) for row, value in zip(self.rows, values, strict=True)}

            update(bench.count(WARM_UP_UPDATES), bench.seconds(TURN_SECONDS))
            yield take_turn
            cluster.check_agreement()


def build_client(bench: Workbench) -> Path:
    program = bench.folder / "everyday"
    return program if program.exists() else build_go_client("everyday.go", program)


@contextmanager
def updating(client: Path, members: Sequence[Member], log_path: Path) -> Iterator[Callable[[int, float], list[float]]]:
    """Yield a function that spreads a number of updates over some seconds, and returns their latencies."""
    endpoints = ",".join(f"https://{member.address}" for member in members)
    with log_path.open("wb") as log:
        process = start_process([str(client), endpoints, *members[0].access.tls_files], log=log, piped=True)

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
