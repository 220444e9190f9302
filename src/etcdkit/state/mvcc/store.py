"""The multi-version key-value store: every write makes a revision, and old ones can be read until they are compacted.

    Store               one request in, one Answer out: chooses a view or a write transaction for it
      txn, compare        transactions
      WriteTxn            makes the next revision
      ReadView            reads at one revision
      Compaction          removes what nothing can read any more, in slices
        Keyspace          what they share: the revisions, and
          Index             which record of a key is in force at a revision
          Backend           record -> KeyValue bytes

Rules
  * Each request that changes anything makes one main revision; its changes count up the sub revision.
  * The state depends on the requests alone: no clock, no random, no order of sets.
  * A method that ends in `_steps` is a generator, which yields between slices, and not at all if the request is small.
    A read is made at the revision of its first step. Only one that names its revision fails with Compacted.
    While a write has steps left, no other write may run.

The caller ends entries (Backend.end_entry); the store never does.

Small and large requests run the same code, because each further path could diverge from upstream or from other members.
Only puts, gets and transactions of a single key have a fast path. The price: a large read that has to queue repeats its
first slice.

Upstream: mvcc/kvstore.go, etcdserver/apply.go.
"""

from collections.abc import Iterable, Iterator
from contextlib import closing
from typing import Final

from etcdkit.base.behavior import V3_5, Behavior
from etcdkit.base.errors import Compacted, FutureRev
from etcdkit.pb.rpc_pb2 import CompactionRequest, DeleteRangeRequest, PutRequest, RangeRequest, TxnRequest
from etcdkit.state.mvcc import restore, txn
from etcdkit.state.mvcc.answer import SLICE_BYTES, SLICE_KVS, Answer, Content, Steps, run_steps
from etcdkit.state.mvcc.attachments import LeaseAttachments, NoLeases
from etcdkit.state.mvcc.change import Change
from etcdkit.state.mvcc.compaction import Compaction
from etcdkit.state.mvcc.hash_kv import SLICE_RECORDS, KvHash, hash_steps
from etcdkit.state.mvcc.history import find_change, read_changes, read_slices
from etcdkit.state.mvcc.index import Index, shard_of
from etcdkit.state.mvcc.keyspace import Keyspace
from etcdkit.state.mvcc.read_view import ReadView
from etcdkit.state.mvcc.txn_plan import TxnPlan, read_all
from etcdkit.state.mvcc.write_txn import SlicedWriteTxn, WriteTxn
from etcdkit.storage.backend.bucket_store import BucketStore
from etcdkit.storage.schema.buckets import KEY

# A range over this many keys takes more than one slice: about 2 ms of work.
LARGE_RANGE_KEYS: Final = 2048


