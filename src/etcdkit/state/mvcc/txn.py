"""Transactions: choose the operations, check them, then execute them.

    choose   every compare, nested ones too, is made against the state before the transaction; this gives one flat list
             of operations, with marks where a nested transaction begins and ends
    check    everything that could fail: in order, or as etcd 3.5 all puts before the ranges. Nothing is written yet
    execute  in order; each operation sees the ones before it. A transaction that writes cannot fail any more

A transaction gets a read view if it has only ranges, and a write transaction otherwise. There is no recursion, because
the client decides the depth. `apply_small` is the fast path for single keys; `txn_steps` can do everything.

Equal ranges, with no write of their keys in between, are read once, and share their bytes in the response. Once the
response exceeds ANSWER_BYTES_MAX, no more ranges are read.

Upstream: etcdserver/apply.go, applierV3backend.Txn, which blocks everything else until it is done.
"""

from typing import Final

from etcdkit.base.varint import encode_varint
from etcdkit.pb.rpc_pb2 import Compare, RangeRequest
from etcdkit.state.mvcc import tags
from etcdkit.state.mvcc.answer import ANSWER_BYTES_MAX, Answer, Content, Steps, pack, size_of
from etcdkit.state.mvcc.compare import holds_for, holds_steps
from etcdkit.state.mvcc.key_value import field_prefix
from etcdkit.state.mvcc.read_view import ReadView
from etcdkit.state.mvcc.txn_plan import DELETE_RANGE, NO_LIMIT, NOTHING, PUT, RANGE, TXN, Op, TxnPlan
from etcdkit.state.mvcc.write_txn import SlicedWriteTxn, WriteTxn

# Marks among the operations: where a nested transaction begins (with its outcome) and ends.
_BEGIN: Final = 5
_END: Final = 6
_END_OP: Final = Op(_END, None)
# Each write looks at all ranges whose response may be shared. This is etcd's default of --max-txn-ops.
SHARED_RANGES_MAX: Final = 128
# So many values are read without a look at the memory: at most 48 MiB by default.
FEW_VALUES_MAX: Final = 32

_OP_TAGS: Final = {RANGE: tags.OP_RANGE, PUT: tags.OP_PUT, DELETE_RANGE: tags.OP_DELETE_RANGE, TXN: tags.OP_TXN}
# The bytes of an operation's header before its revision, by the length of the revision.
_HEADER_PREFIXES: Final = [field_prefix(tags.HEADER, size + 1) + tags.HEADER_REVISION for size in range(11)]
_SUCCEEDED: Final = tags.TXN_SUCCEEDED + encode_varint(True)
# A nested response has a header, with nothing in it.
_EMPTY_HEADER: Final = field_prefix(tags.HEADER, 0)


def is_txn_readonly(plan: TxnPlan) -> bool:
    """Return whether the transaction need not enter the log: it has only ranges, and no nested transactions.

    With nested transactions it goes through the log even if they only read, as in etcd. So it is linearizable; without
    the log it would not be if its ranges are serializable, or if it only compares.
    """
    return not plan.may_write


def is_txn_serializable(plan: TxnPlan) -> bool:
    """Return whether every operation of a read-only transaction may be answered from local state."""
    return all(op.request.serializable for branch in (plan.success, plan.failure) for op in branch)


def count_values_max(op: Op) -> int:
    """Return how many KeyValues an operation can return. NO_LIMIT: that depends on its range, or on nested levels."""
    if op.kind == TXN:
        return NO_LIMIT
    request = op.request
    if op.kind == NOTHING or (request.count_only if op.kind == RANGE else not request.prev_kv):
        return 0
    if op.kind == PUT or not request.range_end:
        return 1
    limit: int = request.limit if op.kind == RANGE else 0
    return limit if limit > 0 else NO_LIMIT


def returns_few_values(ops: list[Op]) -> bool:
    count = 0
    for op in ops:
        count += count_values_max(op)
    return count <= FEW_VALUES_MAX


def apply_small(view: ReadView, plan: TxnPlan) -> Answer | None:
    """Carry out a transaction. Do nothing and return None if it has a `range_end`, nesting, or many operations."""
    succeeded = True
    for compare in plan.compares:
        if compare.range_end:
            return None
        if not holds_for(view, compare, view.find(compare.key)):
            succeeded = False
            break
    ops = plan.success if succeeded else plan.failure
    if len(ops) > view.keyspace.slice_kvs or (len(ops) > FEW_VALUES_MAX and not returns_few_values(ops)):
        return None
    for op in ops:
        if op.kind != PUT and (op.kind == TXN or op.kind == NOTHING or op.request.range_end):
            return None
    _check(view, ops)
    parts = [_SUCCEEDED] if succeeded else []
    for op in ops:
        content = _execute(view, op)
        _add_response(parts, op.kind, view.revision, content)
    return _end(view, ops, parts)


