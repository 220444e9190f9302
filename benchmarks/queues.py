"""The client's queue on a member of ours, beside Procrastinate on PostgreSQL. Both servers sync their logs."""

import subprocess
import sys
import time
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import dataclass
from pathlib import Path
from typing import Final

from benchmarks.environments import python_environment
from benchmarks.member import Contender, running_member
from benchmarks.postgresql import NAMESPACE, as_a_user, find_postgresql
from benchmarks.process import BenchError, clean_environment, end_process, start_process
from benchmarks.scenario import QUICK_DIVISOR, Row, Sample, Workbench
from etcdkit.throwaway.ports import free_port

PROGRAM: Final = Path(__file__).parent / "clients" / "queue_jobs.py"
REQUIREMENTS: Final = ("procrastinate==3.12.0", "psycopg[binary]==3.3.11")
JOBS: Final = 2_000
FINISHED_JOBS: Final = 100_000
SECONDS_MAX: Final = 900.0
# As in the program.
CREWS: Final = (("1", "one job at a time"), ("8", "eight jobs at a time"), ("processes", "eight processes"))


@dataclass(frozen=True, slots=True, kw_only=True)
class QueueJobs:
    """In these rows `etcd` means Procrastinate, and CPU is that of the clients."""

    rows: tuple[Row, ...] = tuple(
        Row(name=f"queue-{name}", title=f"queue: {title}, beside Procrastinate", unit="jobs/s", target=2.0)
        for name, title in (
            ("put", "put"),
            *CREWS,
            *((f"aged-{name}", f"{title} on an aged queue") for name, title in CREWS),
        )
    )
    rounds_max: None = None

    def measure(self, bench: Workbench, contender: Contender) -> dict[str, Sample]:
        jobs, finished = (count // (QUICK_DIVISOR if bench.quick else 1) for count in (JOBS, FINISHED_JOBS))
        with bench.fresh_folder() as folder:
            if contender is Contender.OURS:
                with running_member(contender, folder) as member:
                    lines = _run([sys.executable, str(PROGRAM), "etcdkit", member.address, str(jobs), str(finished)])
            else:
                python = python_environment("procrastinate", *REQUIREMENTS) / "bin/python"
                with _running_postgresql(folder) as address:
                    lines = _run([str(python), str(PROGRAM), "procrastinate", address, str(jobs), str(finished)])
        return {
            row.name: Sample(value=jobs / float(seconds), server_cpu_us=float(cpu_seconds) / jobs * 1e6)
            for row, (seconds, cpu_seconds) in zip(self.rows, map(str.split, lines), strict=True)
        }


@contextmanager
def _running_postgresql(folder: Path) -> Iterator[str]:
    """Yield the address of a server with default settings."""
    programs = find_postgresql()
    user = None if programs is None else as_a_user(str(programs / "postgres"), by=(NAMESPACE,))
    if programs is None or user is None:
        raise BenchError("PostgreSQL is missing, or cannot run: `make test-rest` installs it; root needs a namespace")
    data, port = str(folder / "data"), str(free_port())
    _run([*user, str(programs / "initdb"), "--username=postgres", "--encoding=UTF8", "--no-sync", data])
    with (folder / "log").open("wb") as log:
        server = start_process(
            [*user, str(programs / "postgres"), "-D", data, "-h", "127.0.0.1", "-p", port, "-k", ""], log=log
        )
    try:
        deadline = time.monotonic() + SECONDS_MAX
        while b"ready to accept connections" not in (text := (folder / "log").read_bytes()):
            if server.poll() is not None or time.monotonic() > deadline:
                raise BenchError(f"PostgreSQL did not start: {text.decode(errors='replace').strip()}")
            time.sleep(0.05)
        yield f"127.0.0.1:{port}"
    finally:
        end_process(server)


def _run(command: list[str]) -> list[str]:
    done = subprocess.run(
        command, capture_output=True, text=True, env=clean_environment(), timeout=SECONDS_MAX, check=False
    )
    if done.returncode:
        raise BenchError(done.stderr.strip().rpartition("\n")[2])
    return done.stdout.splitlines()
