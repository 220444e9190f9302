"""Transactions that read many keys, in slices: first all reads, then all writes at once.

    compares  ->  checks  ->  ranges and what deletes find  ->  writes, answer (txn.finish)
    `------------------- in slices -----------------------´     `--- the last slice ---´

Rules
  * Everything is read at the revision at which the transaction began. If it writes, no other write may run until its
    end: the caller makes later entries wait. If it only reads, others may write and compact: its revision is held.
  * A transaction that fails leaves nothing behind. The backend gets nothing before the last slice; only large deletes
    begin earlier, after all reads, and readers do not see that (deletion.py).
  * A range sees the earlier writes of its own transaction, though they are not made yet: see `Draft`.
  * Equal ranges, with no write of their keys in between, are read once, and share their bytes in the answer. So a
    transaction needs memory for its different ranges only; once its answer exceeds ANSWER_BYTES_MAX, it reads no more.

Upstream: etcdserver/apply.go, applierV3backend.Txn, which blocks everything else until it is done.
"""

from __future__ import annotations

from collections.abc import Generator
from typing import TYPE_CHECKING, Any

from etcdkit.pb.kv_pb2 import KeyValue
from etcdkit.pb.rpc_pb2 import Compare, RangeRequest, TxnRequest
from etcdkit.state.mvcc import txn
from etcdkit.state.mvcc.answer import ANSWER_BYTES_MAX, Answer
from etcdkit.state.mvcc.compare import holds_for
from etcdkit.state.mvcc.deletion import Deletion
from etcdkit.state.mvcc.draft import Draft
from etcdkit.state.mvcc.range_query import SLICE_BYTES
from etcdkit.state.mvcc.reads import (
    count_seen,
    range_if_small,
    range_steps,
    read_records,
    walk_records,
)
from etcdkit.state.mvcc.txn_plan import DELETE_RANGE, PUT, RANGE, TXN, Op, TxnPlan, read_all

if TYPE_CHECKING:
    from etcdkit.state.mvcc.store import Store

Content = bytes | list[bytes]


def run(
    store: Store, request: TxnRequest | TxnPlan, slice_kvs: int, *, is_awaited: bool
) -> Generator[None, None, Answer]:
    """Carry out a transaction that passed check_txn_request; see `Store.txn_steps`."""
    plan = request if isinstance(request, TxnPlan) else read_all(request)
    reading = _Reading(store, slice_kvs, is_awaited=is_awaited)
    outcomes = yield from reading.compare(plan)
    succeeded, steps = txn.choose(store, plan, outcomes)
    txn.check(store, steps, reading.revision)
    found = yield from reading.find(steps)
    if plan.may_write:
        yield from _begin_deletions(store, steps, found, slice_kvs)
        return txn.finish(store, succeeded, steps, found)
    return txn.answer_reads(reading.revision, succeeded, found)


def _begin_deletions(store: Store, steps: list[Op], found: list[Any], slice_kvs: int) -> Generator[None, None, None]:
    """Do the work of large deletes in slices. In `found`, a Deletion replaces the keys of each."""
    put_keys: list[bytes] = []
    at = changes = 0
    for op in steps:
        if op.kind == PUT:
            put_keys.append(op.request.key)
            changes += 1
        elif op.kind == DELETE_RANGE:
            keys = found[at]
            # Etcd's check for duplicate keys lets a few transactions delete their own puts. Those must come first.
            if len(keys) > slice_kvs // 10 and not any(keys[0] <= key <= keys[-1] for key in put_keys):
                found[at] = deletion = Deletion(store, slice_kvs, changes)
                slices = (keys[n : n + slice_kvs] for n in range(0, len(keys), slice_kvs))
                yield from deletion.delete_steps(slices, op.request.prev_kv)
                yield
            changes += len(keys)
        at += op.kind in (RANGE, DELETE_RANGE)


