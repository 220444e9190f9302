"""The guardian: a second process that runs the command of `etcdctl lock`, and stops it if etcdctl is gone.

    etcdctl --- guardian --- command --- its children

A killed process cannot clean up, and nothing can find its orphans afterwards. So the guardian is their parent, and
notices the end of etcdctl as the end of a pipe. If the guardian is killed instead, etcdctl adopts and stops them.

Rules
  * What a command leaves behind when it exits by itself, such as a daemon, goes on.
  * The guardian leaves the session after it has started the command, so that a kill of the process group spares it.
  * If both processes are killed at once, the kernel kills the command, but not its children.
"""

import os
import signal
import sys
import threading
from collections.abc import Mapping, Sequence
from contextlib import suppress
from multiprocessing.connection import Connection, Pipe
from pathlib import Path
from typing import Final

from etcdkit.cli.common.exits import ERROR
from etcdkit.cli.etcdctl.child import ChildError
from etcdkit.cli.etcdctl.process_tree import ProcessTree

assert sys.platform != "win32"

# They end neither process while the command runs: it decides for itself, and keeps the lock until it has ended.
_OUTLASTED: Final = (signal.SIGHUP, signal.SIGQUIT, signal.SIGUSR1, signal.SIGUSR2, signal.SIGALRM)
# Without "etcdctl" in it, so that a kill by that name leaves the guardian to do its work.
_PROCESS_NAME: Final = "lock-guardian"


class Guardian:
    """Has the methods of a ProcessTree. It forks, so create it before any thread."""

    def __init__(self) -> None:
        self._adopted = ProcessTree()
        self._orders, orders = Pipe()
        self._endings, endings = Pipe(duplex=False)
        self.exit_code: int | None = None
        self._pid = os.fork()
        if not self._pid:
            try:
                self._orders.close()
                _guard(orders, endings)
            finally:
                os._exit(0)
        orders.close()
        endings.close()

    def start(self, command: Sequence[str], environment: Mapping[str, str]) -> None:
        """Raise ChildError."""
        _outlast_signals()
        if os.getsid(0) == os.getpid() and _has_terminal() and signal.getsignal(signal.SIGHUP) != signal.SIG_IGN:
            signal.signal(signal.SIGHUP, _pass_on_hangup)
        try:
            self._orders.send((command, environment))
            failure = self._orders.recv()
        except EOFError, OSError:
            self._adopted.stop()
            failure = "the process that would run the command was killed"
        if failure:
            raise ChildError(ERROR, failure)

    def wait(self) -> None:
        """Wait for the end of the command."""
        try:
            self.exit_code = self._endings.recv()
        except EOFError:
            self.exit_code = -signal.SIGKILL

    def stop(self) -> list[int]:
        """End all processes of the command; return the IDs of those that still run."""
        try:
            self._orders.send("stop")
            left: list[int] = self._orders.recv()
        except EOFError, OSError:
            return self._adopted.stop()
        return left

    def close(self) -> None:
        """End the guardian, and with it a command that still runs."""
        self._orders.close()
        with suppress(ChildProcessError):  # SIGCHLD is ignored, so the system has reaped it
            os.waitpid(self._pid, 0)


def _guard(orders: Connection, endings: Connection) -> None:
    """Run in the guardian, until etcdctl closes `orders` or ends."""
    _outlast_signals()
    for number in (signal.SIGINT, signal.SIGTERM):
        signal.signal(number, _do_nothing)
    with suppress(OSError):  # Only Linux has it.
        Path("/proc/self/comm").write_text(_PROCESS_NAME)
    processes = ProcessTree()
    try:
        processes.start(*orders.recv())
    except ChildError as error:
        orders.send(error.text)
        return
    try:
        os.setsid()
        threading.Thread(target=_report_end, args=(processes, endings), daemon=True).start()
        orders.send("")
        while orders.recv():
            orders.send(processes.stop())
    finally:
        if processes.exit_code is None or processes.exit_code < 0:
            processes.stop()


def _report_end(processes: ProcessTree, endings: Connection) -> None:
    processes.wait()
    with suppress(OSError):
        endings.send(processes.exit_code)


def _outlast_signals() -> None:
    """A command inherits "ignore", as from nohup, but no handler. So it gets the same actions as etcdctl did."""
    for number in _OUTLASTED:
        if signal.getsignal(number) != signal.SIG_IGN:
            signal.signal(number, _do_nothing)


def _pass_on_hangup(number: int, frame: object) -> None:
    """A terminal that closes signals only the leader of its session. The others would learn of it at its exit."""
    if not _has_terminal():
        signal.signal(signal.SIGHUP, _do_nothing)
        os.killpg(os.getpid(), signal.SIGHUP)


def _has_terminal() -> bool:
    try:
        os.close(os.open("/dev/tty", os.O_RDONLY | os.O_NONBLOCK))
    except OSError:
        return False
    return True


def _do_nothing(number: int, frame: object) -> None:
    pass
