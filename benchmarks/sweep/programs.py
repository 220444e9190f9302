"""Runs whole processes, and adds up their CPU time."""

import re
import resource
import subprocess
import tempfile
import threading
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import IO, Final

from benchmarks.process import BenchError, cpu_seconds_of, end_process, start_process
from benchmarks.sweep.calls import WAIT_SECONDS_MAX
from benchmarks.sweep.row import Case, Lacking
from benchmarks.sweep.servers import find_program, find_python

LACKING: Final = re.compile("unknown (command|flag)|No module named pytest")


class Programs:
    """The programs of one side."""

    def __init__(self, case: Case) -> None:
        self._case = case
        self._seconds = 0.0

    def cpu_seconds(self) -> float:
        return self._seconds

    def run(self, name: str, *arguments: str | Path, stdin: bytes = b"") -> bytes:
        """Run a program to its end, and return its output."""
        before = _children_seconds()
        with self._started(name, arguments) as (process, log):
            output, _ = process.communicate(stdin)
            self._seconds += _children_seconds() - before
            if process.returncode:
                log.seek(0)
                said = log.read().decode(errors="replace").strip()
                if LACKING.search(said):
                    raise Lacking
                raise BenchError(f"{name} ended with {process.returncode}: {said[-300:]}")
        return output

    @contextmanager
    def running(self, name: str, *arguments: str | Path) -> Iterator[subprocess.Popen[bytes]]:
        """Run a program that does not end by itself. Its CPU time counts until the end of the block."""
        with self._started(name, arguments) as (process, _):
            yield process
            self._seconds += cpu_seconds_of(process.pid)

    @contextmanager
    def _started(
        self, name: str, arguments: tuple[str | Path, ...]
    ) -> Iterator[tuple[subprocess.Popen[bytes], IO[bytes]]]:
        with tempfile.TemporaryFile() as log:
            program = find_python(self._case) if name == "python" else find_program(self._case, name)
            command = [str(word) for word in (program, *arguments)]
            process = start_process(command, log=log, piped=True)
            try:
                with deadline(process):
                    yield process, log
            finally:
                end_process(process)


@contextmanager
def deadline(process: subprocess.Popen[bytes]) -> Iterator[None]:
    """Kill the process if the block hangs, which ends any read of its output."""
    timer = threading.Timer(WAIT_SECONDS_MAX, process.kill)
    timer.start()
    try:
        yield
    finally:
        timer.cancel()
        timer.join()


def _children_seconds() -> float:
    usage = resource.getrusage(resource.RUSAGE_CHILDREN)
    return usage.ru_utime + usage.ru_stime