class _Reading:
    """The reads of one transaction."""

    def __init__(self, store: Store, slice_kvs: int, *, is_awaited: bool) -> None:
        self._store = store
        self._slice_kvs = slice_kvs
        self._is_awaited = is_awaited
        self.revision = store.current_revision
        self._read_kvs = 0  # since the last yield
        self._answer_bytes = 0
        self._outcomes: dict[bytes, bool] = {}  # of compares, by their bytes
        self._contents: dict[tuple[int, bytes], Content] = {}  # of ranges, by the writes they see and their bytes

    def _is_slice_full(self, kvs: int, size: int = 0) -> bool:
        """Count what was read; return whether it is time to yield."""
        self._read_kvs += kvs + size * self._slice_kvs // SLICE_BYTES
        if self._read_kvs < self._slice_kvs:
            return False
        self._read_kvs = 0
        return True

    # -- compares

    def compare(self, root: TxnPlan) -> Generator[None, None, dict[TxnPlan, bool]]:
        """Return the outcome of the compares of each level that is reached."""
        outcomes: dict[TxnPlan, bool] = {}
        pending = [root]
        while pending:
            plan = pending.pop()
            outcomes[plan] = yield from self._all_hold(plan.compares)
            branch = plan.success if outcomes[plan] else plan.failure
            pending += [op.request for op in branch if op.kind == TXN]
        return outcomes

    def _all_hold(self, compares: list[Compare]) -> Generator[None, None, bool]:
        for compare in compares:
            name = compare.SerializeToString()
            if name not in self._outcomes:
                self._outcomes[name] = yield from self._holds(compare)
            if not self._outcomes[name]:
                return False
        return True

    def _holds(self, compare: Compare) -> Generator[None, None, bool]:
        """Compare with the stored KeyValues: they have every target, at any revision."""
        store, is_empty = self._store, True
        for records in walk_records(store, compare.key, compare.range_end, self.revision, self._slice_kvs):
            done = 0
            while done < len(records):
                store.check_not_compacted(self.revision)
                stored = read_records(store, records[done:])
                if not all([holds_for(compare, KeyValue.FromString(kv)) for kv in stored]):
                    return False
                done += len(stored)
                is_empty = False
                if self._is_slice_full(len(stored), sum(map(len, stored))):
                    yield
            if self._is_slice_full(1):
                yield
        return not is_empty or holds_for(compare, None)

    # -- operations

    def find(self, steps: list[Op]) -> Generator[None, None, list[Any]]:
        """Return the answer of every range, and the keys that every delete finds, in the order of the steps."""
        draft = Draft(self._store, self._slice_kvs)
        found: list[Any] = []
        reads = sum([op.kind in (RANGE, DELETE_RANGE) for op in steps])
        for op in steps:
            if op.kind == PUT:
                draft.put(op.request)
            elif op.kind == DELETE_RANGE:
                found.append((yield from draft.delete(op.request, is_last=len(found) == reads - 1)))
            elif op.kind == RANGE:
                found.append((yield from self._range(op.request, draft)))
            if self._is_slice_full(1):
                yield
        return found

    def _range(self, request: RangeRequest, draft: Draft) -> Generator[None, None, Content]:
        if not self._is_awaited or self._answer_bytes > ANSWER_BYTES_MAX:
            return b""
        is_changed = request.revision <= 0 and draft.touches(request)
        name = (draft.writes if is_changed else 0, request.SerializeToString())
        content = self._contents.get(name)
        if content is None:
            content = yield from (draft.range(request) if is_changed else self._range_stored(request))
            self._contents[name] = content
        self._answer_bytes += len(content) if isinstance(content, bytes) else sum(map(len, content))
        return content

    def _range_stored(self, request: RangeRequest) -> Generator[None, None, Content]:
        store = self._store
        is_held = request.revision <= 0 and store.current_revision != self.revision  # others have written meanwhile
        if is_held:
            pinned = RangeRequest()
            pinned.CopyFrom(request)
            pinned.revision = self.revision
            request = pinned
        seen = count_seen(store, request) if request.range_end else 1
        answer = range_if_small(store, request, is_held) if seen <= self._slice_kvs else None
        if answer is None:
            answer = yield from range_steps(store, request, self._slice_kvs, is_held)
        elif self._is_slice_full(seen, answer.size):
            yield
        return answer.content
