"""Finds the child processes of a member, whose memory and CPU time count as its own."""

import os
from pathlib import Path


class Children:
    def __init__(self) -> None:
        self._parents: dict[int, int] = {}  # not every kernel lists the children of a process

    def find(self, pid: int) -> list[int]:
        """Return the children that run a program of their own. Until then, a child reports its parent's memory."""
        return [child for child in self.find_all(pid) if _command_of(child) not in (_command_of(pid), b"")]

    def find_all(self, pid: int) -> list[int]:
        """Return all children, also those that have ended. The parent gets their CPU time only when it reaps them."""
        running = [int(name) for name in os.listdir("/proc") if name.isdigit()]
        self._parents = {one: self._parents[one] if one in self._parents else _parent_of(one) for one in running}
        return [one for one in running if self._parents[one] == pid]


def _parent_of(pid: int) -> int:
    try:
        return int(Path(f"/proc/{pid}/stat").read_bytes().rpartition(b")")[2].split()[1])
    except OSError:
        return 0


def _command_of(pid: int) -> bytes:
    return Path(f"/proc/{pid}/cmdline").read_bytes()
