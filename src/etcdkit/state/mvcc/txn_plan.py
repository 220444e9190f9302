"""A parsed transaction: compares, and two lists of operations, which may contain nested transactions.

The generated code declares a nested transaction as bytes, because upb fails at about 50 levels, while Go accepts any
number. Here nested transactions are parsed level by level, in place: deeper levels are skipped, so the cost grows with
the bytes, not with bytes times depth. --max-txn-ops limits a level, but a valid request can have 400,000 levels: work
on all of them runs in slices.

Bytes that are not a transaction cause the error that a Go server returns for a request that it cannot unmarshal.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator
from typing import Any, Final

from google.protobuf.message import DecodeError
from google.protobuf.unknown_fields import UnknownFieldSet

from etcdkit.base.errors import INTERNAL, EtcdError, TooManyOps
from etcdkit.base.varint import decode_varint
from etcdkit.pb.rpc_pb2 import Compare, DeleteRangeRequest, PutRequest, RangeRequest, RequestOp, TxnRequest
from etcdkit.state.mvcc.answer import SLICE_KVS, Steps, run_steps

# Kinds of operations: field numbers of RequestOp. 0: the client set none.
NOTHING: Final = 0
RANGE: Final = 1
PUT: Final = 2
DELETE_RANGE: Final = 3
TXN: Final = 4

# For transactions that were accepted already, perhaps by a member with other limits.
NO_LIMIT: Final = 1 << 40
# Unknown or repeated fields that a client's nested level, or one of its operations, may have. No client sends any.
EXTRA_FIELDS_MAX: Final = 8

_KINDS: Final[dict[str, int]] = {
    "request_range": RANGE,
    "request_delete_range": DELETE_RANGE,
}
_MESSAGES: Final[dict[int, Any]] = {RANGE: RangeRequest, PUT: PutRequest, DELETE_RANGE: DeleteRangeRequest}


class Op:
    """One operation. `request` is the message of its kind; for a TXN a Span, and a TxnPlan once it is parsed."""

    __slots__ = ("kind", "request")

    def __init__(self, kind: int, request: Any) -> None:
        self.kind = kind
        self.request = request


class TxnPlan:
    """One level of a transaction."""

    __slots__ = ("compares", "success", "failure", "is_flat", "may_write")

    def __init__(self, compares: list[Compare], success: list[Op], failure: list[Op]) -> None:
        self.compares = compares
        self.success = success
        self.failure = failure
        self.is_flat = True  # No operation is a nested transaction: the usual case, which is checked faster.
        self.may_write = False  # Some operation is not a range. A nested transaction counts as a write.
        for branch in (success, failure):
            for op in branch:
                if op.kind != RANGE:
                    self.may_write = True
                    if op.kind == TXN:
                        self.is_flat = False

    @property
    def size(self) -> int:
        """The number of its compares and operations."""
        return len(self.compares) + len(self.success) + len(self.failure)


class Span:
    """The position of a nested transaction that is not parsed yet, in the bytes around it."""

    __slots__ = ("data", "start", "stop")

    def __init__(self, data: bytes, start: int, stop: int) -> None:
        self.data = data
        self.start = start
        self.stop = stop


def malformed() -> EtcdError:
    """Return the error for bytes that are not a request."""
    return EtcdError("grpc: error unmarshalling request: unexpected EOF", INTERNAL)


def read_request(request: TxnRequest, ops_max: int = NO_LIMIT) -> TxnPlan:
    """Parse a request; nested transactions stay spans. Raise TooManyOps before any operation becomes an object."""
    compares, success, failure = request.compare, request.success, request.failure
    if len(compares) > ops_max or len(success) > ops_max or len(failure) > ops_max:
        raise TooManyOps
    # Slices, because each iteration over a repeated field ends with an IndexError, which is slow.
    return TxnPlan(compares[:], _ops_of(success[:]), _ops_of(failure[:]))


def read_all(request: TxnRequest) -> TxnPlan:
    """Parse a request and all its nested transactions."""
    root = read_request(request)
    run_steps(walk_steps(root))
    return root


def walk_steps(root: TxnPlan, visit: Callable[[TxnPlan], None] | None = None) -> Steps[None]:
    """Parse the levels that are still spans, and give each level to `visit`."""
    pending = [Op(TXN, root)]
    work = 0
    while pending:
        if work >= SLICE_KVS:
            work = 0
            yield
        op = pending.pop()
        if isinstance(op.request, Span):
            op.request = read_nested(op.request)
        plan: TxnPlan = op.request
        if visit is not None:
            visit(plan)
        pending += [each for each in plan.success + plan.failure if each.kind == TXN]
        work += 1 + plan.size


def read_nested(span: Span, ops_max: int = NO_LIMIT) -> TxnPlan:
    """Parse one nested level. Raise EtcdError(INTERNAL) if its bytes are not a transaction, or TooManyOps."""
    is_new = ops_max != NO_LIMIT
    extra = EXTRA_FIELDS_MAX if is_new else NO_LIMIT
    data = span.data
    compares: list[Compare] = []
    branches: dict[int, list[Op]] = {2: [], 3: []}
    try:
        for number, start, stop in _fields(data, span.start, span.stop, 3 * ops_max + extra):
            if number == 1:
                compares.append(_parse(Compare, data[start:stop], is_new))
            elif number in branches:
                branches[number].append(_read_op(data, start, stop, 1 + extra, is_new))
    except (DecodeError, ValueError) as error:
        raise malformed() from error
    if max(len(compares), len(branches[2]), len(branches[3])) > ops_max:
        raise TooManyOps
    return TxnPlan(compares, branches[2], branches[3])


def _ops_of(messages: list[RequestOp]) -> list[Op]:
    ops = []
    for message in messages:
        name = message.WhichOneof("request")
        if name == "request_put":  # the most frequent kind
            ops.append(Op(PUT, message.request_put))
        elif name is None:
            ops.append(Op(NOTHING, None))
        elif name == "request_txn":
            nested = message.request_txn
            ops.append(Op(TXN, Span(nested, 0, len(nested))))
        else:
            ops.append(Op(_KINDS[name], getattr(message, name)))
    return ops


def _read_op(data: bytes, start: int, stop: int, fields_max: int, is_new: bool) -> Op:
    op = Op(NOTHING, None)
    for number, inner_start, inner_stop in _fields(data, start, stop, fields_max):
        if is_new and op.kind == TXN and number <= TXN:
            raise ValueError("a nested transaction is replaced, so it would enter the log unchecked")
        if number == TXN:
            op = Op(TXN, Span(data, inner_start, inner_stop))
        elif number in _MESSAGES:
            op = Op(number, _parse(_MESSAGES[number], data[inner_start:inner_stop], is_new))
    return op


def _parse(kind: Any, data: bytes, is_new: bool) -> Any:
    """Nested levels enter the log as the client sent them, and a Go member ends at a field of the wrong type."""
    message = kind.FromString(data)
    unknown: Any = UnknownFieldSet(message) if is_new else ()
    if len(unknown) > EXTRA_FIELDS_MAX:
        raise TooManyOps
    for field in unknown:
        if field.field_number in kind.DESCRIPTOR.fields_by_number:
            raise ValueError(f"field {field.field_number} has wire type {field.wire_type}")
    return message


def _fields(data: bytes, position: int, stop: int, fields_max: int) -> Iterator[tuple[int, int, int]]:
    """Yield (number, start, stop) of the length-delimited fields; skip others. Raise ValueError on bad bytes."""
    while position < stop:
        fields_max -= 1
        if fields_max < 0:
            raise TooManyOps
        tag, position = decode_varint(data, position)
        number, wire = tag >> 3, tag & 7
        if not number:
            raise ValueError("field number 0")
        if wire == 2:
            size, position = decode_varint(data, position)
            if size > stop - position:
                raise ValueError(f"a field of {size} bytes where {stop - position} are left")
            yield number, position, position + size
            position += size
            continue
        if number <= TXN:
            raise ValueError(f"field {number} has wire type {wire}")
        position = _skip(data, position, wire)
    if position > stop:
        raise ValueError("a field passes the end of its message")


def _skip(data: bytes, position: int, wire: int) -> int:
    if wire == 0:
        return decode_varint(data, position)[1]
    if wire == 1:
        return position + 8
    if wire == 5:
        return position + 4
    raise ValueError(f"unknown wire type {wire}")
