"""The launcher: starts members for tests in a tenth of a second of CPU, because it has imported etcd before it forks.

It is a program of its own, which `throwaway/process.py` runs once for each process of tests. It reads requests, one
JSON object per line, and answers each with one line:

    {"start": ["etcd", "--name=a", ...], "log": "/tmp/x/a.log", "is_small": true}    -> {"pid": 4711}
    {"signal": 9, "pid": 4711}                                     -> {}
    {"poll": 4711}                                                 -> {"code": null}, or the exit code, -9 for a signal
    {"is_stopped": 4711}                                           -> {"is_stopped": true}

Rules
  * A command that begins with `etcd` is ours, and runs in the forked process; any other one is the path of a program.
  * A member gets none of the variables ETCD_* of the tests, which could change its settings, and does not report to the
    service manager of the tests.
  * If the tests end in any way, the input ends: then all members are killed.
  * It is started with all signals blocked: one that ended it before the tests would leave the members running.
  * One thread, and no event loop: only so a fork is safe.

With `is_small` a member takes as much of the disk as its data: space for the log is not reserved (62 MB in production).

A forked member is still a process that a test can kill or pause. Unlike in production, members for tests skip fsync,
the graceful shutdown, and the check for an existing cluster.
"""

# A launcher that starts only other programs works without the server's libraries.
__lazy_modules__ = ["etcdkit.cli.etcd.main", "etcdkit.storage"]

import contextlib
import gc
import importlib
import json
import os
import signal
import socket
import sys
from collections.abc import Sequence
from typing import Any, Final, NoReturn

from etcdkit.cli.etcd.main import run_command
from etcdkit.storage import files
from etcdkit.throwaway.process import OURS

# All that a member imports while it starts.
_MODULES: Final = (
    "etcdkit.cli.etcd.main",
    "etcdkit.embed.etcd",
    "etcdkit.embed.start.waiting_app",
    "etcdkit.embed.web",
    "uvloop",
)


class Launcher:
    """The members that were started here, by process id."""

    def __init__(self, control: socket.socket) -> None:
        self._control = control
        self._codes: dict[int, int | None] = {}
        self._groups: set[int] = set()

    def run(self) -> None:
        """Answer requests until the input ends, then kill what still runs."""
        # The connection breaks if the tests are killed before they have read an answer.
        with contextlib.suppress(ConnectionError), self._control.makefile("r") as requests:
            for line in requests:
                response = self._handle(json.loads(line))
                self._control.sendall(json.dumps(response).encode() + b"\n")
        for pid in list(self._codes):
            self._signal(pid, signal.SIGKILL)

    def _handle(self, request: dict[str, Any]) -> dict[str, object]:
        if "start" in request:
            return {"pid": self._start(request["start"], request)}
        if "signal" in request:
            self._signal(request["pid"], request["signal"])
            return {}
        if "is_stopped" in request:
            return {"is_stopped": self._is_stopped(request["is_stopped"])}
        return {"code": self._poll(request["poll"])}

    def _start(self, command: Sequence[str], request: dict[str, Any]) -> int:
        if command[0] == OURS:
            # If something is not installed, the member says so in its log.
            with contextlib.suppress(ImportError):
                import_member()
        is_group = request.get("is_group", False)
        pid = os.fork()
        if pid == 0:
            if is_group:
                os.setpgid(0, 0)
            os.close(self._control.fileno())
            _become(command, request["log"], request.get("folder", "."), is_small=request.get("is_small", True))
        self._codes[pid] = None
        self._groups.discard(pid)  # ids are reused
        if is_group:
            self._groups.add(pid)
            with contextlib.suppress(OSError):  # the process was faster
                os.setpgid(pid, pid)
        return pid

    def _signal(self, pid: int, number: int) -> None:
        # Only a process that was not waited for has surely kept its id.
        if self._poll(pid) is not None:
            return
        if pid in self._groups:
            with contextlib.suppress(PermissionError, ProcessLookupError):  # macOS, if all have just ended
                os.killpg(pid, number)
        else:
            os.kill(pid, number)

    def _is_stopped(self, pid: int) -> bool:
        """Return whether all its threads have stopped, or it has ended."""
        options = os.WSTOPPED | os.WEXITED | os.WNOHANG | os.WNOWAIT
        return self._poll(pid) is not None or os.waitid(os.P_PID, pid, options) is not None

    def _poll(self, pid: int) -> int | None:
        if self._codes[pid] is None:
            found, status = os.waitpid(pid, os.WNOHANG)
            if found:
                self._codes[pid] = os.waitstatus_to_exitcode(status)
        return self._codes[pid]


def import_member() -> None:
    """Import all that a member needs, once. What exists then is shared with the forked processes."""
    if _MODULES[-1] in sys.modules:
        return
    gc.disable()
    for name in _MODULES:
        importlib.import_module(name)
    gc.freeze()
    gc.enable()


def _become(command: Sequence[str], log: str, folder: str, *, is_small: bool) -> NoReturn:
    """Turn this forked process into the member."""
    code = 1
    try:
        output = os.open(log, os.O_WRONLY | os.O_CREAT | os.O_APPEND, 0o600)
        os.dup2(output, 1)
        os.dup2(output, 2)
        os.close(output)
        os.chdir(folder)
        signal.pthread_sigmask(signal.SIG_SETMASK, ())
        for name in [name for name in os.environ if name.startswith("ETCD_") or name == "NOTIFY_SOCKET"]:
            del os.environ[name]
        if command[0] != OURS:
            os.execv(command[0], list(command))
        code = _run_ours(command, is_small=is_small)
    except BaseException as error:
        # Also SystemExit: the launcher's own code must not go on in this process.
        print(f"{command[0]}: {error!r}", file=sys.stderr, flush=True)
    finally:
        os._exit(code)


def _run_ours(command: Sequence[str], *, is_small: bool) -> int:
    if is_small:
        files.preallocate = reserve_nothing
    return run_command(command)


def reserve_nothing(fd: int, size_bytes: int) -> None:
    """Give the log its size without space on the disk."""
    os.ftruncate(fd, size_bytes)


def main(descriptor: int) -> None:
    """Run the launcher; `descriptor` is its end of the connection to the tests."""
    with socket.socket(fileno=descriptor) as control:
        Launcher(control).run()
