"""Compaction: removes old revisions from the index and the backend, in slices.

    compact(R)  -> scheduledCompactRev = R in the bucket `meta`, in one transaction with the entry that requests it
    walk        -> key by key, takes the records up to R out of the index, except the newest one
    remove      -> deletes them from the backend, the oldest first
    at the end  -> finishedCompactRev = R

Rules
  * Reads below R are refused from compact(R) on, so the order in which records are removed does not matter.
  * Records are deleted in the order in which they were written: then neighbours lie on the same page of LMDB. In the
    order of keys, nearly every one of a million records would change a page of its own.
  * What a crash leaves in the backend is in the index again after the restart, and the next run removes it.
  * A step is bounded: a key with a million revisions takes many. The walk remembers its position. Keys that are added
    meanwhile have no records up to R.
  * The walk waits while reads or watchers hold a revision below R (keyspace.py).
  * A run keeps its R, so it ends however often compactions come. One more run finishes all that came meanwhile.
  * If compactions are hashed (compaction_hashes.py), nothing is removed before the hash is complete.
  * A tombstone of exactly R stays (3.5.16 and newer), so that a watcher from R still gets the deletion.

Upstream: mvcc/kvstore_compaction.go.
"""

from collections import defaultdict
from heapq import heapify, heappop
from typing import Final

from etcdkit.state.mvcc.compaction_hashes import CompactionHashes
from etcdkit.state.mvcc.key_history import RECORD_BYTES, bound_after, disk_key, main_of
from etcdkit.state.mvcc.keyspace import Keyspace
from etcdkit.storage.schema.buckets import KEY, META
from etcdkit.storage.schema.meta import FINISHED_COMPACT_REVISION, SCHEDULED_COMPACT_REVISION
from etcdkit.storage.schema.revisions import encode_revision

# Records to delete are kept in groups of so many neighbouring revisions: packed, because then a million need 20 MB.
GROUP_REVISIONS: Final = 64
# Records that are sorted in one step: a whole group, unless it has a large deletion.
SORT_RECORDS: Final = 128 * GROUP_REVISIONS
# Keys that one step of the walk checks at most: about 2 ms, nearly all of it cache misses.
WALK_KEYS: Final = 500


class Compaction:
    """The compaction that is scheduled, or none."""

    def __init__(self, keyspace: Keyspace, is_hashed: bool) -> None:
        self._keyspace = keyspace
        self.revision = -1  # of this run
        self._requested = -1  # Invariant: at least `revision`.
        self._bound = b""
        self._next_key = b""  # The walk continues here. Invariant: all keys below it are done.
        # Records that are no longer in the index, but still in the backend, by the number of their group.
        self._removed: defaultdict[int, bytearray] = defaultdict(bytearray)
        self._groups: list[int] = []  # a heap of the groups' numbers, once the walk is over
        self._next: list[bytes] = []  # the keys in the backend of the records to delete next, sorted
        self.is_running = False
        self.is_walking = False  # otherwise it removes records from the backend
        self.hashes = CompactionHashes(keyspace, is_hashed)

    def schedule(self, revision: int) -> None:
        """Refuse reads below `revision`, store that in the backend, and begin."""
        self.hashes.schedule(revision, self._keyspace.compact_revision)
        self._keyspace.compact_revision = revision
        self._keyspace.backend.put(META, SCHEDULED_COMPACT_REVISION, encode_revision(revision, 0))
        self._requested = revision
        if not self.is_running:
            self.resume(revision)

    def resume(self, revision: int) -> None:
        """Begin the walk; the backend has the request already."""
        self.revision = self._requested = revision
        self._bound = bound_after(revision)
        self._next_key = b""
        self.is_running = self.is_walking = True

    def next_deletions(self, batch: int) -> list[bytes]:
        """Return the sorted keys that `step(batch)` would delete from the backend. A smaller batch takes the first."""
        if self.is_walking or self.hashes.are_due:
            return []
        if len(self._next) < batch:
            while self._groups and len(self._next) < batch:
                self._next += self._take_oldest()
            self._next.sort()
        return self._next[:batch]

    def step(self, batch: int) -> bool:
        """Check up to `batch` keys, or delete `batch` records. Return whether nothing is left to do."""
        if not self.is_running:
            return True
        if self.hashes.are_due:
            self.hashes.step()
        elif not self.is_walking:
            self._remove(batch)
        elif self.revision <= self._keyspace.oldest_hold():
            self._walk(batch)
        return not self.is_running

    def _walk(self, batch: int) -> None:
        """Take the compacted records of the next keys out of the index."""
        index, removed = self._keyspace.index, self._removed
        batch = left = min(batch, WALK_KEYS)
        keys: list[bytes] = next(index.walk(self._next_key, None, batch), [])
        for key in keys:
            dropped = index.compact(key, self._bound, self.revision, left)
            for record in dropped:
                removed[main_of(record) // GROUP_REVISIONS] += record
            left -= len(dropped)
            if not left:
                self._next_key = key  # it may have more records to remove
                return
        if len(keys) == batch:
            self._next_key = keys[-1] + b"\0"
        else:
            index.created.drop_until(self.revision)
            index.deleted.drop_until(self.revision)
            self.is_walking = False
            self._groups = list(removed)
            heapify(self._groups)

    def _take_oldest(self) -> list[bytes]:
        group = self._removed[self._groups[0]]
        records = bytes(group[: SORT_RECORDS * RECORD_BYTES])
        del group[: len(records)]
        if not group:
            del self._removed[heappop(self._groups)]
        return [disk_key(records[at : at + RECORD_BYTES]) for at in range(0, len(records), RECORD_BYTES)]

    def _remove(self, batch: int) -> None:
        """Delete the oldest of the removed records from the backend."""
        backend, keys = self._keyspace.backend, self.next_deletions(batch)
        for key in keys:
            backend.delete(KEY, key)
        del self._next[:batch]
        self._keyspace.counters.compacted_keys += len(keys)
        if not self._groups and not self._next:
            backend.put(META, FINISHED_COMPACT_REVISION, encode_revision(self.revision, 0))
            self.is_running = False
            if self._requested > self.revision:
                self.resume(self._requested)
        backend.end_batch()
