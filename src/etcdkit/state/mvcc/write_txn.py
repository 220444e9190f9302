"""The write transaction: the only code that adds records to the index and the backend. It makes one main revision.

    first change     its revision becomes the next one: it sees its own changes, other views do not
    each change      a record in the index, the key's lease, a KeyValue or a tombstone for the backend
    end              its revision becomes the current one

Rules
  * One at a time. Reads and compaction may run between its slices: compaction leaves alone what is newer than it.
  * There is no rollback. A request is checked completely before its first change (etcd issue 18667), and a transaction
    that has changed anything must end, unless the whole store is restored.
  * Leases learn of a change at once. So permissions for a lease may be checked against keys that readers do not see
    yet: the entry is committed by then.

Upstream: mvcc.TxnWrite; mvcc/kvstore_txn.go.
"""

from collections.abc import Iterable
from itertools import chain, islice

from etcdkit.base.errors import KeyNotFound, LeaseNotFound
from etcdkit.base.invariant import InvariantError
from etcdkit.base.varint import encode_varint
from etcdkit.pb.kv_pb2 import KeyValue
from etcdkit.pb.rpc_pb2 import DeleteRangeRequest, PutRequest
from etcdkit.state.mvcc.answer import Content, Steps, pack
from etcdkit.state.mvcc.attachments import LeaseAttachments
from etcdkit.state.mvcc.change import Change, changes_of
from etcdkit.state.mvcc.index import NEWEST, shard_of
from etcdkit.state.mvcc.key_history import PUT, TOMBSTONE, disk_key, pack_record
from etcdkit.state.mvcc.key_value import add_kvs, delete_event, encode_key_value, encode_tombstone, field_prefix
from etcdkit.state.mvcc.keyspace import Keyspace
from etcdkit.state.mvcc.read_view import ReadView, end_of
from etcdkit.state.mvcc.tags import DELETE_DELETED, DELETE_PREV_KVS, PUT_PREV_KV
from etcdkit.storage.schema.buckets import KEY


class WriteTxn(ReadView):
    """A write that ends in the turn in which it begins. After `end`, the object can make the next one."""

    def __init__(self, keyspace: Keyspace, lessor: LeaseAttachments, slice_kvs: int) -> None:
        super().__init__(keyspace, slice_kvs)
        self._lessor = lessor
        self._sub_revision = 0  # the number of changes

    def end(self) -> int:
        """Let all readers see the changes. Without any, the revision stays the same."""
        if self._sub_revision:
            self._sub_revision = 0
            self.keyspace.current_revision = self.revision
        return self.revision

    # -- requests

    def check_put(self, request: PutRequest) -> None:
        if self.keyspace.checks_lease_first:
            self.check_lease(request.lease)
        if (request.ignore_value or request.ignore_lease) and self.find(request.key) is None:
            raise KeyNotFound
        self.check_lease(request.lease)

    def check_lease(self, lease_id: int) -> None:
        if lease_id and not self._lessor.exists(lease_id):
            raise LeaseNotFound

    def apply_put(self, request: PutRequest) -> Content:
        """Carry out a PutRequest that passed `check_put`."""
        key, lease_id = request.key, request.lease
        keeps_old = request.ignore_value or request.ignore_lease
        record = self.find(key) if keeps_old or request.prev_kv else None
        # If the key is missing with ignore_*, an earlier operation deleted it after the check. Go members panic then.
        previous = b"" if record is None else self.read(record)
        if keeps_old:
            old = KeyValue.FromString(previous)
            value = old.value if request.ignore_value else request.value
            self.put(key, value, old.lease if request.ignore_lease else lease_id)
        else:
            self.put(key, request.value, lease_id)
        return pack([field_prefix(PUT_PREV_KV, len(previous)), previous]) if previous and request.prev_kv else b""

    def apply_delete(self, request: DeleteRangeRequest) -> Content:
        """Carry out a DeleteRangeRequest without a `range_end`."""
        self.keyspace.counters.deletes += 1
        key = request.key
        record = self.find(key)
        if record is None:
            return b""
        previous: list[bytes] = []
        if request.prev_kv:
            add_kvs(previous, DELETE_PREV_KVS, [self.read(record)])
        return _deleted(self.delete([key]), previous)

    # -- changes

    def put(self, key: bytes, value: bytes, lease_id: int) -> None:
        keyspace = self.keyspace
        record = self._next_record(PUT)
        created, version = keyspace.index.put(key, record, self.revision)
        stored = encode_key_value(key, created, self.revision, version, value, lease_id)
        keyspace.counters.puts += 1
        keyspace.counters.put_bytes += len(stored)
        self._attach_lease(key, lease_id)
        self._save(key, record, stored, False)

    def delete(self, keys: list[bytes]) -> int:
        """Delete those of the sorted `keys` that exist; return how many."""
        index = self.keyspace.index
        existing = index.find_existing(keys, self.revision, len(keys))
        records = [self._next_record(TOMBSTONE) for _ in existing]
        index.delete(existing, records)
        for at, key in enumerate(existing):
            self._attach_lease(key, 0)
            self._save(key, disk_key(records[at]), encode_tombstone(key), True)
        return len(existing)

    def _next_record(self, kind: int) -> bytes:
        if not self._sub_revision:
            if self.revision != self.keyspace.current_revision or self.keyspace.is_writing():
                raise InvariantError(f"two write transactions began at revision {self.revision}")
            self.revision += 1
        self._sub_revision += 1
        return pack_record(self.revision, kind, self._sub_revision - 1)

    def _attach_lease(self, key: bytes, lease_id: int) -> None:
        """Detach a key from its lease, and attach it to `lease_id`; 0: to none."""
        lease_of = shard_of(self.keyspace.lease_of, key)
        if key in lease_of:
            self._lessor.detach(lease_of.pop(key), key)
        if lease_id:
            lease_of[key] = lease_id
            self._lessor.attach(lease_id, key)

    def _save(self, key: bytes, record: bytes, stored: bytes, is_delete: bool) -> None:
        """Give a change to the backend and the watchers. `record` is its key in the bucket `key`."""
        self.keyspace.backend.put(KEY, record, stored)
        if self.keyspace.is_watched():
            kv = delete_event(stored, self.revision) if is_delete else stored
            self.keyspace.changes.append(Change(key, kv, is_delete, self.revision))


