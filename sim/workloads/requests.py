"""Requests, answers and histories of simulated clients, as plain values.

Requests are small frozen records, so that the model and the checker need no protobuf. `to_proposal` makes the service's
message from a request, `read_answer` makes a tuple that can be compared from the service's answer. A history is a list
of `ClientOperation`s.
"""

from base64 import b64encode
from dataclasses import dataclass
from typing import Any, Final

from etcdkit.base.errors import EtcdError
from etcdkit.pb import rpc_pb2
from etcdkit.pb.auth_pb2 import Permission, UserAddOptions
from etcdkit.pb.kv_pb2 import KeyValue
from etcdkit.pb.raft_internal_pb2 import InternalAuthenticateRequest
from etcdkit.pb.raft_values import Entry
from etcdkit.state.apply.v2_requests import V2Answer
from etcdkit.state.mvcc.answer import Answer
from etcdkit.state.request import proposal as kinds
from etcdkit.state.request.proposal import decode_entry_data
from etcdkit.state.v2store import V2Error
from etcdkit.state.v2store.requests import RequestV2, read_request
from etcdkit.state.v2store.store import KEYS_NAMESPACE
from sim.workloads.values import expand, shorten

# As `key` and `end` of a range: all keys.
ALL_KEYS: Final = b"\0"

# Outcomes of an operation.
PENDING: Final = "pending"  # no answer yet; at the end of a history the same as unknown
OK: Final = "ok"
REFUSED: Final = "refused"  # certainly without effect
UNKNOWN: Final = "unknown"  # it may have taken effect, or may still do so

VERSION: Final = "version"
MOD_REVISION: Final = "mod"
VALUE: Final = "value"
CREATE_REVISION: Final = "create"
LEASE: Final = "lease"

# The target of a compare, and the field of its operand.
_COMPARE_TARGETS: Final = {
    VERSION: (rpc_pb2.Compare.VERSION, "version"),
    MOD_REVISION: (rpc_pb2.Compare.MOD, "mod_revision"),
    VALUE: (rpc_pb2.Compare.VALUE, "value"),
    CREATE_REVISION: (rpc_pb2.Compare.CREATE, "create_revision"),
    LEASE: (rpc_pb2.Compare.LEASE, "lease"),
}
COMPARE_RESULTS: Final = frozendict(
    {
        "=": rpc_pb2.Compare.EQUAL,
        "!=": rpc_pb2.Compare.NOT_EQUAL,
        "<": rpc_pb2.Compare.LESS,
        ">": rpc_pb2.Compare.GREATER,
    }
)
SORT_TARGETS: Final = frozendict(
    {
        VERSION: rpc_pb2.RangeRequest.VERSION,
        MOD_REVISION: rpc_pb2.RangeRequest.MOD,
        VALUE: rpc_pb2.RangeRequest.VALUE,
        CREATE_REVISION: rpc_pb2.RangeRequest.CREATE,
    }
)

READ: Final = Permission.READ
WRITE: Final = Permission.WRITE
READ_WRITE: Final = Permission.READWRITE


@dataclass(frozen=True, slots=True)
class Put:
    key: bytes
    value: bytes  # see sim.values
    lease: int = 0
    prev_kv: bool = False
    ignore_value: bool = False
    ignore_lease: bool = False


@dataclass(frozen=True, slots=True)
class Delete:
    """Delete one key, or all keys in [key, end)."""

    key: bytes
    end: bytes = b""
    prev_kv: bool = False


@dataclass(frozen=True, slots=True, kw_only=True)
class RangeOptions:
    limit: int = 0
    sort_target: str = ""  # the key
    names_order: bool = True  # otherwise an ascending sort has the order NONE
    is_descending: bool = False
    keys_only: bool = False
    count_only: bool = False
    mod_revisions: tuple[int, int] = (0, 0)  # lowest and highest; 0: any
    create_revisions: tuple[int, int] = (0, 0)


