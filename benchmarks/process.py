"""Starts and ends processes, and reads their CPU time and memory from /proc. Linux only, like the benchmark.

The harness of the tests also waits for its members with `wait_until_ready`, and ends them with `stop_process`.

Rules
  * Each process is started in a session of its own: Ctrl-C reaches only the benchmark, which then ends exactly the
    processes that it has started, by pid.
  * An interrupt is held back while a process is being started. After that the process is in `_started`, and `end_all`
    ends it even if the code that started it was interrupted before it could store it.
"""

import ctypes
import os
import signal
import subprocess
import time
from collections.abc import Callable, Sequence
from contextlib import suppress
from dataclasses import dataclass
from pathlib import Path
from typing import IO, Final, Protocol

from etcdkit.base.errors import EtcdError

INTERRUPTS: Final = frozenset((signal.SIGINT, signal.SIGTERM))
# A store of a million keys is closed in a second or two. A process that takes longer than this is killed.
STOP_SECONDS_MAX: Final = 60.0
# etcd needs about four seconds for a million keys on the machine of RESULTS.md.
START_SECONDS_MAX: Final = 120.0
# The pause between two requests to a server that starts, and so the precision of the start time.
HEALTH_PAUSE_SECONDS: Final = 0.005

_started: Final[list[subprocess.Popen[bytes]]] = []  # Invariant: every process that was started and has not ended.


class BenchError(Exception):
    """A measurement failed, or did not measure what it should. The row shows the text."""


class Child(Protocol):
    """A Popen, or a forked member of the tests."""

    def poll(self) -> int | None: ...
    def wait(self, timeout: float | None = None) -> int: ...
    def send_signal(self, number: signal.Signals, /) -> None: ...


@dataclass(frozen=True, slots=True, kw_only=True)
class Memory:
    """The memory use in /proc/<pid>/status, in MiB."""

    resident_mib: float
    # Without mapped files: both stores are mapped, and their pages count as resident until the kernel needs the memory.
    anonymous_mib: float


def memory_of(pid: int) -> Memory:
    """Return VmRSS and RssAnon."""
    fields = dict(line.split(":", 1) for line in Path(f"/proc/{pid}/status").read_text().splitlines())
    resident, anonymous = (int(fields[name].split()[0]) / 1024 for name in ("VmRSS", "RssAnon"))
    return Memory(resident_mib=resident, anonymous_mib=anonymous)


def cpu_seconds_of(pid: int) -> float:
    """Return the CPU time of all threads, user and system."""
    # /proc counts in ticks of 10 ms, and an idle member uses less than that in a second.
    clock = ctypes.c_int()
    if error := ctypes.CDLL(None).clock_getcpuclockid(pid, ctypes.byref(clock)):
        raise BenchError(f"no CPU time of process {pid}: {os.strerror(error)}")
    return time.clock_gettime(clock.value)


def clean_environment() -> dict[str, str]:
    """Return an environment with PATH only, so that no ETCD_* variable reaches a contender."""
    return {"PATH": os.environ.get("PATH", "/usr/bin:/bin")}


def start_process(
    command: Sequence[str], *, log: IO[bytes], piped: bool = False, folder: Path | None = None
) -> subprocess.Popen[bytes]:
    """Start a program in a session of its own; with `piped`, its stdin and stdout are pipes to this process."""
    pipe = subprocess.PIPE if piped else None
    signal.pthread_sigmask(signal.SIG_BLOCK, INTERRUPTS)
    try:
        process = subprocess.Popen(
            command,
            stdin=pipe or subprocess.DEVNULL,
            stdout=pipe or log,
            stderr=log,
            cwd=folder,
            env=clean_environment(),
            start_new_session=True,
            preexec_fn=take_interrupts,
        )
        _started.append(process)
    finally:
        take_interrupts()
    return process


def take_interrupts() -> None:
    """Unblock interrupts. A child inherits the mask of its parent, so it calls this before its program starts."""
    signal.pthread_sigmask(signal.SIG_UNBLOCK, INTERRUPTS)


def wait_until_ready(
    process: Child,
    is_ready: Callable[[], object],
    log_path: Path,
    *,
    seconds_max: float = START_SECONDS_MAX,
    pause_seconds: float = HEALTH_PAUSE_SECONDS,
) -> None:
    """Call `is_ready` until it returns a true value, instead of a false one or an EtcdError. Raise BenchError."""
    deadline = time.monotonic() + seconds_max
    while (code := process.poll()) is None:
        with suppress(EtcdError):
            if is_ready():
                return
        if time.monotonic() > deadline:
            raise BenchError(f"the server is not ready after {seconds_max:.0f} s")
        time.sleep(pause_seconds)
    # A refused flag is followed by the whole help.
    lines = log_path.read_text(errors="replace").partition("\nUsage:\n")[0].splitlines()
    raise BenchError("\n".join([f"the server ended with {code} while starting:", *lines[-5:]]))


def stop_process(process: Child, seconds_max: float) -> None:
    """End it by SIGTERM, also if it is paused. If that takes too long, kill it and raise TimeoutExpired."""
    try:
        process.send_signal(signal.SIGTERM)
        process.send_signal(signal.SIGCONT)
        process.wait(seconds_max)
    except BaseException:
        # Also for a second Ctrl-C: it must not outlive this process.
        process.send_signal(signal.SIGKILL)
        process.wait()
        raise


def end_process(process: subprocess.Popen[bytes]) -> None:
    """Stop a process of `start_process`. Does nothing if it has ended."""
    for pipe in (process.stdin, process.stdout):
        if pipe is not None:
            pipe.close()
    try:
        stop_process(process, STOP_SECONDS_MAX)
    finally:
        if process in _started and process.returncode is not None:
            _started.remove(process)


def end_all() -> None:
    """End the processes that an interrupt has left running."""
    while _started:
        end_process(_started[-1])
