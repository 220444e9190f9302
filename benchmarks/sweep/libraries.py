"""Drives a Python client library in an interpreter of its own, which runs `client_loads`."""

import json
import subprocess
import tempfile
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import IO, Any, Final

from benchmarks.process import BenchError, end_process, start_process
from benchmarks.sweep.programs import deadline
from benchmarks.sweep.row import OURS, Case, Lacking
from benchmarks.sweep.servers import Server, find_python

LOADS: Final = Path(__file__).with_name("client_loads")


class Library:
    def __init__(self, process: subprocess.Popen[bytes], log: IO[bytes], server: Server) -> None:
        self.server = server
        self._process = process
        self._log = log
        self._seconds = 0.0

    def cpu_seconds(self) -> float:
        return self._seconds

    def run(self, load: str, *arguments: object) -> Any:
        """Run a method of the library's loads, and return its result."""
        stdin, stdout = self._process.stdin, self._process.stdout
        assert stdin is not None and stdout is not None
        line = b""
        if self._process.poll() is None:
            with deadline(self._process):
                stdin.write(json.dumps([load, arguments], default=bytes.decode).encode() + b"\n")
                stdin.flush()
                line = stdout.readline()
        if not line:
            self._log.seek(0)
            raise BenchError(self._log.read().decode(errors="replace").strip()[-300:] or "the client hangs")
        if (answer := json.loads(line)) is None:
            raise Lacking
        if "error" in answer:
            raise BenchError(answer["error"])
        self._seconds += answer["seconds"]
        return answer["result"]


@contextmanager
def new_library(case: Case, ours: str, server: Server) -> Iterator[Library]:
    """`ours` names the loads of our side; those of a peer are named after it."""
    loads = ours if case.side == OURS else "with_" + case.side.replace("-", "_")
    with tempfile.TemporaryFile() as log:
        command = [find_python(case), "-m", f"{LOADS.name}.{loads}", server.address]
        process = start_process(command, log=log, piped=True, folder=LOADS.parent)
        try:
            yield Library(process, log, server)
        finally:
            end_process(process)
