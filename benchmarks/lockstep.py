"""Runs members under callgrind, one at a time and by a virtual clock, so that each turn has the same work in every run.

A member runs until its event loop would sleep, and until its other threads sleep too. Its clock stands still meanwhile:
no work is slow for it, whatever the machine does. `lockstep.c` is the member's side.
"""

import enum
import os
import select
import shutil
import signal
import socket
import struct
import subprocess
import sys
import threading
import time
from collections.abc import Sequence
from contextlib import suppress
from pathlib import Path
from typing import Final, Self

from benchmarks.process import BenchError

# While the members run by themselves, their clock is at most as fast as the real one.
FREE_STEP_SECONDS: Final = 0.01
LOOK_SECONDS: Final = 0.002
# Of a thread's file `stat`: its id, its name, and its state.
STAT_BYTES: Final = 64
# Under callgrind, and on a busy machine.
RUN_SECONDS_MAX: Final = 300.0


class Action(enum.IntEnum):
    """As in lockstep.c."""

    RUN = 0
    BEGIN_COUNT = 1
    END_COUNT = 2


class Sleeper:
    """A member whose event loop sleeps. It waits for an order."""

    def __init__(self, connection: socket.socket) -> None:
        connection.settimeout(RUN_SECONDS_MAX)
        self._connection = connection
        self.pid, _, _ = struct.unpack("3i", connection.getsockopt(socket.SOL_SOCKET, socket.SO_PEERCRED, 12))
        _, (self._epoll,), _, _ = socket.recv_fds(connection, 1, 1)
        self.passed_ns = 0  # since it fell asleep
        self._timeout_ns = self._receive_timeout()

    @property
    def has_work(self) -> bool:
        return self.passed_ns >= self._timeout_ns or bool(select.select([self._epoll], [], [], 0)[0])

    def order(self, action: Action) -> None:
        """Return when its event loop sleeps again."""
        with suppress(OSError):  # the missing answer reports it
            self._connection.send(struct.pack("2q", self.passed_ns, action))
        self.passed_ns = 0
        self._timeout_ns = self._receive_timeout()

    def close(self) -> None:
        self._connection.close()
        os.close(self._epoll)

    def _receive_timeout(self) -> int:
        with suppress(OSError):
            if report := self._connection.recv(8):
                return int.from_bytes(report, sys.byteorder)
        raise BenchError("a member has ended, or hangs")


class Lockstep:
    """The clock and the turns of some members. Its files are in `folder`."""

    def __init__(self, folder: Path) -> None:
        if not (shutil.which("valgrind") and shutil.which("gcc")):
            raise BenchError("the count needs valgrind and gcc")
        self._folder = folder
        self._library = folder / "lockstep.so"
        source = Path(__file__).with_suffix(".c")
        subprocess.run(["gcc", "-std=gnu23", "-O2", "-shared", "-fPIC", "-o", self._library, source], check=True)
        self._listener = socket.socket(socket.AF_UNIX, socket.SOCK_SEQPACKET | socket.SOCK_NONBLOCK)
        self._listener.bind(str(folder / "lockstep"))
        self._listener.listen()
        self._members: dict[int, Sleeper] = {}  # by pid
        self._counts = 0
        self._has_ended = threading.Event()
        self._free_runner = threading.Thread(target=self._run_freely)
        # While it is not held, the members run by themselves: they start, answer and stop.
        self.control = threading.Lock()

    @property
    def launcher(self) -> list[str]:
        """The words before a member's command."""
        variables = [f"LD_PRELOAD={self._library}", f"LOCKSTEP_SOCKET={self._folder}/lockstep", "PYTHONHASHSEED=0"]
        options = [
            "--instr-atstart=no",
            "--compress-strings=no",
            "--dump-line=no",
            "--vgdb=no",
        ]
        return ["env", *variables, "valgrind", "--tool=callgrind", *options, f"--callgrind-out-file={self._folder}/%p"]

    def __enter__(self) -> Self:
        self._free_runner.start()
        return self

    def __exit__(self, *_: object) -> None:
        self._has_ended.set()
        self._free_runner.join()
        self._listener.close()
        for member in self._members.values():
            member.close()

    def _run_freely(self) -> None:
        while not self._has_ended.wait(FREE_STEP_SECONDS):
            with self.control:
                self.advance(FREE_STEP_SECONDS)
                with suppress(BlockingIOError, BenchError):
                    new = Sleeper(self._listener.accept()[0])
                    self._members[new.pid] = new
                for member in self._members.values():
                    with suppress(BenchError):  # the code that started the member reports its end
                        if member.has_work:
                            member.order(Action.RUN)

    # -- only while `control` is held

    def advance(self, seconds: float) -> None:
        for member in self._members.values():
            member.passed_ns += round(seconds * 1e9)

    def run(self, pids: Sequence[int], client: subprocess.Popen[bytes]) -> bool:
        """Let the client run, and then these members in this order. Return whether any of them had work."""
        wait_until_asleep(client.pid)
        members = [self._members[pid] for pid in pids]
        if not any(member.has_work for member in members):
            return False
        # It would answer while a member runs, and so make the member's batches depend on the speed of both.
        client.send_signal(signal.SIGSTOP)
        try:
            for member in members:
                while member.has_work:
                    member.order(Action.RUN)
                    wait_until_asleep(member.pid)
        finally:
            client.send_signal(signal.SIGCONT)
        return True

    def begin_count(self) -> None:
        for member in self._members.values():
            member.order(Action.BEGIN_COUNT)

    def end_count(self) -> list[Path]:
        """Return callgrind's file of each member."""
        self._counts += 1
        for member in self._members.values():
            member.order(Action.END_COUNT)
        return [self._folder / f"{pid}.{self._counts}" for pid in self._members]


def wait_until_asleep(pid: int) -> None:
    """Wait until no thread of the process runs, is ready to run, or waits for the disk."""
    deadline = time.monotonic() + RUN_SECONDS_MAX
    # Twice, because a thread can wake one that was looked at already.
    while _is_awake(pid) or _is_awake(pid):
        if time.monotonic() > deadline:
            raise BenchError(f"process {pid} never sleeps")
        time.sleep(LOOK_SECONDS)


def _is_awake(pid: int) -> bool:
    for thread in os.listdir(f"/proc/{pid}/task"):
        # The thread may end meanwhile.
        with suppress(FileNotFoundError, ProcessLookupError), open(f"/proc/{pid}/task/{thread}/stat", "rb", 0) as stat:
            if stat.read(STAT_BYTES).rpartition(b") ")[2].startswith((b"R", b"D")):
                return True
    return False
