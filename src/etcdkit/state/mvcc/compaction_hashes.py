"""Hashes at compacted revisions: members compare them if the leader checks compactions for corruption.

    compact(R), compacted at P before  ->  due (R, P)  ->  hashed in slices, before anything is removed  ->  kept

The hash at R is that of a history compacted at P, as a 3.5 member computes it during the removal: every record of (P,
R] counts, and of the older ones those that are in force at R. After the removal it cannot be computed any more, so the
last ten are kept, and HashKV at such an R returns one of them. It differs from HashKV before the compaction if no key
exists at R: then no older record counts. Members up to 3.5.15 count them, but they drop the tombstones of R, too.

Rules
  * While a hash is due, nothing is removed: it needs all of (P, R].
  * A member that has not applied the compaction yet answers with the hash from before it: checks accept both.
  * A compaction that a restart resumes has no hash: part of it may be removed already. Upstream skips it too.

Upstream: mvcc/hash.go, mvcc/kvstore_compaction.go.
"""

from collections import deque
from dataclasses import replace
from typing import Final

from etcdkit.state.mvcc.answer import Steps
from etcdkit.state.mvcc.hash_kv import SLICE_RECORDS, KvHash, hash_around_compaction
from etcdkit.state.mvcc.keyspace import Keyspace
from etcdkit.storage.backend.jobs.runner import JobError

# Upstream's hashStorageMaxSize.
KEPT_MAX: Final = 10
# If compactions come faster than they are hashed, those beyond this number have no hash.
DUE_MAX: Final = KEPT_MAX


class CompactionHashes:
    """The hashes of the last compactions of one store."""

    __slots__ = ("_keyspace", "_is_enabled", "_due", "_steps", "_kept")

    def __init__(self, keyspace: Keyspace, is_enabled: bool) -> None:
        self._is_enabled = is_enabled
        self._keyspace = keyspace
        self._due: deque[tuple[int, int]] = deque()  # (revision, previous). Invariant: at most DUE_MAX, ascending.
        self._steps: Steps[tuple[int, int]] | None = None  # of the oldest that is due
        self._kept: deque[KvHash] = deque(maxlen=KEPT_MAX)  # Invariant: ascending.

    def schedule(self, revision: int, previous: int) -> None:
        if self._is_enabled and len(self._due) < DUE_MAX:
            self._due.append((revision, previous))

    @property
    def are_due(self) -> bool:
        return bool(self._due)

    def step(self) -> None:
        """Run one slice of the oldest hash that is due."""
        revision, previous = self._due[0]
        if self._steps is None:
            self._steps = hash_around_compaction(self._keyspace, revision, previous, SLICE_RECORDS)
        try:
            next(self._steps)
        except JobError:  # too many read transactions are open: this compaction has no hash, as after a restart
            self._steps = None
            self._due.popleft()
        except StopIteration as done:
            self._steps = None
            self._due.popleft()
            before, after = done.value
            self._kept.append(
                KvHash(
                    hash=after,
                    hash_revision=revision,
                    compact_revision=previous,
                    revision=self._keyspace.current_revision,
                    other_hash=before,
                )
            )

    def find(self, revision: int) -> KvHash | None:
        """Return the hash of the compaction at `revision`, if it is kept."""
        for known in self._kept:
            if known.hash_revision == revision:
                return replace(known, revision=self._keyspace.current_revision)
        return None

    def list_newest_first(self) -> list[KvHash]:
        return list(reversed(self._kept))
