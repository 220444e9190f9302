"""Defragmentation while the member serves requests: a compact copy becomes the next store version.

    waiting -> committing -> verifying -> copying (worker) -> verifying the copy -> moving the pointer (worker) -> done

During the copy, writes go into the live buffer and reads use the old version. Both versions hold the same committed
content when the pointer moves, so after a crash at any moment one complete version is current.

LMDB's copy trusts every page, so the store is verified before it. The copy is verified, too, because it replaces the
store. Both run in slices on the loop thread (see commit.py).
"""

from __future__ import annotations

from collections.abc import Callable, Generator
from contextlib import closing
from pathlib import Path
from typing import Final, Protocol

from etcdkit.base.invariant import StorageError
from etcdkit.storage.backend.damage import StoreDamaged
from etcdkit.storage.backend.jobs.runner import Host, JobError
from etcdkit.storage.backend.reader import BackendReader
from etcdkit.storage.backend.store_version import StoreFolder, StoreVersion
from etcdkit.storage.backend.worker import Worker

# Large, because the thread has to wait for the interpreter lock after each read.
READ_BYTES: Final = 8 * 1024 * 1024

_WAITING: Final = 0
_COMMITTING: Final = 1
_COPYING: Final = 2
_VERIFYING: Final = 3
_POINTING: Final = 4
_OVER: Final = 5


class DefragmentHost(Host, Protocol):
    """The backend, with the method that only this job needs."""

    def adopt_version(self, version: StoreVersion) -> None:
        """Switch to another store version with the same content; clean up the current one."""


class DefragmentJob:
    """One defragmentation. Backend.start_defragment creates it, Backend.poll advances it."""

    def __init__(self, host: DefragmentHost, store: StoreFolder, worker: Worker, *, map_size: int) -> None:
        self._host = host
        self._store = store
        self._worker = worker
        self._map_size = map_size
        self._stage = _WAITING
        self._error: JobError | None = None
        self._new: StoreVersion | None = None
        self._verifying: Generator[bool, None, None] | None = None

    def poll(self) -> bool:
        """Return whether the new store version is in use. Raise JobError if the job failed."""
        if self._error is not None:
            raise self._error
        return self._stage == _OVER

    def step(self, now: float) -> None:
        """Continue as far as possible without blocking."""
        if self._stage == _WAITING:
            if self._host.hold_commits(self) and self._host.commit_held(self):
                self._stage = _COMMITTING
        elif self._stage == _COMMITTING:
            if not self._host.is_committing():
                self._verifying = verify_version(self._host.version)
                self._stage = _VERIFYING
        elif self._stage == _VERIFYING:
            self._verify_slice()
        elif self._worker.is_done():
            self._on_worker_done()

    def is_over(self) -> bool:
        """Return whether the job has ended, by success or failure."""
        return self._stage == _OVER

    def needs_poll(self) -> bool:
        """Return whether the next step can run at once."""
        if self._stage == _WAITING:
            return not self._host.is_committing() and self._host.may_hold(self)
        if self._stage == _COMMITTING:
            return not self._host.is_committing()
        return self._stage == _VERIFYING or self._worker.is_done()

    def cancel(self) -> None:
        """Wait for the thread, then stop. The next open of the store removes an unfinished version."""
        if self._stage in (_COPYING, _POINTING):
            self._worker.wait()
            try:
                result = self._worker.take_result()
            except StorageError:
                result = None
            new = self._new or result
            if new is not None:
                new.close()
        elif self._stage == _VERIFYING:
            assert self._verifying is not None
            self._verifying.close()
            if self._new is not None:
                self._new.close()
        self._end("defragmentation: cancelled")

    def _verify_slice(self) -> None:
        new = self._new
        assert self._verifying is not None
        try:
            if next(self._verifying, False):
                return
        except StorageError as error:  # if the original is damaged, the backend's next poll raises that
            if new is not None:
                new.close()
                self._store.remove(new.path)
            self._end(f"defragmentation: {error}")
            return
        if new is None:
            self._worker.submit(_copy_of(self._store, self._host.version, self._map_size))
            self._stage = _COPYING
            return
        self._worker.submit(
            lambda: self._store.finish_version(new.path, origin="defragmentation", has_checksums=new.has_checksums)
        )
        self._stage = _POINTING

    def _on_worker_done(self) -> None:
        if self._stage == _COPYING:
            try:
                self._new = new = self._worker.take_result()
            except StorageError as error:
                self._end(f"defragmentation: {error}")
                return
            self._verifying = verify_copy(self._host.version, new)
            self._stage = _VERIFYING
            return
        assert self._new is not None
        try:
            self._worker.take_result()
        except StorageError as error:
            # It is unknown which store version the pointer names now: this is not only a failure of the job, it poisons
            # the backend.
            self._new.close()
            self._end(f"defragmentation: {error}")
            raise
        self._host.adopt_version(self._new)
        self._end(None)

    def _end(self, failure: str | None) -> None:
        if self._stage == _OVER:
            return
        self._stage = _OVER
        if failure is not None:
            self._error = JobError(failure)
        self._host.release_commits(self)


def verify_version(version: StoreVersion) -> Generator[bool, None, None]:
    """Yield True after each slice. Raise StoreDamaged."""
    with closing(BackendReader(version)) as reader:
        yield from reader.verify_steps()


def verify_copy(old: StoreVersion, new: StoreVersion) -> Generator[bool, None, None]:
    """Yield True after each slice. Raise StorageError if `new` differs from `old`, which is verified."""
    new.expected_totals = old.expected_totals[:]
    try:
        yield from verify_version(new)
    except StoreDamaged as error:
        raise StorageError(f"the records of {old.path} are intact, but their copy is not: {error.what}") from error


def _copy_of(store: StoreFolder, old: StoreVersion, map_size: int) -> Callable[[], StoreVersion]:
    """Return the task that copies `old` into a new store version and opens it."""

    def copy() -> StoreVersion:
        path = store.copy_version(old)
        try:
            _read_into_cache(path / "data.mdb")
            return StoreVersion(path, map_size=map_size, has_checksums=old.has_checksums)
        except (OSError, StorageError):
            store.remove(path)
            raise

    return copy


def _read_into_cache(file: Path) -> None:
    """Read a whole file. LMDB writes its copy past the page cache, so the loop's next reads would wait for the disk."""
    buffer = bytearray(READ_BYTES)
    with file.open("rb", buffering=0) as opened:
        while opened.readinto(buffer):
            continue
