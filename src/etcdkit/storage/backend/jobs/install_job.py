"""Replaces the content of the store, by that of a snapshot from the leader.

    waiting -> building, reading (worker thread) -> built ... switch() ... renaming (worker thread) -> swapped -> done

Building takes long and changes nothing in use. What the caller needs from the new content (for example an index of a
million keys) is also read on the worker thread, so that the loop continues. The file is renamed only after the caller
calls switch(): the WAL must have recorded the snapshot first, because a store must not be ahead of its log. Until then
commits are held back. The write buffer is dropped at the swap: the snapshot either holds its writes already or replaces
them. `on_replaced` gets what was read in the same step, so that no read uses the new content with the old index.

After a crash before the rename, the old content is still current and older than the snapshot in the WAL; the
next start builds the new one again.
"""

from collections.abc import Callable, Iterator
from contextlib import ExitStack, closing, contextmanager, suppress
from pathlib import Path
from typing import Any, Final, Protocol

from etcdkit.base.disk.space import RESERVE_BYTES_MIN, check_room
from etcdkit.base.invariant import InvariantError, StorageError
from etcdkit.storage.backend.jobs.runner import Host, JobError
from etcdkit.storage.backend.reader import BackendReader
from etcdkit.storage.backend.store_version import StoreFolder, StoreVersion
from etcdkit.storage.backend.worker import Worker

_WAITING: Final = 0
_BUILDING: Final = 1
_BUILT: Final = 2
_RENAMING: Final = 3
_OVER: Final = 4


class InstallHost(Host, Protocol):
    """The backend, with the method that only this job needs."""

    def replace_version(self, version: StoreVersion) -> None:
        """Switch to a store version with other content; drop the buffers."""


class InstallJob:
    """One installation. Backend.start_install creates it, Backend.poll advances it."""

    def __init__(
        self,
        host: InstallHost,
        store: StoreFolder,
        worker: Worker,
        build: Callable[[], Path],
        read: Callable[[BackendReader], Any],
        on_replaced: Callable[[Any], None],
        *,
        map_size: int,
    ) -> None:
        self._content: Any = None  # the result of `read`, once the new content is built
        self._on_replaced = on_replaced
        self._host = host
        self._store = store
        self._worker = worker
        self._build = build
        self._read = read
        self._map_size = map_size
        self._stage = _WAITING
        self._may_switch = False
        self._error: JobError | None = None
        self._new: StoreVersion | None = None

    def is_built(self) -> bool:
        """Return whether the new content is complete on disk, beside the old. Raise JobError if the job failed."""
        self._check()
        return self._stage >= _BUILT

    def switch(self) -> None:
        """Allow the job to make the new content current. Call it only if `is_built()`."""
        if self._stage != _BUILT:
            raise InvariantError(f"a store version is switched to at stage {self._stage} of its installation")
        self._may_switch = True

    def poll(self) -> bool:
        """Return whether the new content is in use. Raise JobError if the job failed."""
        self._check()
        return self._stage == _OVER

    def step(self, now: float) -> None:
        """Continue as far as possible without blocking."""
        if self._stage == _WAITING:
            if self._host.hold_commits(self) and not self._host.is_committing():
                self._worker.submit(self._make)
                self._stage = _BUILDING
        elif self._stage == _BUILDING:
            if self._worker.is_done():
                self._finish_building()
        elif self._stage == _BUILT:
            if self._may_switch:
                new = self._new
                assert new is not None
                self._worker.submit(lambda: self._store.finish_version(new))
                self._stage = _RENAMING
        elif self._stage == _RENAMING and self._worker.is_done():
            self._finish_renaming()

    def is_over(self) -> bool:
        """Return whether the job has ended, by success or failure."""
        return self._stage == _OVER

    def needs_poll(self) -> bool:
        """Return whether the next step can run at once."""
        if self._stage == _WAITING:
            return not self._host.is_committing() and self._host.may_hold(self)
        if self._stage == _BUILT:
            return self._may_switch
        return self._worker.is_done()

    def cancel(self) -> None:
        """Wait for the thread, then stop. The next open of the store removes an unfinished version."""
        if self._stage == _BUILDING:
            self._worker.wait()
            self._finish_building()
        elif self._stage == _RENAMING:
            # A later commit must not go into the replaced file.
            self._worker.wait()
            with suppress(StorageError):
                self._finish_renaming()
        if self._new is not None and self._stage != _OVER:
            self._new.close()
        self._end("installation: cancelled")

    def _make(self) -> tuple[StoreVersion, Any]:
        with ExitStack() as on_failure:
            path = self._build()
            on_failure.callback(self._store.remove, path)
            version = on_failure.enter_context(closing(StoreVersion(path, map_size=self._map_size, is_serving=True)))
            with closing(BackendReader(version)) as reader:
                content = self._read(reader)
                version.slack.measure(reader.txn)
            # For the switch: until now the member can wait for room, but from then on it has to exit.
            check_room(self._store.directory, 0, reserve_bytes=RESERVE_BYTES_MIN)
            on_failure.pop_all()
        return version, content

    def _finish_building(self) -> None:
        with suppress(StorageError), self._ending_on_failure():
            self._new, self._content = self._worker.take_result()
            self._stage = _BUILT

    def _finish_renaming(self) -> None:
        assert self._new is not None
        with self._ending_on_failure():
            try:
                self._worker.take_result()
            except StorageError:
                # It is unknown which store version is current now: this poisons the backend.
                self._new.close()
                raise
            self._host.replace_version(self._new)
            self._on_replaced(self._content)
        self._end(None)

    @contextmanager
    def _ending_on_failure(self) -> Iterator[None]:
        """The thread's result can be taken only once, so after a failure `cancel` must not wait for it."""
        try:
            yield
        except BaseException as error:
            self._end(f"installation: {error}")
            raise

    def _check(self) -> None:
        if self._error is not None:
            raise self._error

    def _end(self, failure: str | None) -> None:
        if self._stage == _OVER:
            return
        self._stage = _OVER
        if failure is not None:
            self._error = JobError(failure)
        self._host.release_commits(self)
