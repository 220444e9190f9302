"""A process that was started for tests, by the launcher of this process (see `cli/etcd/launcher.py`)."""

import atexit
import json
import os
import signal
import socket
import subprocess
import sys
import threading
import time
from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from pathlib import Path
from typing import Any, Final

# The command for a member of ours. Any other one is the path of a program.
OURS: Final = "etcd"
# The pause between two looks at a process.
LOOK_SECONDS: Final = 0.005


class Process:
    """One started process."""

    def __init__(
        self,
        command: Sequence[str],
        log: Path,
        *,
        is_small: bool = True,
        folder: Path | None = None,
        is_group: bool = False,
    ) -> None:
        """Start `command`: `etcd` for ours, or the path of a program. Its output is added to `log`.

        `is_small`: a member of ours reserves no space for its log. `folder` is its working directory.
        `is_group`: it leads a process group, and signals also reach the processes that it starts.
        """
        request = {"start": list(command), "log": str(log), "is_small": is_small, "folder": str(folder or ".")}
        self.pid: int = _ask({**request, "is_group": is_group})["pid"]

    def poll(self) -> int | None:
        """Return the exit code (-9 for a process that signal 9 has ended), or None while it runs."""
        code: int | None = _ask({"poll": self.pid})["code"]
        return code

    def send_signal(self, number: signal.Signals) -> None:
        """Send a signal; nothing happens if the process has ended."""
        _ask({"signal": int(number), "pid": self.pid})

    def kill(self) -> None:
        """End it as a crash would, and wait until it has ended."""
        self.send_signal(signal.SIGKILL)
        while self.poll() is None:
            time.sleep(LOOK_SECONDS)

    def pause(self) -> None:
        """Stop it as a machine that hangs; return when all its threads stand still."""
        self.send_signal(signal.SIGSTOP)
        while not _ask({"is_stopped": self.pid})["is_stopped"]:
            time.sleep(LOOK_SECONDS)

    def resume(self) -> None:
        self.send_signal(signal.SIGCONT)


@contextmanager
def _signals_blocked() -> Iterator[None]:
    """A process that is started meanwhile has all signals blocked, from its first instant."""
    before = signal.pthread_sigmask(signal.SIG_BLOCK, signal.valid_signals())
    try:
        yield
    finally:
        signal.pthread_sigmask(signal.SIG_SETMASK, before)


class _Launcher:
    """The connection to a launcher, which ends with it."""

    def __init__(self) -> None:
        self._socket, its = socket.socketpair()
        with its, _signals_blocked():
            descriptor = its.fileno()
            # A session of its own: Ctrl-C ends the tests, and these end the members.
            self._process = subprocess.Popen(
                [sys.executable, "-P", "-c", f"from etcdkit.cli.etcd.launcher import main; main({descriptor})"],
                pass_fds=[descriptor],
                stdin=subprocess.DEVNULL,
                start_new_session=True,
            )

    def ask(self, request: dict[str, object]) -> dict[str, Any]:
        self._socket.sendall(json.dumps(request).encode() + b"\n")
        answer = b""
        while not answer.endswith(b"\n"):
            part = self._socket.recv(4096)
            if not part:
                raise RuntimeError("the launcher of the members has exited")
            answer += part
        result: dict[str, Any] = json.loads(answer)
        return result

    def close(self) -> None:
        self._socket.shutdown(socket.SHUT_RDWR)  # also for forked processes that still have it
        self._socket.close()
        self._process.wait()


_lock = threading.Lock()
# By process id: a forked process needs a launcher of its own.
_launchers: dict[int, _Launcher] = {}


def _ask(request: dict[str, object]) -> dict[str, Any]:
    """Return the launcher's answer; start it if this is the first request."""
    with _lock:
        launcher = _launchers.get(os.getpid())
        if launcher is None:
            launcher = _launchers[os.getpid()] = _Launcher()
            atexit.register(_close, os.getpid())
        return launcher.ask(request)


def _close(pid: int) -> None:
    if pid == os.getpid():
        _launchers.pop(pid).close()
