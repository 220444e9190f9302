"""The multi-version key-value store: every write makes a revision, and old ones can be read until they are compacted.

    Store      one request in, one Answer out; owns the revisions
      Index        which revision of a key is in force
      Backend      revision -> KeyValue bytes
      LeaseBook    which keys are attached to which lease
      Compaction   removes old revisions, in slices

Rules
  * Each request that changes anything makes one main revision; its changes count up the sub revision.
  * The state depends on the requests alone: no clock, no random, no order of sets.
  * A request is checked completely before its first write; so an error leaves nothing behind (etcd issue 18667).
  * Reads of more than LARGE_RANGE_KEYS, or of large values, are generators that yield between slices. They read at the
    revision at which they began, and hold it (holds.py). Only a read that names its revision fails with Compacted.

The caller ends entries (Backend.end_entry); the store never does.

Upstream: mvcc/kvstore.go, mvcc/kvstore_txn.go, etcdserver/apply.go.
"""

from __future__ import annotations

from collections.abc import Generator, Iterable, Iterator
from contextlib import closing
from typing import Final

from etcdkit.base.errors import Compacted, FutureRev, KeyNotFound, LeaseNotFound
from etcdkit.base.varint import encode_varint
from etcdkit.pb.kv_pb2 import KeyValue
from etcdkit.pb.rpc_pb2 import CompactionRequest, DeleteRangeRequest, PutRequest, RangeRequest, TxnRequest
from etcdkit.state.mvcc import reads, restore, txn, txn_steps
from etcdkit.state.mvcc.answer import Answer, run_steps
from etcdkit.state.mvcc.attachments import LeaseBook, NoLeases
from etcdkit.state.mvcc.change import Change
from etcdkit.state.mvcc.compaction import Compaction
from etcdkit.state.mvcc.counters import Counters
from etcdkit.state.mvcc.deletion import Deletion
from etcdkit.state.mvcc.hash_kv import SLICE_RECORDS, KvHash, hash_steps
from etcdkit.state.mvcc.history import find_change, read_changes, read_slices
from etcdkit.state.mvcc.holds import NO_HOLD, Holds
from etcdkit.state.mvcc.index import Index, make_shards, shard_of
from etcdkit.state.mvcc.key_history import PUT, TOMBSTONE, bound_after, disk_key, pack_record
from etcdkit.state.mvcc.key_value import (
    KVS_PREFIX,
    delete_event,
    encode_key_value,
    encode_tombstone,
    field_prefix,
)
from etcdkit.state.mvcc.range_query import APART_BYTES, SLICE_KVS
from etcdkit.state.mvcc.reads import end_of, has_options
from etcdkit.state.mvcc.txn_plan import TxnPlan
from etcdkit.storage.backend.bucket_store import BucketStore
from etcdkit.storage.schema.buckets import KEY

_NOTHING: Final = b""