def txn_steps(view: ReadView, plan: TxnPlan, is_awaited: bool) -> Steps[Answer]:
    """Carry out any transaction, yielding between slices. It keeps no values unless the response `is_awaited`."""
    # The first slice is short, because the raft loop applies any number of small entries in one turn.
    view.spend(view.slice_kvs - view.slice_kvs // 10, 0)
    begin, *ops, _ = yield from choose_steps(view, plan)
    _check(view, ops)
    levels = [[_SUCCEEDED] if begin.request else []]  # the response so far, and those of the open nested transactions
    shared: dict[bytes, tuple[RangeRequest, Content]] = {}
    range_bytes = 0
    for op in ops:
        view.spend(1, 0)
        if view.is_slice_full():
            yield
        kind, request = op.kind, op.request
        content: Content = b""
        if kind == _BEGIN:
            levels.append([_EMPTY_HEADER, _SUCCEEDED] if request else [_EMPTY_HEADER])
        elif kind == _END:
            nested = levels.pop()
            view.spend(len(nested) // 16, 0)
            levels[-1] += [_open_field(TXN, size_of(nested)), *nested]
        elif kind == NOTHING:
            levels[-1].append(field_prefix(tags.TXN_RESPONSES, 0))
        else:
            if kind != RANGE:
                content = yield from _write_steps(view, op, shared, is_awaited)
            elif is_awaited and range_bytes <= ANSWER_BYTES_MAX:
                content = yield from _range_steps(view, request, shared)
                range_bytes += size_of(content)
            _add_response(levels[-1], kind, view.revision, content)
    return _end(view, ops, levels[0])


def check_steps(view: WriteTxn, plan: TxnPlan) -> Steps[None]:
    """Raise EtcdError if a transaction would fail now. Write nothing."""
    chosen = yield from choose_steps(view, plan)
    _check(view, chosen)


def choose_steps(view: ReadView, root: TxnPlan) -> Steps[list[Op]]:
    """Return the operations that follow from all compares, between the marks of the outermost transaction."""
    outcomes: dict[bytes, bool] = {}  # of ranges: equal ones are walked once
    chosen: list[Op] = []
    pending = [Op(TXN, root)]
    while pending:
        op = pending.pop()
        if op.kind != TXN:
            chosen.append(op)
            continue
        plan: TxnPlan = op.request
        view.spend(1 + plan.size // 16, 0)
        if view.is_slice_full():
            yield
        succeeded = True
        for compare in plan.compares:
            view.spend(1, 0)
            if view.is_slice_full():
                yield
            succeeded = yield from _compare_steps(view, compare, outcomes)
            if not succeeded:
                break
        chosen.append(Op(_BEGIN, succeeded))
        pending.append(_END_OP)
        pending += (plan.success if succeeded else plan.failure)[::-1]
    return chosen


def _compare_steps(view: ReadView, compare: Compare, outcomes: dict[bytes, bool]) -> Steps[bool]:
    if not compare.range_end:
        return holds_for(view, compare, view.find(compare.key))
    name = compare.SerializeToString()
    if name not in outcomes:
        outcomes[name] = yield from holds_steps(view, compare)
    return outcomes[name]


def _check(view: ReadView, ops: list[Op]) -> None:
    """Raise EtcdError if an operation would fail."""
    for op in ops:
        if op.kind == PUT:
            assert isinstance(view, WriteTxn)
            view.check_put(op.request)
        elif op.kind == RANGE and view.keyspace.checks_txn_in_order and op.request.revision:
            view.check_revision(op.request.revision)
    for op in ops:
        if op.kind == RANGE and op.request.revision:
            view.check_revision(op.request.revision)


def _execute(view: ReadView, op: Op) -> Content:
    """Execute an operation on one key."""
    if op.kind == RANGE:
        return view.range(op.request)
    assert isinstance(view, WriteTxn)
    return view.apply_put(op.request) if op.kind == PUT else view.apply_delete(op.request)


def _range_steps(
    view: ReadView, request: RangeRequest, shared: dict[bytes, tuple[RangeRequest, Content]]
) -> Steps[Content]:
    name = request.SerializeToString()
    if name in shared:
        return shared[name][1]
    if request.range_end:
        content = yield from view.range_steps(request)
    else:
        counters = view.keyspace.counters
        listed_before = counters.listed_bytes  # a range with options counts its bytes itself, but `get` does not
        content = view.range(request)
        counters.listed_bytes = listed_before + size_of(content)
    if len(shared) < SHARED_RANGES_MAX:
        shared[name] = (request, content)
    return content


def _write_steps(
    view: ReadView, op: Op, shared: dict[bytes, tuple[RangeRequest, Content]], is_awaited: bool
) -> Steps[Content]:
    key, range_end = op.request.key, b"" if op.kind == PUT else op.request.range_end
    view.spend(len(shared) // 16, 0)
    for name, (read, _) in list(shared.items()):
        if overlaps(key, range_end, read):
            del shared[name]
    if not range_end:
        content = _execute(view, op)
        return content if is_awaited else b""
    assert isinstance(view, SlicedWriteTxn)
    return (yield from view.delete_range_steps(op.request, is_awaited))


def overlaps(key: bytes, range_end: bytes, read: RangeRequest) -> bool:
    return _reaches(key, range_end, read.key) and _reaches(read.key, read.range_end, key)


def _reaches(key: bytes, range_end: bytes, other: bytes) -> bool:
    """Return whether a range does not end before the key `other`."""
    return (range_end == b"\0" or other < range_end) if range_end else other <= key


def _end(view: ReadView, ops: list[Op], parts: list[bytes]) -> Answer:
    if len(ops) > 1:
        view.keyspace.counters.txns += 1
    return Answer(view.end(), pack(parts))


def _add_response(parts: list[bytes], kind: int, revision: int, content: Content) -> None:
    """Add an operation's response, with a header of its own. Its content is not copied."""
    encoded = encode_varint(revision)
    header = _HEADER_PREFIXES[len(encoded)] + encoded
    parts.append(_open_field(kind, len(header) + size_of(content)) + header)
    if not isinstance(content, bytes):
        parts += content
    elif content:
        parts.append(content)


def _open_field(kind: int, size: int) -> bytes:
    """Return the bytes before a response of `size` bytes: its ResponseOp, in the field `responses`."""
    tag, length = _OP_TAGS[kind], encode_varint(size)
    return b"%b%b%b%b" % (tags.TXN_RESPONSES, encode_varint(len(tag) + len(length) + size), tag, length)