class Store:
    """The keys of one member. Call `restore` before anything else."""

    def __init__(
        self,
        backend: BucketStore,
        lessor: LeaseAttachments | None = None,
        *,
        are_compactions_hashed: bool = False,
        slice_kvs: int = SLICE_KVS,
        behavior: Behavior = V3_5,
    ) -> None:
        """`are_compactions_hashed`: read all compacted records once more, to compare them between members.

        `slice_kvs`: the keys in one slice of a long transaction, a deletion, or the events of a revision.
        """
        self._keyspace: Final = Keyspace(backend, slice_kvs, behavior)
        self._lessor: Final[LeaseAttachments] = lessor if lessor is not None else NoLeases()
        self._are_compactions_hashed: Final = are_compactions_hashed
        self.backend: Final = backend
        self.counters: Final = self._keyspace.counters
        self.slice_kvs: Final = slice_kvs
        self._compaction = Compaction(self._keyspace, are_compactions_hashed)
        # Requests that do not yield share these two, so that they allocate none.
        self._reader = ReadView(self._keyspace, LARGE_RANGE_KEYS)
        self._writer = WriteTxn(self._keyspace, self._lessor, LARGE_RANGE_KEYS)

    @property
    def current_revision(self) -> int:
        """The revision of the last finished write."""
        return self._keyspace.current_revision

    @property
    def compact_revision(self) -> int:
        """Reads below it are refused. -1: nothing was ever compacted."""
        return self._keyspace.compact_revision

    @property
    def is_writing(self) -> bool:
        """Whether a write has changed keys and their leases, and has steps left."""
        return self._keyspace.is_writing()

    @property
    def keys_total(self) -> int:
        """How many keys exist now."""
        return len(self._keyspace.index)

    @property
    def index(self) -> Index:
        return self._keyspace.index

    # -- writes

    def put(self, key: bytes, value: bytes, lease_id: int = 0) -> Answer:
        """Set a key: a PutRequest without options."""
        write = self._write_now()
        write.check_lease(lease_id)
        write.put(key, value, lease_id)
        return Answer(write.end(), b"")

    def apply_put(self, request: PutRequest) -> Answer:
        """Carry out a PutRequest that passed check_put_request."""
        if not (request.prev_kv or request.ignore_value or request.ignore_lease):
            return self.put(request.key, request.value, request.lease)
        write = self._write_now()
        write.check_lease(request.lease)  # etcd checks the lease first here, in a transaction only from 3.7 on
        write.check_put(request)
        content = write.apply_put(request)
        return Answer(write.end(), content)

    def apply_delete_range(self, request: DeleteRangeRequest) -> Answer:
        """Carry out a DeleteRangeRequest at once. If there is no key to delete, the revision stays the same."""
        if request.range_end:
            return run_steps(self.delete_range_steps(request))
        write = self._write_now()
        content = write.apply_delete(request)
        return Answer(write.end(), content)

    def delete_range_steps(
        self, request: DeleteRangeRequest, slice_kvs: int = 0, *, is_awaited: bool = True
    ) -> Steps[Answer]:
        """Do the same for a request with a `range_end`. It keeps no values unless it `is_awaited`."""
        write = self._begin_write(slice_kvs)
        content = yield from write.delete_range_steps(request, is_awaited)
        return Answer(write.end(), content)

    def delete_keys_steps(self, keys: Iterable[bytes]) -> Steps[Answer]:
        """Delete those of the sorted `keys` that exist, in one revision: to revoke a lease."""
        write = self._begin_write(0)
        yield from write.delete_keys_steps(keys)
        return Answer(write.end(), b"")

    def apply_small_txn(self, request: TxnRequest | TxnPlan) -> Answer | None:
        """Carry out a transaction on single keys. For any other, do nothing and return None: then use `txn_steps`."""
        plan = request if isinstance(request, TxnPlan) else read_all(request)
        return txn.apply_small(self._write_now() if plan.may_write else self._read_now(), plan)

    def txn_steps(self, request: TxnRequest | TxnPlan, slice_kvs: int = 0, *, is_awaited: bool = True) -> Steps[Answer]:
        """Carry out a transaction that passed check_txn_request. It keeps no values unless it `is_awaited`."""
        plan = request if isinstance(request, TxnPlan) else read_all(request)
        if plan.may_write:
            return txn.txn_steps(self._begin_write(slice_kvs), plan, is_awaited)
        return self._keyspace.hold_steps(
            lambda: txn.txn_steps(self.open_view(slice_kvs or self.slice_kvs), plan, is_awaited)
        )

    def check_txn_steps(self, plan: TxnPlan) -> Steps[None]:
        """Raise EtcdError if a writing transaction would fail now. Write nothing."""
        return self._keyspace.hold_steps(lambda: txn.check_steps(self._begin_write(0), plan))

    def _write_now(self) -> WriteTxn:
        self._writer.revision = self._keyspace.current_revision
        return self._writer

    def _begin_write(self, slice_kvs: int) -> SlicedWriteTxn:
        return SlicedWriteTxn(self._keyspace, self._lessor, slice_kvs or self.slice_kvs)

    # -- reads

    def get(self, key: bytes) -> Answer:
        """Return a key as it is now: a RangeRequest for one key without options."""
        return Answer(self._keyspace.current_revision, self._read_now().get(key))

    def range(self, request: RangeRequest) -> Answer:
        """Answer a RangeRequest at once, however long it takes."""
        return Answer(self._keyspace.current_revision, self._read_now().range(request))

    def range_steps(self, request: RangeRequest, slice_kvs: int = LARGE_RANGE_KEYS) -> Steps[Answer]:
        """Answer a RangeRequest. Writes and compactions may happen between its steps."""
        return self._keyspace.hold_steps(lambda: _answer_range(self.open_view(slice_kvs), request))

    def open_view(self, slice_kvs: int) -> ReadView:
        """Return a view of the current revision. It does not hold that revision, and needs no closing."""
        return ReadView(self._keyspace, slice_kvs)

    def _read_now(self) -> ReadView:
        self._reader.revision = self._keyspace.current_revision
        return self._reader

    def lease_of(self, key: bytes) -> int:
        """Return the lease to which a key is attached, 0 for none."""
        return shard_of(self._keyspace.lease_of, key).get(key, 0)

    def lease_attachments(self) -> list[tuple[int, bytes]]:
        """Return (lease, key) of all keys that are attached to a lease: the lessor needs them after a restart."""
        return [(lease_id, key) for shard in self._keyspace.lease_of for key, lease_id in shard.items()]

    # -- the history, for watchers

    def hold_for_watchers(self, revision: int) -> None:
        """Keep the history from `revision` on, even if it is compacted, and record changes. NO_HOLD: no watchers."""
        self._keyspace.watch_hold = revision

    @property
    def watch_hold(self) -> int:
        return self._keyspace.watch_hold

    @property
    def is_watched(self) -> bool:
        return self._keyspace.is_watched()

    @property
    def oldest_watchable(self) -> int:
        """The revision from which existing watchers can get events."""
        return min(self.watch_hold, self.compact_revision)

    def take_changes(self) -> list[Change]:
        """Return what was changed since the last call; recorded only while the store `is_watched`.

        A large revision has at least its first `slice_kvs` + 1 changes here. `slices_of` has all of them.
        """
        changes, self._keyspace.changes = self._keyspace.changes, []
        return changes

    def changes_between(
        self, start_revision: int, end_revision: int, limit: int = 1000, enough_bytes: int = SLICE_BYTES
    ) -> tuple[list[Change], int]:
        """Return the changes of [start, end) and the revision to continue from: `end_revision` if all were read.

        About `limit` changes or `enough_bytes` at most; the changes of one revision stay together. Raise Compacted if
        part of the history is gone.
        """
        if start_revision < self.oldest_watchable:
            raise Compacted
        return read_changes(self.backend, start_revision, end_revision, limit, enough_bytes)

    def is_large_revision(self, revision: int) -> bool:
        """Return whether a revision has more changes than one slice."""
        return find_change(self.backend, revision, self.slice_kvs) is not None

    def slices_of(self, revision: int) -> Iterator[list[Change]]:
        """Yield the changes of one revision. Raise Compacted if compaction passes it meanwhile."""
        yield from read_slices(self.backend, revision, self.slice_kvs)
        if revision < self.oldest_watchable:
            raise Compacted

    @property
    def disk_reads(self) -> int:
        return self.backend.disk_reads

    def get_kv_at(self, key: bytes, revision: int) -> bytes | None:
        """Return the KeyValue of a key at `revision`; None if it did not exist then, or was compacted."""
        record = None if revision < self.oldest_watchable else self._keyspace.index.get(key, revision)
        return None if record is None else self.backend.get(KEY, record)

    # -- compaction and hash

    def compact(self, revision: int) -> None:
        """Make the history before `revision` unreadable at once; `compact_step` removes it later."""
        if revision <= self.compact_revision:
            raise Compacted
        if revision > self.current_revision:
            raise FutureRev
        self._compaction.schedule(revision)

    def apply_compaction(self, request: CompactionRequest) -> Answer:
        """Carry out a CompactionRequest. If it is `physical`, send the answer only when `is_compacting` is False."""
        self.compact(request.revision)
        return Answer(self.current_revision, b"")

    def compaction_steps(self, request: CompactionRequest) -> Steps[Answer]:
        """Do the same in a later turn."""
        yield
        return self.apply_compaction(request)

    def compact_step(self, batch: int = 1000) -> bool:
        """Do one slice of the scheduled compaction, between entries. Return whether nothing is left to do."""
        return self._compaction.step(batch)

    @property
    def compaction(self) -> Compaction:
        return self._compaction

    @property
    def is_compacting(self) -> bool:
        return self._compaction.is_running

    def hash_kv(self, revision: int = 0) -> KvHash:
        """Return the hash of the history up to `revision` (0: now) at once."""
        return run_steps(self.hash_steps(revision))

    def hash_steps(self, revision: int = 0, slice_records: int = SLICE_RECORDS) -> Steps[KvHash]:
        """Return the hash of the history up to `revision`, yielding between slices."""
        known, keyspace = self._compaction.hashes.find(revision), self._keyspace
        if known is not None:
            return known
        return (
            yield from keyspace.hold_steps(lambda: hash_steps(keyspace, revision, slice_records), whole_history=True)
        )

    # -- restart

    def restore(self, restored: restore.Restored | None = None) -> None:
        """Load revisions, index and lease attachments from the backend. `restored`: they are read already.

        Afterwards `restored` has the old keys, so that the caller can free them in steps.
        """
        if restored is None:
            with closing(self.backend.open_view()) as view:
                restored = restore.read(self.backend.get, view.iterate(KEY))
        keyspace = self._keyspace
        keyspace.index.swap(restored.index)
        keyspace.current_revision = restored.current_revision
        keyspace.compact_revision = restored.compact_revision
        keyspace.lease_of[:], restored.lease_of[:] = restored.lease_of[:], keyspace.lease_of[:]
        keyspace.watch_hold = max(keyspace.watch_hold, restored.compact_revision)
        keyspace.changes = []
        self.end_read_holds()
        self._compaction = Compaction(keyspace, self._are_compactions_hashed)
        if restored.is_compaction_unfinished:
            self._compaction.resume(restored.compact_revision)

    def end_read_holds(self) -> None:
        """Let compaction pass the reads in progress. They start again if it does."""
        self._keyspace.read_holds = []


def _answer_range(view: ReadView, request: RangeRequest) -> Steps[Answer]:
    content: Content = yield from view.range_steps(request)
    return Answer(view.revision, content)
