"""Scenarios for the Python client: the same calls by ours and by another library, to the same member of ours."""

from __future__ import annotations

import subprocess
import sys
from dataclasses import dataclass
from pathlib import Path
from typing import Final

from benchmarks.environments import python_with_client
from benchmarks.member import Contender, running_member
from benchmarks.process import BenchError, clean_environment
from benchmarks.scenario import Row, Sample, Workbench

PROGRAM: Final = Path(__file__).parent / "clients" / "python_calls.py"
SECONDS_MAX: Final = 120.0


@dataclass(frozen=True, slots=True, kw_only=True)
class PythonCalls:
    """Calls on one connection. In these rows `etcd` means the other library, and CPU is that of the client."""

    row: Row
    ours: str
    other: str
    method: str
    calls: int
    rounds_max: None = None

    @property
    def rows(self) -> tuple[Row, ...]:
        return (self.row,)

    def measure(self, bench: Workbench, contender: Contender) -> dict[str, Sample]:
        calls = max(bench.count(self.calls), 1_000)
        library, interpreter = self.ours, sys.executable
        if contender is Contender.ETCD:
            library = self.other
            interpreter = python_with_client(library)
        with bench.fresh_folder() as folder, running_member(Contender.OURS, folder) as member:
            command = [interpreter, str(PROGRAM), library, self.method, member.address, str(calls)]
            done = subprocess.run(
                command, capture_output=True, text=True, env=clean_environment(), timeout=SECONDS_MAX, check=False
            )
        if done.returncode:
            raise BenchError(f"{library}: {done.stderr.strip().rpartition(chr(10))[2]}")
        seconds, cpu_seconds = map(float, done.stdout.split())
        sample = Sample(value=calls / seconds, server_cpu_us=cpu_seconds / calls * 1e6)
        return {self.row.name: sample}