@dataclass(frozen=True, slots=True)
class Range:
    """Read one key, or all keys in [key, end), at `revision` unless that is 0."""

    key: bytes
    end: bytes = b""
    revision: int = 0
    is_serializable: bool = False
    options: RangeOptions | None = None


@dataclass(frozen=True, slots=True)
class Compare:
    """Compares `target` of one key, or of all keys in [key, end), with `operand`."""

    key: bytes
    target: str
    operand: int | bytes
    result: str = "="
    end: bytes = b""


@dataclass(frozen=True, slots=True)
class Txn:
    compares: tuple[Compare, ...]
    success: tuple[Op, ...]
    failure: tuple[Op, ...]
    unknown: bytes = b""  # encoded fields, added to it and to each of its compares and operations


Op = Put | Delete | Range | Txn


@dataclass(frozen=True, slots=True)
class Compact:
    revision: int


@dataclass(frozen=True, slots=True)
class V2Call:
    """PUT, DELETE or QGET of a key of the v2 API. With `previous` a PUT is a compare-and-swap.

    SYNC comes from the leader: it removes the keys that have expired at `time_ns`.
    """

    method: str
    key: str = ""
    value: str = ""
    previous: str = ""
    time_ns: int = 0  # of a PUT: time at which the key expires, 0 for never


@dataclass(frozen=True, slots=True)
class LeaseGrant:
    lease: int
    ttl: int  # seconds


@dataclass(frozen=True, slots=True)
class LeaseRevoke:
    """Ends a lease and deletes its keys. Clients ask for it, and the leader if a lease has expired."""

    lease: int


@dataclass(frozen=True, slots=True)
class Renew:
    """Keeps a lease alive. Only the leader answers it; other members forward it. It never enters the log."""

    lease: int
    is_periodic: bool = False  # it may wait a moment for others


@dataclass(frozen=True, slots=True)
class LeaseQuery:
    """Asks for the remaining TTL and the keys of a lease. It goes the way of `Renew`."""

    lease: int


@dataclass(frozen=True, slots=True)
class AlarmCall:
    """Raise or disarm the alarm NOSPACE: as long as it is raised, nothing may grow."""

    is_raised: bool
    member: int = 1  # each has an alarm of its own


@dataclass(frozen=True, slots=True)
class AuthChange:
    """A change of users, roles or permissions; see `sim.checks.auth_model` for the kinds."""

    kind: int
    name: bytes = b""  # user or role
    role: bytes = b""
    key: bytes = b""
    end: bytes = b""
    access: Permission.Type.ValueType = READ_WRITE
    password: bytes = b""  # it stands for its hash


LeaseCall = Renew | LeaseQuery
type Request = (
    Put | Delete | Range | Txn | Compact | V2Call | LeaseGrant | LeaseRevoke | LeaseCall | AlarmCall | AuthChange
)
type Login = tuple[bytes, int]  # user, and the auth revision at which it logged in; (b"", 0): no user
type Response = tuple[Any, ...]  # see `read_answer`
type Item = tuple[bytes, bytes, int, int, int]  # key, value, create revision, mod revision, version


def reads_keys(request: Request) -> bool:
    """Return whether it takes the read path: a range, or a transaction of ranges."""
    if isinstance(request, Txn):
        return all(isinstance(op, Range) for op in request.success + request.failure)
    return isinstance(request, Range)


def is_serializable(request: Request) -> bool:
    """As in etcd, a transaction without operations is."""
    reads = request.success + request.failure if isinstance(request, Txn) else (request,)
    return all(isinstance(read, Range) and read.is_serializable for read in reads)


