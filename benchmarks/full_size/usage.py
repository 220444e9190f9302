"""Samples what members use during a step. A member's child processes count as part of it."""

import os
import signal
import threading
from collections.abc import Sequence
from contextlib import suppress
from pathlib import Path
from typing import Final

from benchmarks.children import Children
from benchmarks.full_size.deployment import Node
from benchmarks.process import INTERRUPTS, BenchError, cpu_seconds_of, memory_of

SAMPLE_SECONDS: Final = 0.05
MIB: Final = 1 << 20
STAT_BLOCK_BYTES: Final = 512


class Usage:
    """A context manager. The peaks are those of the member that needed most; the CPU time is that of all."""

    def __init__(self, nodes: Sequence[Node]) -> None:
        self.anonymous_mib = 0.0
        self.disk_mib = 0.0
        self.cpu_seconds = 0.0
        self._nodes = nodes
        self._cpu_by_pid: dict[int, float] = {}
        self._children = Children()
        self._is_over = threading.Event()
        self._thread = threading.Thread(target=self._run)

    def __enter__(self) -> Usage:
        self._sample()
        self._cpu_before = sum(self._cpu_by_pid.values())
        self._thread.start()
        return self

    def __exit__(self, *exc_info: object) -> None:
        self._is_over.set()
        self._thread.join()
        self._sample()
        self.cpu_seconds = sum(self._cpu_by_pid.values()) - self._cpu_before

    def _run(self) -> None:
        signal.pthread_sigmask(signal.SIG_BLOCK, INTERRUPTS)  # `start_process` must be able to hold them back
        while not self._is_over.wait(SAMPLE_SECONDS):
            self._sample()

    def _sample(self) -> None:
        for node in self._nodes:
            process = node.process
            if process is None:
                continue
            with suppress(OSError, KeyError, BenchError):  # a process has just exited
                pids = [process.pid, *self._children.find(process.pid)]
                self._cpu_by_pid.update({pid: cpu_seconds_of(pid) for pid in pids})
                self.disk_mib = max(self.disk_mib, disk_bytes(node.data, process.pid) / MIB)
                self.anonymous_mib = max(self.anonymous_mib, sum(memory_of(pid).anonymous_mib for pid in pids))


def disk_bytes(folder: Path, pid: int) -> int:
    """Return the space that the files in `folder` take, including deleted ones that the process still has open."""
    paths = [os.path.join(parent, name) for parent, _, names in os.walk(folder) for name in names]
    for entry in list(os.scandir(f"/proc/{pid}/fd")):
        with suppress(FileNotFoundError):
            if os.readlink(entry.path).startswith(f"{folder}/"):
                paths.append(entry.path)
    blocks_by_inode = {}
    for path in paths:
        with suppress(FileNotFoundError):
            found = os.stat(path)
            blocks_by_inode[found.st_ino] = found.st_blocks
    return sum(blocks_by_inode.values()) * STAT_BLOCK_BYTES
