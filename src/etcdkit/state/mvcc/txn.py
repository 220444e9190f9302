"""Transactions: choose the operations, check them, then execute them.

    choose   every compare, nested ones too, is made against the state before the transaction; this gives one flat list
             of steps: the operations to execute, with marks where a nested transaction begins and ends
    check    everything that could fail: first all puts, then all ranges, as etcd does. Nothing is written yet
    do       in order; each operation sees the ones before it. Nothing can fail any more

A read at a compacted or future revision therefore fails before any write (etcd issue 18667). All writes share one main
revision. There is no recursion, because the client decides the depth.

If a transaction has many keys, txn_steps.py does all reads, in slices, and then calls `finish`.

Upstream: etcdserver/apply.go, applierV3backend.Txn.
"""

from __future__ import annotations

from typing import TYPE_CHECKING, Any, Final

from etcdkit.base.errors import Compacted, FutureRev, KeyNotFound, LeaseNotFound
from etcdkit.base.varint import encode_varint
from etcdkit.pb.rpc_pb2 import Compare, DeleteRangeRequest, PutRequest, RangeRequest, TxnRequest
from etcdkit.state.mvcc.answer import Answer
from etcdkit.state.mvcc.compare import TooManyKeys, holds
from etcdkit.state.mvcc.deletion import Deletion
from etcdkit.state.mvcc.key_value import encode_revision_varint
from etcdkit.state.mvcc.range_query import SLICE_BYTES
from etcdkit.state.mvcc.reads import count_seen, end_of
from etcdkit.state.mvcc.txn_plan import DELETE_RANGE, PUT, RANGE, TXN, Op, TxnPlan, read_all

if TYPE_CHECKING:
    from etcdkit.state.mvcc.store import Store

# Marks among the steps, beside the kinds of operations: where a nested transaction begins (with its outcome) and ends.
_BEGIN: Final = 5
_END: Final = 6

_RESPONSE_TAGS: Final = {RANGE: b"\x0a", PUT: b"\x12", DELETE_RANGE: b"\x1a", TXN: b"\x22"}
# The bytes of a nested header before its revision, by the length of the revision.
_HEADER_PREFIXES: Final = [b"\x0a" + bytes((size + 1,)) + b"\x18" for size in range(11)]
_SUCCEEDED: Final = b"\x10\x01"
# A nested response has a header, with nothing in it.
_EMPTY_HEADER: Final = b"\x0a\x00"
_END_OP: Final = Op(_END, None)


def apply_small(store: Store, request: TxnRequest | TxnPlan) -> Answer | None:
    """Carry out a transaction that passed check_txn_request. If it has too many keys, do nothing and return None."""
    plan = request if isinstance(request, TxnPlan) else read_all(request)
    try:
        succeeded, steps = choose(store, plan, None)
    except TooManyKeys:
        return None
    if check(store, steps, store.current_revision) > store.txn_keys_at_once:
        return None
    return finish(store, succeeded, steps, None)


def answer_reads(revision: int, succeeded: bool, contents: list[bytes | list[bytes]]) -> Answer:
    """Return the answer of a transaction that has only ranges, read at `revision`."""
    parts = [_SUCCEEDED] if succeeded else []
    for content in contents:
        _add_response(parts, RANGE, revision, content)
    return Answer(revision, _join_small(parts))


def is_txn_readonly(plan: TxnPlan) -> bool:
    """Return whether the transaction need not enter the log: it has only ranges, and no nested transactions.

    With nested transactions it goes through the log even if they only read, as in etcd. So it is linearizable; without
    the log it would not be if its ranges are serializable, or if it only compares.
    """
    return not plan.may_write


def is_txn_serializable(plan: TxnPlan) -> bool:
    """Return whether every operation of a read-only transaction may be answered from local state."""
    return all(op.request.serializable for branch in (plan.success, plan.failure) for op in branch)


# -- choose


def choose(store: Store, plan: TxnPlan, outcomes: dict[TxnPlan, bool] | None) -> tuple[bool, list[Op]]:
    """Return the outcome of the top-level compares, and the steps that follow from all compares.

    `outcomes`: those of the compares, if they are known. Otherwise raise TooManyKeys if they have many keys.
    """
    succeeded = _all_hold(store, plan.compares) if outcomes is None else outcomes[plan]
    branch = plan.success if succeeded else plan.failure
    return succeeded, branch if plan.is_flat else _flatten(store, branch, outcomes)


