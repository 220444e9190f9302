"""One member of a test: its ports, its files, and its process, which may be killed, paused and started again."""

import shutil
import socket
import threading
import time
from collections.abc import Sequence
from pathlib import Path
from typing import Final

from etcdkit.base.display import reprs
from etcdkit.base.errors import DEADLINE_EXCEEDED, UNAVAILABLE, EtcdError
from etcdkit.base.host.system import Ports, find_port_owners, list_process_group
from etcdkit.throwaway.ports import HOST, free_port
from etcdkit.throwaway.process import LOOK_SECONDS, Process
from etcdkit.throwaway.program import Program
from etcdkit.throwaway.target import Target

# Only ends a start that hangs: on a busy machine it may take many times longer than usual.
START_SECONDS_MAX: Final = 120.0
# How long one attempt to reach a member may take before its process is looked at.
ATTEMPT_SECONDS: Final = 5.0
# A wrong flag is named before some 20 lines on how to use etcd.
LOG_LINES_SHOWN: Final = 30
PORT_TAKEN: Final = "address already in use"


class NotStarted(RuntimeError):
    """A member has ended, or was not ready in time. The text has the end of its log."""


class EtcdMember:
    """A member in a process of its own."""

    def __init__(self, program: Program, folder: Path, name: str) -> None:
        self.name = name
        self._program = program
        self.endpoint = f"{HOST}:{free_port()}"
        self.peer_address = f"{HOST}:{free_port()}"
        self.peer_url = f"http://{self.peer_address}"  # what the other members use
        self._log = folder / f"{name}.log"
        self._data_directory = folder / f"{name}.etcd"
        self._cluster_flags: Sequence[str] = ()
        self._process: Process | None = None
        self._pid = 0
        # A new process can open connections before its start has returned.
        self._launching = threading.Lock()
        self._is_paused = False

    def __repr__(self) -> str:
        return reprs.describe(self, name=self.name, endpoint=self.endpoint)

    @property
    def pid(self) -> int:
        """The id of its process, or of its last one; 0 before the first start."""
        return self._pid

    @property
    def log(self) -> str:
        """All that it has logged."""
        return self.read_log(0)

    @property
    def log_bytes(self) -> int:
        """The size of its log."""
        return self._log.stat().st_size if self._log.exists() else 0

    def read_log(self, offset: int) -> str:
        """Return what it has logged since its log had that size."""
        if not self._log.exists():
            return ""
        with self._log.open("rb") as file:
            file.seek(offset)
            return file.read().decode(errors="replace")

    @property
    def can_get_ready(self) -> bool:
        """Whether it will serve if one waits for it."""
        return not self._is_paused

    @property
    def is_running(self) -> bool:
        """Whether it has a process, also one that is paused."""
        return self._process is not None and self._process.poll() is None

    @property
    def exit_code(self) -> int | None:
        """How its process has ended (-9 for signal 9); None while it runs, and before the first start."""
        return None if self._process is None else self._process.poll()

    @property
    def can_answer(self) -> bool:
        """Whether it runs and is not paused."""
        return self.is_running and not self._is_paused

    @property
    def _running(self) -> Process:
        if self._process is None:
            raise RuntimeError("the member was not started")
        return self._process

    def launch(self, cluster: str = "", *, state: str = "new") -> None:
        """Start the process unless it runs. `cluster` are all members, from `describe`; a restart does not need it."""
        if self.is_running:
            return
        if cluster:
            self._cluster_flags = [f"--initial-cluster={cluster}", f"--initial-cluster-state={state}"]
        url = f"{self._program.scheme}://{self.endpoint}"
        flags = [
            f"--name={self.name}",
            f"--data-dir={self._data_directory}",
            f"--listen-client-urls={url}",
            f"--advertise-client-urls={url}",
            f"--listen-peer-urls=http://{self.peer_address}",
            f"--initial-advertise-peer-urls={self.peer_url}",
            *self._cluster_flags,
        ]
        self._is_paused = False
        with self._launching:
            # Another executable may be a script, of which etcd is a child.
            self._process = Process(self._program.command(flags), self._log, is_group=bool(self._program.executable))
            self._pid = self._process.pid

    def list_pids(self) -> list[int]:
        """Return the ids of its processes: a script's children, too. Any thread may call this."""
        with self._launching:
            if self._process is None:
                return []
            return list_process_group(self._process.pid) if self._program.executable else [self._process.pid]

    def wait_ready(self) -> None:
        """Wait until it serves linearizable requests, for which it needs a leader. Raise NotStarted.

        If it can have none, because it or too many others are down or cut off, wait only until it listens.
        """
        until = time.monotonic() + START_SECONDS_MAX
        while not (self._is_listening() and self._owns_port() and (not self.can_get_ready or self._answers())):
            if self._program.executable and self._is_listening():
                self._follow_script()
            if not self.is_running:
                raise NotStarted(f"the member has ended with exit code {self.exit_code}{self._end_of_log()}")
            if time.monotonic() > until:
                raise NotStarted(f"the member was not ready after {START_SECONDS_MAX:.0f} s{self._end_of_log()}")
            time.sleep(LOOK_SECONDS)

    def start(self) -> None:
        """Start it again, with its data, after `kill`; return as `wait_ready` does."""
        self.launch()
        self.wait_ready()

    def clear(self) -> None:
        """End it, and delete its data."""
        self.kill()
        shutil.rmtree(self._data_directory)

    def kill(self) -> None:
        """End it as a crash would. Its data stay."""
        if self.is_running:
            self._running.kill()
            while self.pid != self._running.pid and self._owns_port():  # a script may end before its child
                time.sleep(LOOK_SECONDS)

    def pause(self) -> None:
        """Stop it as a machine that hangs: its connections stay open, and nothing answers."""
        self._running.pause()
        self._is_paused = True

    def resume(self) -> None:
        """Let it go on after `pause`."""
        self._running.resume()
        self._is_paused = False

    def _is_listening(self) -> bool:
        host, _, port = self.endpoint.partition(":")
        try:
            socket.create_connection((host, int(port)), ATTEMPT_SECONDS).close()
        except OSError:
            return False
        return True

    def _answers(self) -> bool:
        """Whether it answers. A member that listens already, but is not ready, lets the request wait."""
        target = Target([self.endpoint], ca=self._program.ca)
        try:
            with target.rpc_client(dial_timeout=ATTEMPT_SECONDS, command_timeout=ATTEMPT_SECONDS) as client:
                client.kv.get(b"\0", count_only=True)
        except EtcdError as error:
            return error.code not in (UNAVAILABLE, DEADLINE_EXCEEDED)  # others come from a member that serves
        return True

    def _owns_port(self) -> bool:
        """Whether it is this member that listens. Another program may have taken the port in the last moment."""
        return bool(self._find_port_owner([self.pid]))

    def _follow_script(self) -> None:
        """If the executable has started etcd as its child, that is the member's process from now on."""
        if not self._owns_port():
            self._pid = self._find_port_owner(self.list_pids()) or self._pid

    def _find_port_owner(self, pids: Sequence[int]) -> int:
        """Return which of the processes has the member's port; 0 if none has."""
        listener = Ports(int(self.endpoint.partition(":")[2]))
        return find_port_owners({listener}, pids).get(listener, 0)

    def _end_of_log(self) -> str:
        lines = self.log.splitlines()[-LOG_LINES_SHOWN:]
        return "; its log ends:\n" + "\n".join(lines) if lines else ""


def describe(members: Sequence[EtcdMember]) -> str:
    """Return members of a cluster as each of them wants to know the others: `name=url,...`."""
    return ",".join(f"{member.name}={member.peer_url}" for member in members)
