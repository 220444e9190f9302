"""The committer: decides when the live buffer is frozen, and advances its commit.

Rules
  * A buffer is frozen only at a boundary: right after end_entry (or end_batch), when it holds no effect of a
    half-applied entry. It is frozen after `batch_interval_seconds`, sooner if it is urgent (see `commit_rules`), and at
    once if it is full.
  * One commit is in flight at a time. None begins while a background job holds commits back, unless that job asks.
  * The map cannot grow under a view. While it waits, callers delay new views; before it is full, apply pauses.
"""

import time
from collections import deque
from typing import Final

from etcdkit.base.host.memory_plan import WRITE_BUFFER_BYTES_MAX
from etcdkit.base.invariant import InvariantError
from etcdkit.storage.backend.commit import Commit
from etcdkit.storage.backend.jobs.journal import Journal
from etcdkit.storage.backend.jobs.runner import Job, Jobs
from etcdkit.storage.backend.layers import Layers
from etcdkit.storage.backend.store_cleanup import StoreCleanup
from etcdkit.storage.backend.store_version import StoreVersion
from etcdkit.storage.backend.worker import Worker
from etcdkit.storage.commit_rules import LEASE_CHANGE_BYTES, URGENT_BUCKETS, URGENT_SECONDS
from etcdkit.storage.schema.buckets import LEASE

# If a commit is in flight and the live buffer has this size, apply must pause: this limits the memory.
CONGESTED_BYTES: Final = WRITE_BUFFER_BYTES_MAX
# A buffer with this share of that size is frozen at once: this limits the size of one commit.
FREEZE_SHARE: Final = 0.25
# At ten commits a second, enough for several minutes between two scrapes of the metrics.
COMMIT_DURATIONS_MAX: Final = 4096

_URGENT_BITS: Final[int] = sum([1 << bucket for bucket in URGENT_BUCKETS])


class Committer:
    """The commits of one backend. Implements `jobs.Host`."""

    def __init__(
        self,
        layers: Layers,
        worker: Worker,
        jobs: Jobs,
        cleanup: StoreCleanup,
        *,
        batch_interval_seconds: float,
        batch_limit: int,
        urgent_bytes: int,
        congested_bytes: int,
    ) -> None:
        self._layers = layers
        self._worker = worker
        self._jobs = jobs
        self._cleanup = cleanup
        self._batch_interval_seconds = batch_interval_seconds
        self._batch_limit = batch_limit
        self._urgent_bytes = urgent_bytes
        self._congested_bytes = congested_bytes
        self._freeze_bytes = int(FREEZE_SHARE * congested_bytes)
        self._commit: Commit | None = None
        self._commit_began = 0.0
        self._dirty_since: float | None = None
        self.journal: Journal | None = None  # Set during a defragmentation.
        self.is_commit_asked = False
        self.is_map_waiting = False  # It must grow, and waits for the open views to end.
        # Seconds from freezing to durable, for metrics. If nothing takes them, the oldest are dropped.
        self.durations: deque[float] = deque(maxlen=COMMIT_DURATIONS_MAX)

    def poll(self, now: float) -> None:
        """Advance the commit in flight without blocking, or begin one that is due."""
        if self._commit is not None:
            if self._commit.advance():
                self._end_commit()
        elif self._is_due(now):
            self.maybe_commit()
        if self.is_map_waiting and not self._is_blocked():
            self.is_map_waiting = not self._layers.grow_map()

    def has_work(self) -> bool:
        return self._commit is not None and (not self._commit.needs_thread() or self._worker.is_done())

    def is_buffer_full(self) -> bool:
        return self._layers.live_ops >= self._batch_limit or self._layers.live_bytes >= self._freeze_bytes

    def is_congested(self) -> bool:
        if self.is_map_waiting and not self._layers.version.has_room(self._layers.size_bytes()):
            return True
        return self._layers.live_bytes >= self._congested_bytes and self._is_blocked()

    def maybe_commit(self) -> bool:
        """Start a commit of the live buffer, if it is dirty, at a boundary, and nothing prevents a commit."""
        layers = self._layers
        if self._is_blocked() or not layers.is_at_boundary or layers.is_wal_unsynced or not layers.is_dirty:
            return False
        self._begin_commit()
        return True

    def wait(self) -> None:
        """Block until the commit in flight is on disk."""
        while self._commit is not None:
            if self._commit.needs_thread():
                self._worker.wait()
            if self._commit.advance():
                self._end_commit()

    def abandon(self) -> None:
        if self._commit is not None:
            self._commit.abandon()

    def _is_blocked(self) -> bool:
        return self._commit is not None or self._jobs.holder is not None

    def _is_due(self, now: float) -> bool:
        if not self._layers.is_dirty:
            return False
        if self._dirty_since is None:
            self._dirty_since = now
        age = now - self._dirty_since
        if age >= self._batch_interval_seconds or self.is_buffer_full() or self.is_commit_asked:
            return True
        return age >= URGENT_SECONDS and self._is_urgent()

    def _is_urgent(self) -> bool:
        layers = self._layers
        if layers.changed_buckets & _URGENT_BITS:
            return True
        return layers.live_bytes + LEASE_CHANGE_BYTES * layers.count_changes(LEASE) >= self._urgent_bytes

    def _begin_commit(self) -> None:
        self.is_map_waiting = not self._layers.grow_map()
        self._commit_began = time.perf_counter()
        self._commit = self._layers.freeze(self._worker)
        self._commit.journal = self.journal
        self._dirty_since, self.is_commit_asked = None, False

    def _end_commit(self) -> None:
        self._layers.drop_frozen()
        self._commit = None
        self.durations.append(time.perf_counter() - self._commit_began)

    # -- for jobs: see jobs.Host

    @property
    def version(self) -> StoreVersion:
        return self._layers.version

    @property
    def consistent_index(self) -> int:
        return self._layers.consistent_index

    @property
    def term(self) -> int:
        return self._layers.term

    def size_in_use_bytes(self) -> int:
        return self._layers.size_in_use_bytes()

    def hold_commits(self, job: Job) -> bool:
        return self._jobs.hold(job)

    def may_hold(self, job: Job) -> bool:
        return self._jobs.may_hold(job)

    def release_commits(self, job: Job) -> None:
        self._jobs.release(job)

    def is_committing(self) -> bool:
        return self._commit is not None

    def commit_held(self, job: Job) -> bool:
        if self._jobs.holder is not job:
            raise InvariantError("a job that does not hold commits asked for one")
        if self._commit is not None or not self._layers.is_at_boundary:
            return False
        if self._layers.is_dirty:
            self._begin_commit()
        return True

    def adopt_version(self, version: StoreVersion) -> None:
        """Switch to a store version with the same content. The old one is removed when nothing reads it any more."""
        if self._commit is not None:
            raise InvariantError("the store's version was swapped under a commit")
        old = self._layers.version
        self._layers.switch_version(version)
        self._cleanup.add(old)

    def replace_version(self, version: StoreVersion) -> None:
        """Switch to a store version with other content: that of a received snapshot. The buffers are dropped."""
        self.adopt_version(version)
        self._layers.reset()
        self._dirty_since, self.is_commit_asked = None, False