class ClientOperation:
    """One request of one client. Times are event numbers: they order everything that happens in a run."""

    __slots__ = (
        "number",
        "client",
        "request",
        "user",
        "login",
        "auth_revision",
        "member",
        "invoked",
        "asked_at",
        "returned",
        "answered_at",
        "outcome",
        "revision",
        "response",
    )

    def __init__(
        self, number: int, client: int, request: Request, invoked: int, member: int = 0, *, asked_at: float = 0.0
    ) -> None:
        self.number = number
        self.client = client
        self.request = request
        self.member = member  # the member that got the request
        self.user = b"root"
        self.login: Login = (b"", 0)  # as the member saw it
        self.auth_revision = 0  # of the member when it answered a read; 0 if authentication was off
        self.invoked = invoked
        self.asked_at = asked_at  # in virtual seconds
        self.returned: int | None = None  # Invariant: above `invoked`.
        self.answered_at = 0.0  # in virtual seconds
        self.outcome = PENDING
        self.revision = 0  # of the answer's header
        self.response: Response = ()

    def __repr__(self) -> str:
        return (
            f"#{self.number} client {self.client} {self.request} [{self.invoked}, {self.returned}] "
            f"{self.outcome} {self.response} at {self.revision}"
        )

    @property
    def is_read(self) -> bool:
        """Reads never enter the log."""
        return isinstance(self.request, LeaseCall) or reads_keys(self.request)

    def finish(self, now: int, outcome: str, revision: int = 0, response: Response = ()) -> ClientOperation:
        self.returned = now
        self.outcome = outcome
        self.revision = revision
        self.response = response
        return self


# -- to the server


def to_proposal(request: Request) -> tuple[int, Any]:
    """Return kind and message of a request to the v3 API."""
    if isinstance(request, Put):
        return kinds.PUT, rpc_pb2.PutRequest(
            key=request.key,
            value=expand(request.value),
            lease=request.lease,
            prev_kv=request.prev_kv,
            ignore_value=request.ignore_value,
            ignore_lease=request.ignore_lease,
        )
    if isinstance(request, Delete):
        return kinds.DELETE_RANGE, rpc_pb2.DeleteRangeRequest(
            key=request.key, range_end=request.end, prev_kv=request.prev_kv
        )
    if isinstance(request, Range):
        return kinds.RANGE, _range_message(request)
    if isinstance(request, Compact):
        return kinds.COMPACTION, rpc_pb2.CompactionRequest(revision=request.revision)
    if isinstance(request, LeaseGrant):
        return kinds.LEASE_GRANT, rpc_pb2.LeaseGrantRequest(ID=request.lease, TTL=request.ttl)
    if isinstance(request, LeaseRevoke):
        return kinds.LEASE_REVOKE, rpc_pb2.LeaseRevokeRequest(ID=request.lease)
    if isinstance(request, AlarmCall):
        action = rpc_pb2.AlarmRequest.ACTIVATE if request.is_raised else rpc_pb2.AlarmRequest.DEACTIVATE
        return kinds.ALARM, rpc_pb2.AlarmRequest(action=action, memberID=request.member, alarm=rpc_pb2.NOSPACE)
    if isinstance(request, AuthChange):
        return request.kind, _auth_message(request)
    assert isinstance(request, Txn)
    message = rpc_pb2.TxnRequest()
    for compare in request.compares:
        _add_compare(message, compare)
    for op in request.success:
        _fill_op(message.success.add(), op, request.unknown)
    for op in request.failure:
        _fill_op(message.failure.add(), op, request.unknown)
    if request.unknown:
        for part in (message, *message.compare, *message.success, *message.failure):
            part.MergeFromString(request.unknown)
    return kinds.TXN, message