class Store:
    """The keys of one member. Call `restore` before anything else."""

    def __init__(
        self,
        backend: BucketStore,
        lessor: LeaseBook | None = None,
        *,
        are_compactions_hashed: bool = False,
        slice_kvs: int = SLICE_KVS,
    ) -> None:
        """`are_compactions_hashed`: read all compacted records once more, to compare them between members.

        `slice_kvs`: the keys in one slice of a long transaction, a deletion, or the events of a revision.
        """
        self.backend = backend
        self.lessor: LeaseBook = lessor if lessor is not None else NoLeases()
        self.index = Index()
        self.current_revision = 1  # Main revision of the last finished write. Never goes down, not even by a crash.
        self.compact_revision = -1  # Reads below it are refused. -1: nothing was ever compacted.
        self.holds = Holds()
        self.watch_hold = NO_HOLD  # The history from here on stays, even if it is compacted. The watchers move it.
        self.record_changes = False  # Set while there are watchers, which take the changes.
        self.unsent_revisions = 0  # New large revisions whose events are still being encoded. The watchers count them.
        self.is_deleting = False  # The index has tombstones that readers must not see yet: see `deletion`.
        self.slice_kvs = slice_kvs
        # A transaction over more keys runs in slices, one per turn. The limit is low because values may be large.
        self.txn_keys_at_once = slice_kvs // 10 or -1  # -1: all of them
        self.are_compactions_hashed = are_compactions_hashed
        self.counters = Counters()
        self.compaction = Compaction(self)
        self._changes: list[Change] = []
        self._lease_of: list[dict[bytes, int]] = make_shards()
        self._sub_revision = 0  # Changes of the write in progress. Invariant: 0 between requests.

    # -- writes

    def put(self, key: bytes, value: bytes, lease_id: int = 0) -> Answer:
        """Set a key: a PutRequest without options."""
        if lease_id and not self.lessor.exists(lease_id):
            raise LeaseNotFound
        self.counters.puts += 1
        revision = self.current_revision + 1
        self._write_put(key, value, lease_id, revision, 0)
        self.current_revision = revision
        return Answer(revision, _NOTHING)

    def apply_put(self, request: PutRequest) -> Answer:
        """Carry out a PutRequest that passed check_put_request."""
        if not (request.prev_kv or request.ignore_value or request.ignore_lease):
            return self.put(request.key, request.value, request.lease)
        if request.lease and not self.lessor.exists(request.lease):
            raise LeaseNotFound
        if (request.ignore_value or request.ignore_lease) and self.index.get(request.key) is None:
            raise KeyNotFound
        body = self.execute_put(request)
        return self._finish_write(body)

    def apply_delete_range(self, request: DeleteRangeRequest) -> Answer:
        """Carry out a DeleteRangeRequest. If there is no key to delete, the revision stays the same."""
        return self._finish_write(self.execute_delete_range(request))

    def delete_range_steps(self, request: DeleteRangeRequest) -> Generator[None, None, Answer]:
        """Do the same for a request with a `range_end`, yielding between slices. No other write may run meanwhile."""
        return Deletion(self, self.slice_kvs).range_steps(request)

    def apply_small_txn(self, request: TxnRequest | TxnPlan) -> Answer | None:
        """Carry out a transaction. If it has too many keys, do nothing and return None: then use `txn_steps`."""
        # Its compares look at the newest records of the index, which a deletion in progress has changed.
        return None if self.is_deleting else txn.apply_small(self, request)

    def txn_steps(
        self, request: TxnRequest | TxnPlan, slice_kvs: int = 0, *, is_awaited: bool = True
    ) -> Generator[None, None, Answer]:
        """Carry out a transaction, yielding between slices; the last slice makes all writes.

        If it writes, no other write may run meanwhile. Its ranges are not read unless the answer `is_awaited`.
        """
        return self.holds.run(
            lambda: self.current_revision,
            lambda: txn_steps.run(self, request, slice_kvs or self.slice_kvs, is_awaited=is_awaited),
        )

    def delete_keys_steps(self, keys: Iterable[bytes]) -> Generator[None, None, Answer]:
        """Delete those of `keys` that exist, sorted, in one revision, as `delete_range_steps`: to revoke a lease."""
        return Deletion(self, self.slice_kvs).keys_steps(keys)

    # -- reads

    def get(self, key: bytes) -> Answer:
        """Return a key as it is now: a RangeRequest for one key without options."""
        self.counters.ranges += 1
        record = reads.find_one(self, key, self.current_revision) if self.is_deleting else self.index.get(key)
        if record is None:
            return Answer(self.current_revision, _NOTHING)
        kv: bytes = self.backend.get(KEY, record)  # type: ignore[assignment]
        size = len(kv)
        if size >= APART_BYTES:
            return Answer(self.current_revision, [field_prefix(b"\x12", size), kv, b"\x20\x01"])
        prefix = KVS_PREFIX[size] if size < 16384 else field_prefix(b"\x12", size)
        return Answer(self.current_revision, prefix + kv + b"\x20\x01")

    def range(self, request: RangeRequest) -> Answer:
        """Answer a RangeRequest at once, however long it takes."""
        if not request.range_end and request.revision <= 0 and not has_options(request):
            return self.get(request.key)
        return run_steps(reads.range_steps(self, request, SLICE_KVS))

    def is_large(self, request: RangeRequest) -> bool:
        """Return whether a range should be answered by `range_steps`, slice by slice."""
        return reads.is_large(self, request)

    def range_if_small(self, request: RangeRequest) -> Answer | None:
        """Answer a range that `is_large` finds small, at once; None if its values are too large for that."""
        return reads.range_if_small(self, request)

    def range_steps(self, request: RangeRequest, slice_kvs: int = SLICE_KVS) -> Generator[None, None, Answer]:
        """Answer a RangeRequest, yielding between slices. Writes and compactions may happen meanwhile."""
        return self.holds.run(lambda: self.current_revision, lambda: reads.range_steps(self, request, slice_kvs))

    def get_kv_at(self, key: bytes, revision: int) -> bytes | None:
        """Return the KeyValue of a key at `revision`; None if it did not exist then, or was compacted."""
        if revision < self.oldest_watchable:
            return None
        record = self.index.get_before(key, bound_after(revision))
        return None if record is None else self.backend.get(KEY, record)

    def lease_of(self, key: bytes) -> int:
        """Return the lease to which a key is attached, 0 for none."""
        return shard_of(self._lease_of, key).get(key, 0)

    def lease_attachments(self) -> list[tuple[int, bytes]]:
        """Return (lease, key) of all keys that are attached to a lease: the lessor needs them after a restart."""
        return [(lease_id, key) for shard in self._lease_of for key, lease_id in shard.items()]

    @property
    def keys_total(self) -> int:
        """How many keys exist now."""
        return len(self.index)

    # -- the history, for watchers

    @property
    def oldest_watchable(self) -> int:
        """The revision from which existing watchers can get events."""
        return min(self.watch_hold, self.compact_revision)

    def take_changes(self) -> list[Change]:
        """Return what was changed since the last call; recorded only while `record_changes` is set.

        A large revision has at least its first `slice_kvs` + 1 changes here. `slices_of` has all of them.
        """
        changes, self._changes = self._changes, []
        return changes

    def changes_between(self, start_revision: int, end_revision: int, limit: int = 1000) -> tuple[list[Change], int]:
        """Return the changes of [start, end) and the revision to continue from: `end_revision` if all were read.

        About `limit` changes at most; the changes of one revision stay together. Raise Compacted if part of the history
        is gone.
        """
        if start_revision < self.oldest_watchable:
            raise Compacted
        return read_changes(self.backend, start_revision, end_revision, limit)

    def is_large_revision(self, revision: int) -> bool:
        """Return whether a revision has more changes than one slice."""
        return find_change(self.backend, revision, self.slice_kvs) is not None

    def slices_of(self, revision: int) -> Iterator[list[Change]]:
        """Yield the changes of one revision. Raise Compacted if compaction passes it meanwhile."""
        yield from read_slices(self.backend, revision, self.slice_kvs)
        if revision < self.oldest_watchable:
            raise Compacted

    # -- compaction and hash

    def compact(self, revision: int) -> None:
        """Make the history before `revision` unreadable at once; `compact_step` removes it later."""
        if revision <= self.compact_revision:
            raise Compacted
        if revision > self.current_revision:
            raise FutureRev
        previous, self.compact_revision = self.compact_revision, revision
        self.compaction.schedule(revision, previous)

    def apply_compaction(self, request: CompactionRequest) -> Answer:
        """Carry out a CompactionRequest. If it is `physical`, send the answer only when `is_compacting` is False."""
        self.compact(request.revision)
        return Answer(self.current_revision, _NOTHING)

    def compaction_steps(self, request: CompactionRequest) -> Generator[None, None, Answer]:
        """Do the same in a later turn."""
        yield
        return self.apply_compaction(request)

    def compact_step(self, batch: int = 1000) -> bool:
        """Do one slice of the scheduled compaction, between entries. Return whether nothing is left to do."""
        return self.compaction.step(batch)

    @property
    def is_compacting(self) -> bool:
        return self.compaction.is_running

    def hash_kv(self, revision: int = 0) -> KvHash:
        """Return the hash of the history up to `revision` (0: now) at once."""
        return run_steps(self.hash_steps(revision))

    def hash_steps(self, revision: int = 0, slice_records: int = SLICE_RECORDS) -> Generator[None, None, KvHash]:
        """Return the hash of the history up to `revision`, yielding between slices."""
        return self.holds.run(lambda: self.compact_revision, lambda: hash_steps(self, revision, slice_records))

    # -- restart

    def restore(self, restored: restore.Restored | None = None) -> None:
        """Load revisions, index and lease attachments from the backend. `restored`: they are read already.

        Afterwards `restored.index` has the old keys, so that the caller can free them in steps.
        """
        if restored is None:
            with closing(self.backend.open_view()) as view:
                restored = restore.read(self.backend.get, view.iterate(KEY))
        self.index.swap(restored.index)
        self.current_revision = restored.current_revision
        self.compact_revision = restored.compact_revision
        self.holds.end_all()
        self.watch_hold = max(self.watch_hold, self.compact_revision)
        self._lease_of = restored.lease_of
        self._changes = []
        self.is_deleting = False
        self._sub_revision = 0
        self.compaction = Compaction(self)
        if restored.is_compaction_unfinished:
            self.compaction.resume(restored.compact_revision)

    # -- parts of a transaction: writes that do not end the revision

    @property
    def visible_revision(self) -> int:
        """The revision that a read sees; within a write that has changed something, the new one."""
        return self.current_revision + 1 if self._sub_revision else self.current_revision

    def execute_put(self, request: PutRequest) -> bytes:
        """Write a put into the revision being made; return its body. Everything was checked before."""
        key, value, lease_id = request.key, request.value, request.lease
        body = _NOTHING
        self.counters.puts += 1
        if request.prev_kv or request.ignore_value or request.ignore_lease:
            record = self.index.get(key)
            # If the key is missing with ignore_*, an earlier operation deleted it after the check. Go members panic
            # then.
            previous = b"" if record is None else self.backend.get(KEY, record) or b""
            if request.prev_kv and record is not None:
                body = field_prefix(b"\x12", len(previous)) + previous
            kv = KeyValue.FromString(previous)
            if request.ignore_value:
                value = kv.value
            if request.ignore_lease:
                lease_id = kv.lease
        self._write_put(key, value, lease_id, self.current_revision + 1, self._sub_revision)
        self._sub_revision += 1
        return body

    def execute_delete_range(self, request: DeleteRangeRequest) -> bytes:
        """Write tombstones into the revision being made; return the body."""
        return self.delete_found(request, self._existing_keys(request.key, request.range_end))

    def delete_found(self, request: DeleteRangeRequest, keys: list[bytes]) -> bytes:
        """Do the same for `keys`: those that exist in the request's range."""
        self.counters.deletes += 1
        if not keys:
            return _NOTHING
        parts = [b"\x10" + encode_varint(len(keys))]
        if request.prev_kv:
            records = self.index.find_records(keys, None)
            for kv in self.backend.get_many(KEY, records):
                assert kv is not None
                parts += (field_prefix(b"\x1a", len(kv)), kv)
        for key in keys:
            self._write_delete(key)
        return b"".join(parts)

    def finish_revision(self) -> int:
        """End the write in progress; return the revision that a reader sees from now on."""
        if self._sub_revision:
            self._sub_revision = 0
            self.current_revision += 1
        return self.current_revision

    # -- parts of a deletion

    def add_tombstone(self, key: bytes, sub_revision: int) -> bytes:
        """Delete a key in memory, at the next revision; return the key of its tombstone for the backend."""
        record = pack_record(self.current_revision + 1, TOMBSTONE, sub_revision)
        self.index.delete(key, record)
        if key in shard_of(self._lease_of, key):
            self._hang_on(key, 0)
        return disk_key(record)

    def finish_deletion(self, count: int, changes: list[Change]) -> None:
        """Make `count` tombstones, which are in the backend now, a part of the revision being made."""
        self.is_deleting = False
        self._sub_revision += count
        if self.record_changes:
            self._changes += changes

    # -- helpers

    def _finish_write(self, body: bytes) -> Answer:
        return Answer(self.finish_revision(), body)

    def _write_put(self, key: bytes, value: bytes, lease_id: int, main: int, sub: int) -> None:
        record = pack_record(main, PUT, sub)
        created, version = self.index.put(key, record, main)
        kv = encode_key_value(key, created, main, version, value, lease_id)
        self.counters.put_bytes += len(kv)
        self.backend.put(KEY, record, kv)
        if lease_id or key in shard_of(self._lease_of, key):
            self._hang_on(key, lease_id)
        if self.record_changes:
            self._changes.append(Change(key, kv, False, main))

    def _write_delete(self, key: bytes) -> None:
        main = self.current_revision + 1
        stored = encode_tombstone(key)
        self.backend.put(KEY, self.add_tombstone(key, self._sub_revision), stored)
        self._sub_revision += 1
        if self.record_changes:
            self._changes.append(Change(key, delete_event(stored, main), True, main))

    def _hang_on(self, key: bytes, lease_id: int) -> None:
        """Detach a key from its lease, and attach it to `lease_id`; 0: to none."""
        lease_of = shard_of(self._lease_of, key)
        old = lease_of.pop(key, 0)
        if old:
            self.lessor.detach(old, key)
        if lease_id:
            lease_of[key] = lease_id
            self.lessor.attach(lease_id, key)

    def _existing_keys(self, key: bytes, range_end: bytes) -> list[bytes]:
        if range_end:
            return self.index.keys_between(key, end_of(range_end))
        return [key] if self.index.get(key) is not None else []

    def check_not_compacted(self, revision: int) -> None:
        """Raise Compacted if a read that has begun at `revision` cannot continue."""
        if revision < self.compact_revision and revision not in self.holds:
            raise Compacted
