"""Requests, answers and histories of simulated clients, as plain values.

Requests are small frozen records, so that the model and the checker need no protobuf. `to_proposal` makes the service's
message from a request, `read_answer` makes a tuple that can be compared from the service's answer. A history is a list
of `ClientOperation`s.
"""

from __future__ import annotations

from dataclasses import dataclass
from typing import Any, Final

from etcdkit.base.errors import EtcdError
from etcdkit.pb import rpc_pb2
from etcdkit.pb.auth_pb2 import Permission, UserAddOptions
from etcdkit.pb.kv_pb2 import KeyValue
from etcdkit.pb.raft_values import Entry
from etcdkit.state.apply.v2_requests import V2Answer
from etcdkit.state.mvcc.answer import Answer
from etcdkit.state.request import proposal as kinds
from etcdkit.state.request.proposal import decode_entry_data
from etcdkit.state.v2store import V2Error
from etcdkit.state.v2store.requests import RequestV2, read_request
from etcdkit.state.v2store.store import KEYS_NAMESPACE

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


@dataclass(frozen=True, slots=True)
class Put:
    key: bytes
    value: bytes
    lease: int = 0


@dataclass(frozen=True, slots=True)
class Delete:
    """Delete one key, or all keys in [key, end)."""

    key: bytes
    end: bytes = b""


@dataclass(frozen=True, slots=True)
class Range:
    """Read one key, or all keys in [key, end), at `revision` unless that is 0."""

    key: bytes
    end: bytes = b""
    revision: int = 0
    is_serializable: bool = False


@dataclass(frozen=True, slots=True)
class Compare:
    """True if the key's `target` equals `operand`."""

    key: bytes
    target: str
    operand: int | bytes


@dataclass(frozen=True, slots=True)
class Txn:
    compares: tuple[Compare, ...]
    success: tuple[Put | Delete | Range, ...]
    failure: tuple[Put | Delete | Range, ...]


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


@dataclass(frozen=True, slots=True)
class AuthChange:
    """A change of users, roles or permissions; see `sim.auth_model` for the kinds."""

    kind: int
    name: bytes = b""  # user or role
    role: bytes = b""
    key: bytes = b""


LeaseCall = Renew | LeaseQuery
Request = Put | Delete | Range | Txn | Compact | V2Call | LeaseGrant | LeaseRevoke | LeaseCall | AlarmCall | AuthChange
Login = tuple[bytes, int]  # user, and the auth revision at which it logged in; (b"", 0): no user
Response = tuple[Any, ...]  # see `read_answer`
Item = tuple[bytes, bytes, int, int, int]  # key, value, create revision, mod revision, version