def _auth_message(request: AuthChange) -> Any:
    if request.kind == kinds.AUTH_USER_ADD:
        options = UserAddOptions(no_password=not request.password)
        return rpc_pb2.AuthUserAddRequest(
            name=request.name, hashedPassword=b64encode(request.password), options=options
        )
    if request.kind == kinds.AUTH_USER_CHANGE_PASSWORD:
        return rpc_pb2.AuthUserChangePasswordRequest(name=request.name, hashedPassword=b64encode(request.password))
    if request.kind == kinds.AUTHENTICATE:
        return InternalAuthenticateRequest(name=request.name, simple_token=request.name)
    if request.kind == kinds.AUTH_ROLE_ADD:
        return rpc_pb2.AuthRoleAddRequest(name=request.name)
    if request.kind == kinds.AUTH_USER_GRANT_ROLE:
        return rpc_pb2.AuthUserGrantRoleRequest(user=request.name, role=request.role)
    if request.kind == kinds.AUTH_USER_DELETE:
        return rpc_pb2.AuthUserDeleteRequest(name=request.name)
    if request.kind == kinds.AUTH_ROLE_DELETE:
        return rpc_pb2.AuthRoleDeleteRequest(role=request.name)
    if request.kind == kinds.AUTH_USER_REVOKE_ROLE:
        return rpc_pb2.AuthUserRevokeRoleRequest(name=request.name, role=request.role)
    if request.kind == kinds.AUTH_ROLE_GRANT_PERMISSION:
        permission = Permission(permType=request.access, key=request.key, range_end=request.end)
        return rpc_pb2.AuthRoleGrantPermissionRequest(
            name=request.role, perm=permission if request.key or request.end else None
        )
    if request.kind == kinds.AUTH_ROLE_REVOKE_PERMISSION:
        return rpc_pb2.AuthRoleRevokePermissionRequest(role=request.role, key=request.key, range_end=request.end)
    if request.kind == kinds.AUTH_ENABLE:
        return rpc_pb2.AuthEnableRequest()
    return rpc_pb2.AuthDisableRequest()


def to_request_v2(request: V2Call) -> RequestV2:
    """Return the request as it stands in the raft log."""
    converted = RequestV2(request.method, f"{KEYS_NAMESPACE}/{request.key}", request.value)
    converted.prev_value, converted.expire_ns = request.previous, request.time_ns
    return converted


def _range_message(request: Range) -> rpc_pb2.RangeRequest:
    message = rpc_pb2.RangeRequest(
        key=request.key, range_end=request.end, revision=request.revision, serializable=request.is_serializable
    )
    if (options := request.options) is not None:
        message.limit, message.keys_only, message.count_only = options.limit, options.keys_only, options.count_only
        message.min_mod_revision, message.max_mod_revision = options.mod_revisions
        message.min_create_revision, message.max_create_revision = options.create_revisions
        if options.sort_target:
            message.sort_target = SORT_TARGETS[options.sort_target]
        if options.names_order:
            message.sort_order = rpc_pb2.RangeRequest.ASCEND
        if options.is_descending:
            message.sort_order = rpc_pb2.RangeRequest.DESCEND
    return message


def _add_compare(message: rpc_pb2.TxnRequest, compare: Compare) -> None:
    added = message.compare.add(key=compare.key, range_end=compare.end, result=COMPARE_RESULTS[compare.result])
    added.target, field = _COMPARE_TARGETS[compare.target]
    setattr(added, field, expand(compare.operand) if isinstance(compare.operand, bytes) else compare.operand)


def _fill_op(message: rpc_pb2.RequestOp, op: Op, unknown: bytes) -> None:
    _, body = to_proposal(op)
    if not isinstance(op, Txn):
        body.MergeFromString(unknown)
    if isinstance(op, Put):
        message.request_put.CopyFrom(body)
    elif isinstance(op, Delete):
        message.request_delete_range.CopyFrom(body)
    elif isinstance(op, Range):
        message.request_range.CopyFrom(body)
    else:
        message.request_txn = body.SerializeToString()


# -- from the server


@dataclass(frozen=True, slots=True)
class OwnRequest:
    """A request that a member made itself, and when the first member applied it."""

    request: Request
    login: Login
    time: float


