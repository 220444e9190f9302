"""A command with all processes that it starts, so that they can be stopped together.

The command stays in etcdctl's process group. In a group of its own it would get no Ctrl-C, and could not ask for a
password at the terminal. So its processes are found by their parents. On Linux, this process adopts those whose parent
has ended; elsewhere, and on a Python without ctypes, they are out of reach.
"""

import os
import signal
import subprocess
import sys
from collections import defaultdict
from collections.abc import Collection, Iterator, Mapping, Sequence
from contextlib import suppress
from functools import partial
from time import monotonic, sleep
from typing import Final

from etcdkit.base.host import system
from etcdkit.cli.etcdctl.child import start_child

# From SIGTERM to SIGKILL. It is short, because the next holder of a lock may run already.
TERMINATE_SECONDS: Final = 1.0
# A process outlasts SIGKILL if it waits for a disk, or belongs to another user.
KILL_SECONDS: Final = 5.0
POLL_SECONDS: Final = 0.05
_PR_SET_PDEATHSIG, _PR_SET_CHILD_SUBREAPER = 1, 36  # see prctl(2)
_SIGKILL: Final = 9  # Windows has no such name.


class ProcessTree:
    """All processes that this one starts from now on, and their descendants."""

    def __init__(self) -> None:
        self._adopts = _set_option(_PR_SET_CHILD_SUBREAPER, 1)
        # The children of a shell that has run `exec etcdctl`.
        self._strangers = _find_descendants([os.getpid()], ()) if self._adopts else []
        self._command: subprocess.Popen[bytes] | None = None

    @property
    def exit_code(self) -> int | None:
        return None if self._command is None else self._command.returncode

    def start(self, command: Sequence[str], environment: Mapping[str, str]) -> None:
        """On Linux, the command is killed if this thread ends. Raise ChildError."""
        prepare = partial(_set_option, _PR_SET_PDEATHSIG, _SIGKILL) if self._adopts else None
        self._command = start_child(command, environment, prepare)

    def wait(self) -> None:
        """Wait for the end of the command. Until then, reap the adopted processes that end."""
        assert self._command is not None
        system.reap_others_until_end(self._command.pid)
        self._command.wait()

    def stop(self) -> list[int]:
        """End all processes; return the IDs of those that still run. After `start`, a thread must be in `wait`."""
        if sys.platform == "win32":  # It has no SIGTERM.
            if self._command is None or self._command.poll() is not None:
                return []
            words = ["taskkill", "/T", "/F", "/PID", str(self._command.pid)]
            return [self._command.pid] if subprocess.run(words, capture_output=True, check=False).returncode else []
        else:
            running = self._find_running(())
            _send(running, signal.SIGTERM)
            kill_at = monotonic() + TERMINATE_SECONDS
            while running and monotonic() < kill_at + KILL_SECONDS:
                if monotonic() >= kill_at:
                    _send(running, signal.SIGKILL)
                sleep(POLL_SECONDS)
                running = self._find_running(running)
            return running

    def _find_running(self, known: Collection[int]) -> list[int]:
        """Return parents before their children: a shell must not go on to its next step when a child ends."""
        command = [self._command.pid] if self._command and self._command.returncode is None else []
        # Without adoption, a known process may have lost its parent. Without a list of processes, only one is known.
        roots = [os.getpid()] if self._adopts else [*command, *known]
        found = _find_descendants(roots, self._strangers)
        return [pid for pid in dict.fromkeys([*command, *found]) if pid != os.getpid()]


def _set_option(option: int, value: int) -> bool:
    """Call prctl(2). Return whether that is possible."""
    if sys.platform != "linux":
        return False
    try:
        import ctypes
    except ImportError:  # Python was built without libffi.
        return False
    ctypes.CDLL(None).prctl(option, ctypes.c_ulong(value))
    return True


def _send(pids: Sequence[int], number: int) -> None:
    for pid in pids:
        with suppress(ProcessLookupError, PermissionError):
            os.kill(pid, number)


def _find_descendants(roots: Collection[int], skipped: Collection[int]) -> list[int]:
    """Return the roots that run, and all processes below them that do, level by level."""
    children = defaultdict(list)
    found = []
    for pid, parent, state in _list_processes():
        if state.startswith(b"Z"):
            continue
        if pid in roots:
            found.append(pid)
        elif pid not in skipped:
            children[parent].append(pid)
    for pid in found:
        found.extend(children.pop(pid, ()))
    return found


def _list_processes() -> Iterator[tuple[int, int, bytes]]:
    """Yield the ID, the parent's ID and the state of each process."""
    if sys.platform != "linux":
        for line in subprocess.check_output(["/bin/ps", "-A", "-o", "pid=", "-o", "ppid=", "-o", "stat="]).splitlines():
            pid, parent, state = line.split()
            yield int(pid), int(parent), state
    # The /proc of another PID namespace has other processes under the same numbers.
    elif os.path.realpath("/proc/self") == f"/proc/{os.getpid()}":
        for name in filter(str.isdigit, os.listdir("/proc")):
            with suppress(OSError, ValueError), open(f"/proc/{name}/stat", "rb") as file:
                state, parent = file.read().rpartition(b")")[2].split()[:2]
                yield int(name), int(parent), state