def _flatten(store: Store, branch: list[Op], outcomes: dict[TxnPlan, bool] | None) -> list[Op]:
    steps: list[Op] = []
    stack = [iter(branch)]
    while stack:
        for op in stack[-1]:
            if op.kind != TXN:
                steps.append(op)
                continue
            plan = op.request
            succeeded = _all_hold(store, plan.compares) if outcomes is None else outcomes[plan]
            steps.append(Op(_BEGIN, succeeded))
            stack.append(iter(plan.success if succeeded else plan.failure))
            break
        else:
            stack.pop()
            if stack:
                steps.append(_END_OP)
    return steps


def _all_hold(store: Store, compares: list[Compare]) -> bool:
    for compare in compares:
        if not holds(compare, store.index, store.backend, store.txn_keys_at_once):
            return False
    return True


# -- check


def check(store: Store, steps: list[Op], revision: int) -> int:
    """Raise EtcdError if a step would fail, `revision` being the newest; return how many keys the steps look at."""
    is_all_puts = True
    for op in steps:
        if op.kind == PUT:
            _check_put(store, op.request)
        else:
            is_all_puts = False
    if is_all_puts:
        return 0
    seen = 0
    for op in steps:
        if op.kind == RANGE:
            if op.request.revision:
                _check_range(store, op.request, revision)
            if op.request.range_end:
                seen += count_seen(store, op.request)
        elif op.kind == DELETE_RANGE and op.request.range_end:
            seen += store.index.count_all(op.request.key, end_of(op.request.range_end))
    return seen


def _check_put(store: Store, request: PutRequest) -> None:
    if (request.ignore_value or request.ignore_lease) and store.index.get(request.key) is None:
        raise KeyNotFound
    if request.lease and not store.lessor.exists(request.lease):
        raise LeaseNotFound


def _check_range(store: Store, request: RangeRequest, revision: int) -> None:
    if request.revision > revision:
        raise FutureRev
    if request.revision < store.compact_revision:
        raise Compacted


# -- do


def finish(store: Store, succeeded: bool, steps: list[Op], found: list[Any] | None) -> Answer:
    """Execute the steps, and end the revision. `found`: what ranges and deletes find, in order, if it is known."""
    if len(steps) > 1:
        store.counters.txns += 1
    parts: list[bytes] = [_SUCCEEDED] if succeeded else []
    outer: list[list[bytes]] = []
    is_joined = found is None
    at = 0  # in `found`
    for op in steps:
        kind = op.kind
        if kind == PUT:
            body = store.execute_put(op.request)
            parts.append(_open_response(PUT, store.visible_revision, len(body)) + body)
        elif kind == RANGE:
            if found is None:
                content = store.range(op.request).content
                is_joined = is_joined and isinstance(content, bytes)
            else:
                content = found[at]
                at += 1
            _add_response(parts, RANGE, store.visible_revision, content)
        elif kind == DELETE_RANGE:
            if found is None:
                content = store.execute_delete_range(op.request)
            else:
                content = _finish_delete(store, op.request, found[at])
                at += 1
            _add_response(parts, DELETE_RANGE, store.visible_revision, content)
        elif kind == _BEGIN:
            outer.append(parts)
            parts = [_EMPTY_HEADER, _SUCCEEDED] if op.request else [_EMPTY_HEADER]
        elif kind == _END:
            nested = parts
            parts = outer.pop()
            parts.append(_open_field(TXN, sum(map(len, nested))))
            parts += nested
        else:
            parts.append(b"\x1a\x00")
    return Answer(store.finish_revision(), b"".join(parts) if is_joined else _join_small(parts))


def _finish_delete(store: Store, request: DeleteRangeRequest, found: Deletion | list[bytes]) -> bytes | list[bytes]:
    if isinstance(found, list):
        return store.delete_found(request, found)
    store.counters.deletes += 1
    return found.write()


def _join_small(parts: list[bytes]) -> bytes | list[bytes]:
    return b"".join(parts) if sum(map(len, parts)) <= SLICE_BYTES else parts


def _add_response(parts: list[bytes], kind: int, revision: int, content: bytes | list[bytes]) -> None:
    """Add an operation's response. Its content is not copied: ranges that are equal share it."""
    if isinstance(content, bytes):
        parts.append(_open_response(kind, revision, len(content)))
        parts.append(content)
    else:
        parts.append(_open_response(kind, revision, sum(map(len, content))))
        parts += content


def _open_response(kind: int, revision: int, size: int) -> bytes:
    """Return the bytes before `size` bytes of a response: the prefixes of its fields, and its header."""
    encoded = encode_revision_varint(revision)
    header = _HEADER_PREFIXES[len(encoded)] + encoded
    return _open_field(kind, len(header) + size) + header


def _open_field(kind: int, size: int) -> bytes:
    """Return the bytes before a response of `size` bytes: its ResponseOp, in the field `responses`."""
    inner = _RESPONSE_TAGS[kind] + encode_varint(size)
    return b"\x1a" + encode_varint(len(inner) + size) + inner
