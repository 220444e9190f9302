"""Background jobs of a simulated store: exports its content, and installs that of a received snapshot.

They have the interfaces of storage.backend.jobs.export_job and install_job. A file is a copy of the tables.
"""

import errno
import os
from collections.abc import Callable, Generator
from pathlib import Path
from typing import Any, NoReturn

from etcdkit.storage.backend.jobs.runner import JobError
from sim.world.backend import Database, Tables, VirtualBackend
from sim.world.disk import Disk


class VirtualExport:
    """Copies the tables at the next entry boundary; they are ready after the time of a commit."""

    def __init__(self, backend: VirtualBackend, on_decided: Callable[[], None] | None, seconds: float) -> None:
        self._backend = backend
        self.tables: Tables | None = None
        self._on_decided = on_decided
        self._seconds = seconds
        self._done_at: float | None = None
        self._is_cancelled = False
        self.size = 1
        self.is_native = False

    def poll(self) -> bool:
        return self._done_at is not None and self._backend.now >= self._done_at

    def poll_end(self) -> bool:
        return self.poll()

    @property
    def stream(self) -> NoReturn:
        raise JobError("export: the virtual network carries the tables, not their bytes")

    def close(self) -> None:
        self._is_cancelled = True

    def step(self) -> bool:
        """Decide the content; return whether the job needs no further steps. Called by the backend's poll."""
        if self._is_cancelled:
            return True
        if not self._backend.is_at_boundary:
            return False
        if self._on_decided is not None:
            self._on_decided()
        self.tables = self._backend.database.copy_tables()
        self._done_at = self._backend.now + self._seconds
        return True


class VirtualInstall:
    """Replaces the database by a received file, once `switch` allows it."""

    def __init__(
        self, backend: JobBackend, tables: Tables | None, seconds: float, on_replaced: Callable[[Any], None]
    ) -> None:
        self._on_replaced = on_replaced
        self._backend = backend
        self._tables = tables
        self._built_at = backend.now + seconds
        self._may_switch = self._is_over = False

    def is_built(self) -> bool:
        if self._tables is None:
            raise JobError("installation: the received file is gone")
        if self._backend.now < self._backend.full_until:
            self._backend.on_full()
            raise JobError(f"installation: {os.strerror(errno.ENOSPC)}")
        return self._backend.now >= self._built_at

    def switch(self) -> None:
        self._may_switch = True

    def poll(self) -> bool:
        return self._is_over

    def cancel(self) -> None:
        self._is_over = True

    def step(self) -> bool:
        """Switch to the new database, if that is allowed; return whether the job needs no further steps."""
        if self._is_over:
            return True
        if not self._may_switch:
            return False
        assert self._tables is not None
        self._backend.replace(Database([table.copy() for table in self._tables]))
        self._on_replaced(None)  # the store reads the new content itself
        self._is_over = True
        return True


class JobBackend(VirtualBackend):
    """The store of a running member, with its background jobs. Implements `bucket_store.ServerBackend`."""

    def __init__(self, disk: Disk, **timing: Any) -> None:
        """`timing`: see `VirtualBackend`."""
        super().__init__(disk.database, on_replaced=disk.adopt, **timing)
        self._disk = disk
        self.full_until = 0.0  # no received snapshot fits before this time
        self.on_full: Callable[[], None] = lambda: None

    def admit_deletions(self, keys: list[bytes], quota_bytes: int, *, may_grow: bool) -> int:
        return len(keys)

    def are_deletions_committed(self) -> bool:
        return True  # there are no pages to wait for

    def end_deletions(self) -> Generator[None]:
        yield from ()

    def start_export(self, on_decided: Callable[[], None] | None = None, is_native: bool = False) -> VirtualExport:
        job = VirtualExport(self, on_decided, self._commit_seconds)
        self.add_job(job)
        return job

    def check_spare_room(self) -> None:
        """A simulated snapshot takes no disk space."""

    def needs_space_of_replaced_store(self) -> bool:
        return False

    def start_defragment(self) -> NoReturn:
        raise JobError("defragmentation: a simulated store has no pages")

    def start_scrub(self) -> Generator[int]:
        yield from ()  # there are no pages to verify

    def start_hash(self) -> NoReturn:
        raise JobError("hash: a simulated store is compared by the simulator itself")

    def start_install(
        self, path: Path, build: object, read: object, on_replaced: Callable[[Any], None]
    ) -> VirtualInstall:
        """`build` and `read` are for files in bbolt's format."""
        tables = self._disk.received.get(int(path.name.split(".")[0]))
        job = VirtualInstall(self, tables, self._commit_seconds, on_replaced)
        self.add_job(job)
        return job
