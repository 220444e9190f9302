"""Starts and ends processes, and reads their CPU time and memory from /proc. Linux only, like the benchmark.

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
from collections.abc import Sequence
from dataclasses import dataclass
from pathlib import Path
from typing import IO, Final

INTERRUPTS: Final = frozenset((signal.SIGINT, signal.SIGTERM))
# A store of a million keys is closed in a second or two. A process that takes longer than this is killed.
STOP_SECONDS_MAX: Final = 60.0

_started: Final[list[subprocess.Popen[bytes]]] = []  # Invariant: every process that was started and has not ended.


class BenchError(Exception):
    """A measurement failed, or did not measure what it should. The row shows the text."""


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


def end_process(process: subprocess.Popen[bytes]) -> None:
    """Ask the process to end, wait, and kill it if necessary. Does nothing if it has ended."""
    for pipe in (process.stdin, process.stdout):
        if pipe is not None:
            pipe.close()
    try:
        if process.poll() is None:
            process.send_signal(signal.SIGTERM)
            process.wait(STOP_SECONDS_MAX)
    except BaseException:
        # It took too long, or there was a second Ctrl-C: it must not outlive the benchmark.
        process.kill()
        process.wait()
        raise
    finally:
        if process in _started and process.returncode is not None:
            _started.remove(process)


def end_all() -> None:
    """End the processes that an interrupt has left running."""
    while _started:
        end_process(_started[-1])