class SlicedWriteTxn(WriteTxn):
    """A write that may take many turns. The backend and the watchers get nothing before its end.

    So commits, exports and hashes go on meanwhile, and a crash leaves nothing of it.
    """

    def __init__(self, keyspace: Keyspace, lessor: LeaseAttachments, slice_kvs: int) -> None:
        super().__init__(keyspace, lessor, slice_kvs)
        # As the bucket `key` will have them, in parts: one large dict would stop the loop each time it grows.
        self._parts: list[dict[bytes, bytes]] = []
        self._puts: dict[bytes, bytes] = {}  # for its own reads. The size of a request limits it.
        self._value_bytes = 0

    def end(self) -> int:
        keyspace = self.keyspace
        if self._parts:
            keyspace.backend.append_records(self._parts, self._value_bytes)  # type: ignore[arg-type]
            if keyspace.is_watched():  # watchers read the rest of a large revision from the backend
                items = chain.from_iterable([part.items() for part in self._parts])
                keyspace.changes += changes_of(list(islice(items, keyspace.slice_kvs + 1)))
        return super().end()

    def delete_range_steps(self, request: DeleteRangeRequest, is_awaited: bool) -> Steps[Content]:
        """Carry out a DeleteRangeRequest that has a `range_end`. Read no values unless the response `is_awaited`."""
        index = self.keyspace.index
        count = 0
        previous: list[bytes] = []
        for keys in index.walk(request.key, end_of(request.range_end), self.slice_kvs, revision=NEWEST):
            records = index.find_records(keys, self.revision) if request.prev_kv and is_awaited else []
            count += self.delete(keys)
            if records:
                # In the order of the store, neighbours share their pages and their block of checksums.
                ordered = sorted(records)
                kvs = yield from self.read_steps(ordered, self.revision)
                by_record = dict(zip(ordered, kvs, strict=True))
                add_kvs(previous, DELETE_PREV_KVS, [by_record[record] for record in records])
            self.spend(len(keys), 0)
            if self.is_slice_full():
                yield
        self.keyspace.counters.deletes += 1
        return _deleted(count, previous)

    def delete_keys_steps(self, keys: Iterable[bytes]) -> Steps[Content]:
        """Delete those of `keys` that exist. They must be sorted."""
        ordered = iter(keys)
        while some := list(islice(ordered, self.slice_kvs)):
            self.keyspace.counters.deletes += self.delete(some)
            if len(some) == self.slice_kvs:
                yield
        return b""

    def read(self, record: bytes) -> bytes:
        return self._puts.get(record) or super().read(record)

    def read_some(self, records: list[bytes], revision: int) -> list[bytes]:
        others = [record for record in records if record not in self._puts]
        if len(others) == len(records):
            return super().read_some(records, revision)
        known = dict(zip(others, super().read_some(others, revision), strict=False))
        if len(known) < len(others):
            records = records[: records.index(others[len(known)])]
        return [known.get(record) or self._puts[record] for record in records]

    def _save(self, key: bytes, record: bytes, stored: bytes, is_delete: bool) -> None:
        if not self._parts or len(self._parts[-1]) == self.slice_kvs:
            self._parts.append({})
        self._parts[-1][record] = stored
        self._value_bytes += len(stored)
        if not is_delete:
            self._puts[record] = stored


def _deleted(count: int, previous: list[bytes]) -> Content:
    return pack([DELETE_DELETED + encode_varint(count), *previous]) if count else b""
