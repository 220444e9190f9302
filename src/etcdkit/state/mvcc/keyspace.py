"""The keyspace: the state that the read views, the write transactions and the compaction of one store share.

etcd's reads have a backend transaction, so a compaction cannot disturb them. Ours use the index and the backend as they
are in each slice. So they hold their revision, and the removal of compacted revisions waits for them. New reads are
refused at once all the same.

Rules
  * Only work that advances by itself has a hold. A client that stops reading must not stop the removal.
  * A leader's snapshot replaces the history, and ends all holds. A read that then misses its revision starts again.
"""

from collections.abc import Callable
from typing import Final

from etcdkit.base.behavior import Behavior
from etcdkit.base.errors import Compacted
from etcdkit.state.mvcc.answer import Steps
from etcdkit.state.mvcc.change import Change
from etcdkit.state.mvcc.counters import Counters
from etcdkit.state.mvcc.index import NEWEST, Index, make_shards
from etcdkit.storage.backend.bucket_store import BucketStore

NO_HOLD: Final = NEWEST


class Keyspace:
    """Index, backend and revisions."""

    def __init__(self, backend: BucketStore, slice_kvs: int, behavior: Behavior) -> None:
        # Members may differ in these: they change responses only, such as the error of a Txn that fails on all.
        self.checks_txn_in_order: Final = behavior.checks_txn_in_order
        self.checks_lease_first: Final = behavior.checks_lease_first
        self.keys_only_drops_lease: Final = behavior.keys_only_drops_lease
        self.backend: Final = backend
        self.slice_kvs: Final = slice_kvs  # A revision with more changes is large.
        self.index: Final = Index()
        self.counters: Final = Counters()
        self.current_revision = 1  # Main revision of the last finished write. Never goes down, not even by a crash.
        self.compact_revision = -1  # Reads below it are refused. -1: nothing was ever compacted.
        self.lease_of: list[dict[bytes, int]] = make_shards()
        self.read_holds: list[int] = []  # one revision for each read in progress
        self.watch_hold = NO_HOLD  # The history from here on stays, even if it is compacted. NO_HOLD: no watchers.
        self.changes: list[Change] = []  # of finished writes, while there are watchers

    def is_writing(self) -> bool:
        """Return whether a write transaction has changed the index, and has not ended."""
        return self.index.revision > self.current_revision

    def is_watched(self) -> bool:
        return self.watch_hold != NO_HOLD

    def oldest_hold(self) -> int:
        return min([self.watch_hold, *self.read_holds])

    def check_not_compacted(self, revision: int) -> None:
        """Raise Compacted if a read that has begun at `revision` cannot continue."""
        if revision < self.compact_revision and revision not in self.read_holds:
            raise Compacted

    def hold_steps[Result](self, begin: Callable[[], Steps[Result]], *, whole_history: bool = False) -> Steps[Result]:
        """Run the read that `begin` makes, and hold the current revision meanwhile, or the oldest one.

        A caller that gives up must close the generator: compiled by mypyc, it is not closed when it is dropped.
        """
        while True:
            holds, revision = self.read_holds, self.compact_revision if whole_history else self.current_revision
            holds.append(revision)
            try:
                return (yield from begin())
            except Compacted:
                if holds is self.read_holds:  # the request itself names a compacted revision
                    raise
            finally:
                holds.remove(revision)
