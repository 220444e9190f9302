"""The CPU time of whole processes, which is mostly that of their imports: a member's start, and `etcdctl get`.

Each contender's own etcdctl asks its member. Python's byte code is cached from the second round on at the latest.

The targets keep these costs from growing. Python with the libraries alone, before any code of ours, takes 2.5 times
the CPU of upstream's start, and 3.8 times that of its `etcdctl get`.
"""

import resource
import statistics
import subprocess
from contextlib import AbstractContextManager, closing, nullcontext
from pathlib import Path
from typing import Final

from benchmarks import messages
from benchmarks.access import OPEN
from benchmarks.member import Program, member_command
from benchmarks.process import (
    BenchError,
    clean_environment,
    cpu_seconds_of,
    end_process,
    start_process,
    wait_until_ready,
)
from benchmarks.real import cost_row
from benchmarks.scenario import CHECK_SECONDS_MAX, Sample, Workbench
from benchmarks.turns import Turn
from etcdkit.throwaway.ports import free_port

GETS: Final = 5


class Starts:
    """One member without data or TLS."""

    rounds_max = None
    rows = (
        cost_row("start", "CPU of a start, until the first put", "ms", 9.0),
        cost_row("etcdctl", "CPU of `etcdctl get`, whole process", "ms", 6.0),
    )

    def prepare(self, bench: Workbench, program: Program) -> AbstractContextManager[Turn]:
        return nullcontext(lambda: self.measure(bench, program))

    def measure(self, bench: Workbench, contender: Program) -> dict[str, Sample]:
        port = free_port()
        address, etcdctl = f"127.0.0.1:{port}", contender.executable.with_name("etcdctl")
        with bench.fresh_folder() as folder, (folder / "log").open("wb") as log:
            # Not `running_member`: its requests to /health would add the imports of HTTP/1.1.
            command = member_command(contender, folder, name="bench", port=port, peer_ports={"bench": free_port()})
            process = start_process(command, log=log)
            try:
                wait_until_ready(process, lambda: put(address), folder / "log")
                start = cpu_seconds_of(process.pid)
                get = statistics.median(cpu_seconds_of_get(etcdctl, address) for _ in range(bench.count(GETS)))
            finally:
                end_process(process)
        return {row.name: Sample(value=seconds * 1e3) for row, seconds in zip(self.rows, (start, get), strict=True)}


def put(address: str) -> bytes:
    with closing(OPEN.channel(address)) as channel:
        return channel.unary(messages.PUT_PATH, messages.put(), CHECK_SECONDS_MAX)


def cpu_seconds_of_get(etcdctl: Path, address: str) -> float:
    if not etcdctl.exists():
        raise BenchError(f"{etcdctl} is missing")
    command = [str(etcdctl), f"--endpoints={address}", "get", messages.KEY.decode()]
    before = resource.getrusage(resource.RUSAGE_CHILDREN)
    done = subprocess.run(command, env=clean_environment(), capture_output=True, check=False)
    after = resource.getrusage(resource.RUSAGE_CHILDREN)
    if messages.VALUE not in done.stdout:
        raise BenchError(f"etcdctl did not print the value: {done.stderr.decode(errors='replace')}")
    return after.ru_utime + after.ru_stime - before.ru_utime - before.ru_stime