class ClientOperation:
    """One request of one client. Times are event numbers: they order everything that happens in a run."""

    __slots__ = (
        "number",
        "client",
        "request",
        "user",
        "login",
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
        return isinstance(self.request, Range | LeaseCall)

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
        return kinds.PUT, rpc_pb2.PutRequest(key=request.key, value=request.value, lease=request.lease)
    if isinstance(request, Delete):
        return kinds.DELETE_RANGE, rpc_pb2.DeleteRangeRequest(key=request.key, range_end=request.end)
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
        return kinds.ALARM, rpc_pb2.AlarmRequest(action=action, memberID=1, alarm=rpc_pb2.NOSPACE)
    if isinstance(request, AuthChange):
        return request.kind, _auth_message(request)
    assert isinstance(request, Txn)
    message = rpc_pb2.TxnRequest()
    for compare in request.compares:
        _add_compare(message, compare)
    for op in request.success:
        _fill_op(message.success.add(), op)
    for op in request.failure:
        _fill_op(message.failure.add(), op)
    return kinds.TXN, message


def _auth_message(request: AuthChange) -> Any:
    if request.kind == kinds.AUTH_USER_ADD:
        return rpc_pb2.AuthUserAddRequest(name=request.name, options=UserAddOptions(no_password=True))
    if request.kind == kinds.AUTH_ROLE_ADD:
        return rpc_pb2.AuthRoleAddRequest(name=request.name)
    if request.kind == kinds.AUTH_USER_GRANT_ROLE:
        return rpc_pb2.AuthUserGrantRoleRequest(user=request.name, role=request.role)
    if request.kind == kinds.AUTH_ROLE_GRANT_PERMISSION:
        permission = Permission(permType=Permission.READWRITE, key=request.key)
        return rpc_pb2.AuthRoleGrantPermissionRequest(name=request.role, perm=permission)
    if request.kind == kinds.AUTH_ROLE_REVOKE_PERMISSION:
        return rpc_pb2.AuthRoleRevokePermissionRequest(role=request.role, key=request.key)
    if request.kind == kinds.AUTH_ENABLE:
        return rpc_pb2.AuthEnableRequest()
    return rpc_pb2.AuthDisableRequest()


def to_request_v2(request: V2Call) -> RequestV2:
    """Return the request as it stands in the raft log."""
    converted = RequestV2(request.method, f"{KEYS_NAMESPACE}/{request.key}", request.value)
    converted.prev_value, converted.expire_ns = request.previous, request.time_ns
    return converted


def _range_message(request: Range) -> rpc_pb2.RangeRequest:
    return rpc_pb2.RangeRequest(
        key=request.key, range_end=request.end, revision=request.revision, serializable=request.is_serializable
    )


def _add_compare(message: rpc_pb2.TxnRequest, compare: Compare) -> None:
    added = message.compare.add(key=compare.key, result=rpc_pb2.Compare.EQUAL)
    if compare.target == VALUE:
        added.target = rpc_pb2.Compare.VALUE
        added.value = bytes(compare.operand)
    elif compare.target == VERSION:
        added.target = rpc_pb2.Compare.VERSION
        added.version = int(compare.operand)
    else:
        added.target = rpc_pb2.Compare.MOD
        added.mod_revision = int(compare.operand)


def _fill_op(message: rpc_pb2.RequestOp, op: Put | Delete | Range) -> None:
    _, body = to_proposal(op)
    if isinstance(op, Put):
        message.request_put.CopyFrom(body)
    elif isinstance(op, Delete):
        message.request_delete_range.CopyFrom(body)
    else:
        message.request_range.CopyFrom(body)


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
    if proposal.kind == kinds.V2:
        request = read_request(proposal.request)
        if request.method == "SYNC":
            return OwnRequest(V2Call("SYNC", time_ns=request.time_ns), login, time)
    return None


def read_answer(request: Request, answer: Answer | EtcdError) -> Response:
    """Return the client's result, in a form that can be compared.

    Delete: ("deleted", n). Range: ("found", items). Txn: ("txn", succeeded, responses). LeaseGrant: ("granted", TTL).
    Renew: ("renewed", TTL). LeaseQuery: ("remaining", TTL). All others: ("ok",).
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
    if isinstance(request, Delete):
        return ("deleted", rpc_pb2.DeleteRangeResponse.FromString(answer.body).deleted)
    if isinstance(request, Range):
        return ("found", _items(rpc_pb2.RangeResponse.FromString(answer.body)))
    if not isinstance(request, Txn):
        return ("ok",)
    message = rpc_pb2.TxnResponse.FromString(answer.body)
    return ("txn", message.succeeded, tuple([_read_op(op) for op in message.responses]))


def _read_v2_answer(answer: V2Answer) -> Response:
    event = answer.outcome
    if isinstance(event, V2Error):
        return ("v2 error", event.code)
    assert event is not None
    before = event.prev_node
    return ("v2", event.action, event.node.value, None if before is None else before.value)


def _read_op(op: rpc_pb2.ResponseOp) -> Response:
    which = op.WhichOneof("response")
    if which == "response_put":
        return ("ok",)
    if which == "response_delete_range":
        return ("deleted", op.response_delete_range.deleted)
    return ("found", _items(op.response_range))


def _items(message: rpc_pb2.RangeResponse) -> tuple[Item, ...]:
    return tuple([_item(kv) for kv in message.kvs])


def _item(kv: KeyValue) -> Item:
    return (kv.key, kv.value, kv.create_revision, kv.mod_revision, kv.version)
