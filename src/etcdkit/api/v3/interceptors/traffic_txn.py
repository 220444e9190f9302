"""The operations of a transaction, for the audit log and for `top`. Of a compare only the key is shown."""

from collections.abc import Iterator
from typing import Any, Final

from etcdkit.api.traffic.audit import lease_field, text_field
from etcdkit.base.errors import EtcdError, TooManyOps
from etcdkit.pb.rpc_pb2 import TxnRequest, TxnResponse
from etcdkit.state.mvcc.answer import SLICE_KVS, Steps
from etcdkit.state.mvcc.txn_plan import (
    DELETE_RANGE,
    NO_LIMIT,
    NOTHING,
    PUT,
    TXN,
    Op,
    TxnPlan,
    read_nested,
    read_request,
)

# A transaction with more operations than fit into so many bytes continues in further lines.
OPS_BYTES_MAX: Final = 16_384
# Of a transaction that has failed, only so many are looked at: it may have failed because it has far too many.
FAILED_OPS_MAX: Final = 512
# Beside the kinds of `txn_plan`.
COMPARE: Final = -1


def may_write(request: TxnRequest) -> bool:
    """Return whether it goes through the log, as one with a nested transaction does, too."""
    for branch in (request.success, request.failure):
        if len(branch) > FAILED_OPS_MAX or not all(op.HasField("request_range") for op in branch):
            return True
    return False


def has_range(request: TxnRequest) -> bool:
    """Return whether an operation may be about many keys."""
    ops = [*request.success, *request.failure]
    return any(
        [op.request_range.range_end or op.request_delete_range.range_end or op.HasField("request_txn") for op in ops]
    )


def first_key(request: TxnRequest) -> bytes:
    if request.compare:
        return request.compare[0].key
    for op in request.success[:1] or request.failure[:1]:
        return op.request_put.key or op.request_range.key or op.request_delete_range.key
    return b""


def show_ops_steps(request: TxnRequest, response: TxnResponse | None, *, has_failed: bool) -> Steps[list[str]]:
    """Return the field `ops`, once for each line: the operations that ran; without a response, all and the compares."""
    lines: list[list[str]] = [[]]
    size = 0
    for count, text in enumerate(_list_ops(request, response, has_failed), 1):
        if not count % SLICE_KVS:
            yield
        if not text:
            continue
        if size > OPS_BYTES_MAX:
            lines.append([])
            size = 0
        lines[-1].append(text)
        size += len(text.encode())
    if len(lines) == 1:
        return [f',"ops":[{",".join(lines[0])}]']
    return [f',"part":{at + 1},"parts":{len(lines)},"ops":[{",".join(ops)}]' for at, ops in enumerate(lines)]


def _list_ops(request: TxnRequest, response: TxnResponse | None, has_failed: bool) -> Iterator[str]:
    """Yield the text of each operation; an empty one for those that are not shown."""
    if has_failed:
        for items in (request.compare, request.success, request.failure):
            del items[FAILED_OPS_MAX + 1 :]
    seen, ops_max = 0, FAILED_OPS_MAX if has_failed else NO_LIMIT
    has_more = False
    try:
        pending = _level(read_request(request), response)
        while pending:
            if seen == ops_max or len(pending) > 6 * ops_max:  # the lists of two full levels
                raise TooManyOps
            seen += 1
            op, done = pending.pop()
            if op.kind == TXN:
                nested = read_nested(op.request, ops_max)
                pending += _level(nested, None if done is None else TxnResponse.FromString(done))
            yield "" if op.kind == TXN or op.kind == NOTHING else _show(op, done)
    except EtcdError as error:  # or the rest is no transaction, and the call has failed for that reason
        has_more = isinstance(error, TooManyOps)
    if has_more:
        yield '{"op":"more"}'


def _level(plan: TxnPlan, response: TxnResponse | None) -> list[tuple[Op, Any]]:
    """Return the operations of one level, the last one first; each with its nested response or its deleted keys."""
    found: list[tuple[Op, Any]]
    if response is None:
        found = [(op, None) for op in [*[Op(COMPARE, each) for each in plan.compares], *plan.success, *plan.failure]]
    else:
        found = [
            (op, done.response_txn if op.kind == TXN else done.response_delete_range.deleted)
            for op, done in zip(plan.success if response.succeeded else plan.failure, response.responses, strict=True)
        ]
    found.reverse()
    return found


def _show(op: Op, deleted: int | None) -> str:
    key = text_field("key", op.request.key)
    if op.kind == PUT:
        return f'{{"op":"put"{key}{lease_field(op.request.lease)}}}'
    keys = key + text_field("range_end", op.request.range_end)
    if op.kind != DELETE_RANGE:
        return f'{{"op":"{"compare" if op.kind == COMPARE else "range"}"{keys}}}'
    return f'{{"op":"delete"{keys}}}' if deleted is None else f'{{"op":"delete"{keys},"deleted":{deleted}}}'