def read_own_request(entry: Entry, time: float) -> OwnRequest | None:
    """Return the request of an entry that a member proposed itself. None if it changes nothing that clients see."""
    proposal = decode_entry_data(entry.data)
    login = (proposal.auth_info.username, proposal.auth_info.revision)
    if proposal.kind == kinds.COMPACTION:
        return OwnRequest(Compact(proposal.request.revision), login, time)
    if proposal.kind == kinds.LEASE_REVOKE:
        return OwnRequest(LeaseRevoke(proposal.request.ID), login, time)
    if proposal.kind == kinds.ALARM and proposal.request.alarm == rpc_pb2.NOSPACE:
        is_raised = proposal.request.action == rpc_pb2.AlarmRequest.ACTIVATE
        return OwnRequest(AlarmCall(is_raised, proposal.request.memberID), login, time)
    if proposal.kind == kinds.V2:
        request = read_request(proposal.request)
        if request.method == "SYNC":
            return OwnRequest(V2Call("SYNC", time_ns=request.time_ns), login, time)
    return None


def read_answer(request: Request, answer: Answer | EtcdError) -> Response:
    """Return the client's result, in a form that can be compared.

    Delete: ("deleted", n). Range: ("found", items). Txn: ("txn", succeeded, responses). LeaseGrant: ("granted", TTL).
    Renew: ("renewed", TTL). LeaseQuery: ("remaining", TTL). All others: ("ok",).
    Previous items follow, if there are any; and a range's count and `more`, if its items do not tell them.
    An error of the state machine: ("error", its name).
    V2Call: ("v2", action, value, value before), or ("v2 error", number).
    """
    if isinstance(answer, EtcdError):
        return ("error", type(answer).__name__)
    if isinstance(answer, V2Answer):
        return _read_v2_answer(answer)
    if isinstance(request, LeaseGrant):
        return ("granted", rpc_pb2.LeaseGrantResponse.FromString(answer.body).TTL)
    if isinstance(request, Renew):
        return ("renewed", int(answer.body))
    if isinstance(request, LeaseQuery):
        return ("remaining", int(answer.body))
    if isinstance(request, Put):
        return _read_put(rpc_pb2.PutResponse.FromString(answer.body))
    if isinstance(request, Delete):
        return _read_delete(rpc_pb2.DeleteRangeResponse.FromString(answer.body))
    if isinstance(request, Range):
        return _read_range(rpc_pb2.RangeResponse.FromString(answer.body))
    return _read_txn(answer.body) if isinstance(request, Txn) else ("ok",)


def _read_v2_answer(answer: V2Answer) -> Response:
    event = answer.outcome
    if isinstance(event, V2Error):
        return ("v2 error", event.code)
    assert event is not None
    before = event.prev_node
    return ("v2", event.action, event.node.value, None if before is None else before.value)


def _read_txn(body: bytes) -> Response:
    message = rpc_pb2.TxnResponse.FromString(body)
    return ("txn", message.succeeded, tuple([_read_op(op) for op in message.responses]))


def _read_op(op: rpc_pb2.ResponseOp) -> Response:
    which = op.WhichOneof("response")
    if which == "response_put":
        return _read_put(op.response_put)
    if which == "response_delete_range":
        return _read_delete(op.response_delete_range)
    return _read_range(op.response_range) if which == "response_range" else _read_txn(op.response_txn)


def _read_put(message: rpc_pb2.PutResponse) -> Response:
    return ("ok", read_item(message.prev_kv)) if message.HasField("prev_kv") else ("ok",)


def _read_delete(message: rpc_pb2.DeleteRangeResponse) -> Response:
    return ("deleted", message.deleted, *map(read_item, message.prev_kvs))


def _read_range(message: rpc_pb2.RangeResponse) -> Response:
    return describe_range(tuple(map(read_item, message.kvs)), message.count, has_more=message.more)


def describe_range(items: tuple[Item, ...], count: int, *, has_more: bool) -> Response:
    return ("found", items, count, has_more) if has_more or count != len(items) else ("found", items)


def read_item(kv: KeyValue) -> Item:
    return (kv.key, shorten(kv.value), kv.create_revision, kv.mod_revision, kv.version)
