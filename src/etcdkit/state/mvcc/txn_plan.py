"""A parsed transaction: compares, and two lists of operations, which may contain nested transactions.

The generated code declares a nested transaction as bytes, because upb fails at about 50 levels, while Go accepts any
number. Here nested transactions are parsed level by level, in place: deeper levels are skipped, so the cost grows with
the bytes, not with bytes times depth. --max-txn-ops limits a level, but a valid request can have 400,000 levels: work
on all of them runs in slices.

Bytes that are not a transaction cause the error that a Go server returns for a request that it cannot unmarshal.
"""

from collections.abc import Callable, Iterator
from typing import Any, Final

from google.protobuf.message import DecodeError
from google.protobuf.unknown_fields import UnknownFieldSet

from etcdkit.base.errors import INTERNAL, EtcdError, TooManyOps
from etcdkit.base.varint import decode_varint, encode_varint
from etcdkit.pb.logged import parse_logged, skip_value
from etcdkit.pb.rpc_pb2 import Compare, DeleteRangeRequest, PutRequest, RangeRequest, RequestOp, TxnRequest
from etcdkit.state.mvcc.answer import SLICE_KVS, Steps, run_steps

# Kinds of operations: field numbers of RequestOp. 0: the client set none.
NOTHING: Final = 0
RANGE: Final = 1
PUT: Final = 2
DELETE_RANGE: Final = 3
TXN: Final = 4
# Field numbers of TxnRequest.
_COMPARE: Final = 1
_SUCCESS: Final = 2
_FAILURE: Final = 3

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


def encode_steps(root: TxnPlan) -> Steps[bytes]:
    """Encode a checked transaction for the log, so that all members read the operations of `root` from it.

    It works from the last byte to the first: then the size of a level is known at its start, and no level is copied.
    """
    pieces: list[bytes] = []
    size = work = 0
    pending = _list_fields(root)
    while pending:
        if work >= SLICE_KVS:
            work = 0
            yield
        work += 1
        number, item = pending.pop()
        if isinstance(item, int):  # the start of a nested level; so many bytes follow its end
            piece = _op_prefix(number, TXN, size - item)
        elif number == _COMPARE:
            body = _encode_known(item)
            piece = _prefix(number, len(body)) + body
        elif item.kind == TXN:
            pending.append((number, size))
            pending += _list_fields(item.request)
            continue
        else:
            body = _encode_known(item.request)
            piece = _op_prefix(number, item.kind, len(body)) + body
        pieces.append(piece)
        size += len(piece)
    pieces.reverse()
    return b"".join(pieces)


def _list_fields(plan: TxnPlan) -> list[tuple[int, Any]]:
    fields: list[tuple[int, Any]] = [(_COMPARE, compare) for compare in plan.compares]
    fields += [(_SUCCESS, op) for op in plan.success]
    fields += [(_FAILURE, op) for op in plan.failure]
    return fields


def _encode_known(message: Any) -> bytes:
    message.DiscardUnknownFields()
    body: bytes = message.SerializeToString()
    return body


def _op_prefix(branch: int, kind: int, size: int) -> bytes:
    """Return the bytes before a request of `size` bytes: its RequestOp, in the field `branch`."""
    inner = _prefix(kind, size)
    return _prefix(branch, len(inner) + size) + inner


def _prefix(number: int, size: int) -> bytes:
    return encode_varint(number << 3 | 2) + encode_varint(size)


def read_nested(span: Span, ops_max: int = NO_LIMIT) -> TxnPlan:
    """Parse one nested level. Raise EtcdError(INTERNAL) if its bytes are not a transaction, or TooManyOps."""
    is_new = ops_max != NO_LIMIT
    extra = EXTRA_FIELDS_MAX if is_new else NO_LIMIT
    data = span.data
    compares: list[Compare] = []
    success: list[Op] = []
    failure: list[Op] = []
    try:
        for number, start, stop in _fields(data, span.start, span.stop, 3 * ops_max + extra, _FAILURE if is_new else 0):
            if number == _COMPARE:
                compares.append(_parse(Compare, data[start:stop], is_new))
            elif number in (_SUCCESS, _FAILURE):
                (success if number == _SUCCESS else failure).append(_read_op(data, start, stop, 1 + extra, is_new))
    except (DecodeError, ValueError) as error:
        raise malformed() from error
    if len(compares) > ops_max or len(success) > ops_max or len(failure) > ops_max:
        raise TooManyOps
    return TxnPlan(compares, success, failure)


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
    for number, inner_start, inner_stop in _fields(data, start, stop, fields_max, TXN if is_new else 0):
        if number == TXN:
            op = Op(TXN, Span(data, inner_start, inner_stop))
        elif number in _MESSAGES:
            op = Op(number, _parse(_MESSAGES[number], data[inner_start:inner_stop], is_new))
    return op


def _parse(kind: Any, data: bytes, is_new: bool) -> Any:
    """In a client's request, refuse a field of the wrong type, as etcd 3.5 and 3.6 do."""
    if not is_new:
        return parse_logged(kind, data)
    message = kind.FromString(data)
    unknown: Any = UnknownFieldSet(message)
    count = len(unknown)
    if count > EXTRA_FIELDS_MAX:
        raise TooManyOps
    for at in range(count):  # an iteration would end with an IndexError, which is slow
        field = unknown[at]
        if field.field_number in kind.DESCRIPTOR.fields_by_number:
            raise ValueError(f"field {field.field_number} has wire type {field.wire_type}")
    return message


def _fields(data: bytes, position: int, stop: int, fields_max: int, checked_max: int) -> Iterator[tuple[int, int, int]]:
    """Yield (number, start, stop) of the length-delimited fields. Raise ValueError on bad bytes.

    Others are unknown fields, which upstream keeps in its entries. They are skipped if their number is above
    `checked_max`, and refused otherwise.
    """
    open_groups = 0
    while position < stop:
        fields_max -= 1
        if fields_max < 0:
            raise TooManyOps
        tag, position = decode_varint(data, position, may_overflow=True)
        number, wire = tag >> 3, tag & 7
        if not number and not open_groups:
            raise ValueError("field number 0")
        if wire == 2:
            size, position = decode_varint(data, position, may_overflow=True)
            if size > stop - position:
                raise ValueError(f"a field of {size} bytes where {stop - position} are left")
            if not open_groups:
                yield number, position, position + size
            position += size
        elif number <= checked_max and not open_groups:
            raise ValueError(f"field {number} has wire type {wire}")
        elif wire == 3:
            open_groups += 1
        elif wire == 4 and open_groups:
            open_groups -= 1
        else:
            position = skip_value(data, position, wire)
    if position > stop or open_groups:
        raise ValueError("a field passes the end of its message")
