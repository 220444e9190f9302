"""Writes again what is missing in a damaged database, as far as the log still has it.

Records that are lost left a gap in the revisions, and their entries are unknown. But the last request
of the log that wrote a key decides its value. So each key gets that value again, as a new revision, unless the database
has a record of it that is newer than all gaps.

Whether a transaction was carried out is in its comparisons. Those of revisions are decided from what the database and
the earlier requests say: a comparison with a revision that is lost holds once. Others are taken to hold.
"""

from __future__ import annotations

from collections.abc import Iterable
from typing import Final, NamedTuple

from etcdkit.base.invariant import InvariantError
from etcdkit.pb import rpc_pb2
from etcdkit.pb.kv_pb2 import KeyValue
from etcdkit.pb.raft_values import ENTRY_NORMAL, Entry
from etcdkit.server.repair.log_replay import open_store
from etcdkit.state.mvcc.key_history import main_of
from etcdkit.state.mvcc.store import Store
from etcdkit.state.request import proposal as kinds
from etcdkit.state.request.proposal import decode_entry_data
from etcdkit.storage.backend import Backend
from etcdkit.storage.backend.salvage import Gap
from etcdkit.storage.schema import buckets

# Greater than every record.
NEWEST: Final = b"\xff" * 8
_ABSENT: Final = ((rpc_pb2.Compare.CREATE, "create_revision"), (rpc_pb2.Compare.VERSION, "version"))


class LostWrite(NamedTuple):
    """The value that a key got; None if it was deleted."""

    value: bytes | None
    lease_id: int = 0


DELETED: Final = LostWrite(None)


class LostWrites:
    """The last known write of each key, from the log."""

    def __init__(self, store: Store) -> None:
        self.by_key: dict[bytes, LostWrite] = {}
        self._store = store
        self._replaced: set[tuple[bytes, int]] = set()  # (key, revision) that a transaction has replaced

    def add(self, entry: Entry) -> None:
        """Take the writes of one entry."""
        if entry.type != ENTRY_NORMAL or not entry.data:
            return
        try:
            proposal = decode_entry_data(entry.data)
        except InvariantError:
            return
        if proposal.kind == kinds.PUT:
            self._put(proposal.request)
        elif proposal.kind == kinds.DELETE_RANGE:
            self._delete(proposal.request)
        elif proposal.kind == kinds.TXN:
            self._add_txn(proposal.request)
        elif proposal.kind == kinds.LEASE_REVOKE:
            for key, write in self.by_key.items():
                if write.lease_id == proposal.request.ID:
                    self.by_key[key] = DELETED

    def _add_txn(self, txn: rpc_pb2.TxnRequest) -> None:
        is_met = all([self._holds(compare) for compare in txn.compare])
        for operation in txn.success if is_met else txn.failure:
            if operation.HasField("request_put"):
                self._put(operation.request_put)
            elif operation.HasField("request_delete_range"):
                self._delete(operation.request_delete_range)
            elif operation.HasField("request_txn"):
                self._add_txn(rpc_pb2.TxnRequest.FromString(operation.request_txn))

    def _put(self, request: rpc_pb2.PutRequest) -> None:
        if not request.ignore_value:
            self.by_key[request.key] = LostWrite(request.value, request.lease)

    def _delete(self, request: rpc_pb2.DeleteRangeRequest) -> None:
        if not request.range_end:
            self.by_key[request.key] = DELETED
            return
        end = None if request.range_end == b"\0" else request.range_end
        for key in {*self._store.index.keys_between(request.key, end), *self.by_key}:
            if key >= request.key and (end is None or key < end):
                self.by_key[key] = DELETED

    def _holds(self, compare: rpc_pb2.Compare) -> bool:
        if compare.result != rpc_pb2.Compare.EQUAL or compare.range_end:
            return True
        record = self._store.index.get(compare.key)
        if any(compare.target == target and not getattr(compare, name) for target, name in _ABSENT):
            return record is None and self.by_key.get(compare.key, DELETED) == DELETED
        if compare.target != rpc_pb2.Compare.MOD:
            return True
        expected = compare.key, compare.mod_revision
        if expected in self._replaced or (record is not None and main_of(record) > compare.mod_revision):
            return False
        self._replaced.add(expected)
        return True


def restore_lost_writes(entries: Iterable[Entry], backend: Backend, gaps: list[Gap]) -> int:
    """Write what is missing; return the number of keys that were changed."""
    store = open_store(backend)
    lost = LostWrites(store)
    for entry in entries:
        lost.add(entry)
    ends = [gap.before for gap in gaps if gap.bucket == buckets.KEY]
    last = b"" if not ends else max(end or NEWEST for end in ends)
    changed = 0
    for key, write in lost.by_key.items():
        record = store.index.get(key)
        if record is not None and record >= last:
            continue
        stored = None if record is None else KeyValue.FromString(backend.get(buckets.KEY, record) or b"").value
        if stored == write.value:
            continue
        changed += 1
        if write.value is None:
            store.apply_delete_range(rpc_pb2.DeleteRangeRequest(key=key))
        else:
            store.put(key, write.value, write.lease_id if store.lessor.exists(write.lease_id) else 0)
        backend.end_batch()
    backend.flush()
    return changed
