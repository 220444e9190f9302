"""The protocol between parent and child over the child's stdin and stdout, for both sides."""

import gc
import json
import resource
import select
import subprocess
import sys
import tempfile
import time
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import asdict, dataclass, field
from typing import Final

from benchmarks.member import REPOSITORY
from benchmarks.process import BenchError, end_process, start_process

READY: Final = b"ready"
GO: Final = b"go\n"
# No measured part takes longer on a suitable machine.
RUN_SECONDS_MAX: Final = 180.0


@dataclass(frozen=True, slots=True, kw_only=True)
class LoadJob:
    """Unary calls: how many in all, on how many connections, and how many at a time on each."""

    address: str
    path: str
    connections: int
    streams: int
    requests: int
    warm_up: int
    # 1: puts; more: transactions with this many puts.
    puts_per_request: int = 1


@dataclass(frozen=True, slots=True, kw_only=True)
class ProbeJob:
    """Puts of random ones of `keys` distinct keys, until `Client.end`. `file` gets their times."""

    address: str
    keys: int
    file: str
    # Serializable reads instead of puts.
    is_reading: bool = False


@dataclass(frozen=True, slots=True, kw_only=True)
class PacedJob:
    """Requests at a fixed rate, on connections that are spread over the addresses."""

    addresses: list[str]
    tls_files: list[str]  # see Access.tls_files
    connections: int
    requests_per_second: int
    requests: int
    only_gets: bool = False


@dataclass(frozen=True, slots=True, kw_only=True)
class UpdateJob:
    """Transactions that write `keys` keys in turn, and a watcher of them."""

    address: str
    connections: int
    keys: int
    value_bytes: int
    requests: int


@dataclass(frozen=True, slots=True, kw_only=True)
class DelayJob:
    """Watched puts, beside readers of all objects."""

    address: str
    tls_files: list[str]
    readers: int
    puts: int


@dataclass(frozen=True, slots=True, kw_only=True)
class PodJob:
    """Watched updates of random pods, until `Client.end`."""

    address: str
    pods: int
    pod_bytes: tuple[int, int]
    per_second: int


Job = LoadJob | ProbeJob | PacedJob | UpdateJob | DelayJob | PodJob


@dataclass(frozen=True, slots=True, kw_only=True)
class Outcome:
    """The measured part, as seen by the client."""

    seconds: float
    client_cpu_seconds: float
    # Of each request or event, in seconds, if the client measures them.
    times: list[float] = field(default_factory=list)
    failed: int = 0

    @property
    def client_busy(self) -> float:
        return self.client_cpu_seconds / self.seconds


# ---- for the parent


class Client:
    """A child that is ready for the measured part."""

    def __init__(self, process: subprocess.Popen[bytes], log: tempfile._TemporaryFileWrapper[bytes]) -> None:
        self._process = process
        self._log = log
        self.greeting = self._read_line()[len(READY) :].strip()

    def run(self) -> Outcome:
        """Start the measured part and return its result."""
        self.begin()
        return Outcome(**json.loads(self._read_line()))

    def begin(self) -> None:
        """Start the measured part. If it goes on until it is told to end, `end` does that."""
        assert self._process.stdin is not None
        self._process.stdin.write(GO)
        self._process.stdin.flush()

    end = run

    def _read_line(self) -> bytes:
        stdout = self._process.stdout
        assert stdout is not None
        readable, _, _ = select.select([stdout], [], [], RUN_SECONDS_MAX)
        line = stdout.readline() if readable else b""
        if not line.endswith(b"\n"):
            self._log.seek(0)
            said = self._log.read().decode(errors="replace").strip()
            raise BenchError(f"the load client gave up: {said.splitlines()[-1] if said else 'too slow'}")
        return line


@contextmanager
def ready_client(module: str, job: Job | None = None) -> Iterator[Client]:
    """Start `benchmarks.clients.<module>` and wait until it is ready."""
    command = [sys.executable, "-m", f"benchmarks.clients.{module}"]
    if job is not None:
        command.append(json.dumps(asdict(job)))
    with tempfile.NamedTemporaryFile() as log:
        process = start_process(command, log=log.file, piped=True, folder=REPOSITORY)
        try:
            yield Client(process, log)
        finally:
            end_process(process)


# ---- for the child


def say_ready(greeting: str = "") -> None:
    """Tell the parent that this process is ready, and wait for its start signal; the end of stdin ends the process."""
    print(READY.decode(), greeting, flush=True)
    if sys.stdin.readline() != GO.decode():
        raise SystemExit(0)


def say_outcome(outcome: Outcome) -> None:
    print(json.dumps(asdict(outcome)), flush=True)


class Stopwatch:
    """Wall and CPU time of this process from here on. The garbage collector is off meanwhile."""

    def __init__(self) -> None:
        gc.collect()
        gc.freeze()
        gc.disable()
        self._cpu = _own_cpu_seconds()
        self._begin = time.monotonic()

    def outcome(self) -> Outcome:
        return Outcome(
            seconds=time.monotonic() - self._begin,
            client_cpu_seconds=_own_cpu_seconds() - self._cpu,
        )


def _own_cpu_seconds() -> float:
    usage = resource.getrusage(resource.RUSAGE_SELF)
    return usage.ru_utime + usage.ru_stime
