"""A member's WAL and snapshot files with hooks: they record each step, can be held up, and fail if a test wants it."""

import threading
from collections.abc import Callable
from typing import Any

from etcdkit.pb.raft_values import Snapshot
from etcdkit.storage.snap import Snapshotter
from etcdkit.storage.wal import Wal, WalBatch
from tests.support.patience import PATIENCE_SECONDS


def ignore(step: str) -> None:
    """Do nothing."""


class WatchedWal:
    """A real WAL. It records which thread wrote when, can be held up, and can fail as a full disk does."""

    def __init__(self, wal: Wal) -> None:
        self.wal = wal
        self.events: list[str] = []
        self.threads: list[str] = []
        self.gate = threading.Event()
        self.gate.set()
        self.failing = False
        self.on_step: Callable[[str], None] = ignore  # called after each step, on its thread

    def __getattr__(self, name: str) -> Any:
        return getattr(self.wal, name)

    def persist(self, batch: WalBatch) -> None:
        self._pass_gate()
        self.wal.persist(batch)
        self._record_durable(batch)

    def write(self, batch: WalBatch) -> None:
        self.wal.write(batch)
        self.events.append(f"written {batch.number}")

    def sync(self, batch: WalBatch) -> None:
        self._pass_gate()
        self.wal.sync(batch)
        self._record_durable(batch)

    def release_lock_to(self, index: int) -> None:
        self.wal.release_lock_to(index)
        self.on_step("released")

    def _pass_gate(self) -> None:
        self.threads.append(threading.current_thread().name)
        self.gate.wait(PATIENCE_SECONDS)
        if self.failing:
            raise OSError(28, "No space left on device")

    def _record_durable(self, batch: WalBatch) -> None:
        self.events.append(f"persisted {batch.number}")
        self.on_step("persisted")


class WatchedSnapshotter(Snapshotter):
    """The real folder of snapshots. It calls `on_step` before and after each new file, and can fail."""

    def __init__(self, directory: str) -> None:
        super().__init__(directory)
        self.on_step: Callable[[str], None] = ignore
        self.failing = False

    def save(self, snapshot: Snapshot) -> None:
        self.on_step("begun")
        if self.failing:
            raise OSError(28, "No space left on device")
        super().save(snapshot)
        self.on_step("saved")
