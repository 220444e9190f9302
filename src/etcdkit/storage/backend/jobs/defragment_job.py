"""Defragmentation while the member serves requests and commits: a repacked copy becomes the next store version.

    copy       a child process copies one commit. Later commits also go to a journal on disk.
    catch up   the child replays the journal into the copy, in rounds, while the backlog shrinks
    switch     commits are held: the last round, a comparison of the totals, and the copy becomes current

Both versions hold the same committed content at the switch, so after a crash at any moment one complete version is
current. If the write buffer fills up during the last round, or the disk runs short, the job fails and commits go on.

The child is defragment_child.

Holding commits for the whole copy would fill the write buffer, and then writes fail. A journal on disk needs no memory,
and a process does not compete for the GIL. The price: writes during the job take disk space three times. The last
round may take 30 s, or 2 s with a full write buffer.
"""

from contextlib import ExitStack
from pathlib import Path
from typing import Final, Protocol

from etcdkit.base.invariant import StorageError
from etcdkit.storage.backend.damage import StoreDamaged
from etcdkit.storage.backend.jobs.child import Child
from etcdkit.storage.backend.jobs.child_job import ChildJob, Steps
from etcdkit.storage.backend.jobs.journal import Journal
from etcdkit.storage.backend.jobs.runner import Host, JobError
from etcdkit.storage.backend.reader import BackendReader
from etcdkit.storage.backend.store_version import StoreFolder, StoreVersion
from etcdkit.storage.backend.worker import Worker

# A backlog of this size is left to the last round.
SMALL_BACKLOG_BYTES: Final = 256 * 1024
# So is any backlog after this many rounds that did not shrink it by a tenth.
STALLED_ROUNDS_MAX: Final = 3


class DefragmentHost(Host, Protocol):
    """The backend, with what only this job needs."""

    journal: Journal | None  # gets every commit; there is one defragmentation at a time

    def size_in_use_bytes(self) -> int:
        """Return the estimated size of the copy."""

    def adopt_version(self, version: StoreVersion) -> None:
        """Switch to another store version with the same content; clean up the current one."""


class DefragmentJob(ChildJob):
    """One defragmentation. Backend.start_defragment creates it, Backend.poll advances it."""

    _host: DefragmentHost

    def __init__(self, host: DefragmentHost, store: StoreFolder, *, map_size: int) -> None:
        super().__init__(host, "defragmentation")
        self._store = store
        self._map_size = map_size
        self._journal: Journal | None = None
        self._original: StoreVersion | None = None
        self._unfinished: Path | None = None  # the copy, while it is certainly not current

    def poll(self) -> bool:
        """Return whether the new store version is in use. Raise JobError if the job failed."""
        if self._error is not None:
            raise self._error
        return self.is_over()

    def _check(self) -> None:
        super()._check()
        if self._journal is not None and self._journal.error is not None:
            raise self._journal.error
        if self._original is not None and self._original is not self._host.version:
            raise JobError("a snapshot from the leader has replaced the store")

    def _run(self) -> Steps:
        self._check()
        if self._host.journal is not None:
            raise JobError("another one is running")
        self._thread = Worker()
        try:
            self._host.journal = self._journal = journal = Journal(self._host.version.path.parent)
            try:
                copy = yield from self._build(journal)
            except (JobError, OSError, StorageError) as error:
                self._release_commits()
                yield from self._on_thread(self._clean_up)
                raise JobError(str(error)) from error
            yield from self._switch(copy)
            self._release_commits()
            yield from self._on_thread(self._clean_up)
        finally:
            self._host.journal = None
            self._thread.close()
            self._clean_up()  # has nothing left to do, unless the backend fails

    def _build(self, journal: Journal) -> Steps:
        """Return the open copy, which has all commits. Further ones are held."""
        self._child = child = Child("etcdkit.storage.backend.jobs.defragment_child", journal.descriptor)
        yield from self._open_store(child)
        self._original = original = self._host.version
        journal.start(self._host.size_in_use_bytes())
        self._release_commits()

        self._unfinished = path = self._store.begin_version()
        child.send(str(path))
        yield from self._wait(child.poll)
        child.reading = None
        yield from self._wait(child.poll)
        yield from self._catch_up(child, journal)

        yield from self._hold_commits()
        child.send(journal.size)
        yield from self._wait_short_answer(child, "the copy did not catch up with the writes")
        return (yield from self._on_thread(lambda: _open_copy(original, path, self._map_size)))

    def _catch_up(self, child: Child, journal: Journal) -> Steps:
        replayed = stalled_rounds = 0
        while (backlog := journal.size - replayed) > SMALL_BACKLOG_BYTES and stalled_rounds < STALLED_ROUNDS_MAX:
            replayed += backlog
            child.send(replayed)
            yield from self._wait(child.poll)
            if journal.size - replayed > 0.9 * backlog:
                stalled_rounds += 1

    def _switch(self, copy: StoreVersion) -> Steps:
        """After a failure it is unknown which version is current, so that poisons the backend."""
        self._unfinished = None
        try:
            yield from self._on_thread(lambda: self._store.finish_version(copy))
        except StorageError:
            copy.close()
            raise
        self._host.adopt_version(copy)

    def _clean_up(self) -> None:
        if self._child is not None:
            self._child.close()
        if self._journal is not None:
            self._journal.close()
        if self._unfinished is not None:
            self._store.remove(self._unfinished)
            self._unfinished = None


def _open_copy(original: StoreVersion, path: Path, map_size: int) -> StoreVersion:
    """Raise StorageError unless the copy has the totals of the original's last commit."""
    try:
        with ExitStack() as on_failure:
            copy = StoreVersion(path, map_size=map_size, is_serving=True)
            on_failure.callback(copy.close)
            copy.expected_totals = original.expected_totals[:]
            copy.prefetcher.large_records.update(dict.fromkeys(original.prefetcher.large_records))
            BackendReader(copy).close()
            on_failure.pop_all()
    except StoreDamaged as error:
        raise StorageError(f"the copy differs from the store: {error.what}") from error
    return copy
