"""What the audit log and `top` know of each v3 method: whether it writes, and which of its fields may be shown.

A field that is not named here is never shown.
"""

from __future__ import annotations

from operator import attrgetter
from typing import Any, Final

from google.protobuf.message import DecodeError

from etcdkit.api.traffic.audit import lease_field, text_field, without_user
from etcdkit.api.traffic.v3_txn import first_key, may_write
from etcdkit.pb import auth_pb2, v3election_pb2, v3lock_pb2
from etcdkit.pb import rpc_pb2 as rpc

READ: Final = 0
WRITE: Final = 1  # also logins, and snapshots, which have all data
EITHER: Final = 2  # the request decides

_RANGE: Final = "key range_end"
_LEADER: Final = "name=leader.name key=leader.key lease=leader.lease"
# By method: kind, request, its fields (`label=field` or `field`); and response, its fields.
_METHODS: Final[dict[str, tuple[Any, ...]]] = {
    "KV/Range": (READ, rpc.RangeRequest, _RANGE),
    "KV/RangeStream": (READ, rpc.RangeRequest, _RANGE),
    "KV/Put": (WRITE, rpc.PutRequest, "key lease"),
    "KV/DeleteRange": (WRITE, rpc.DeleteRangeRequest, _RANGE, rpc.DeleteRangeResponse, "deleted"),
    "KV/Txn": (EITHER, rpc.TxnRequest, "", rpc.TxnResponse, "succeeded"),
    "KV/Compact": (WRITE, rpc.CompactionRequest, "compact_revision=revision"),
    "Watch/Watch": (READ, rpc.WatchCreateRequest, _RANGE),
    "Lease/LeaseGrant": (WRITE, rpc.LeaseGrantRequest, "ttl=TTL", rpc.LeaseGrantResponse, "lease=ID"),
    "Lease/LeaseRevoke": (WRITE, rpc.LeaseRevokeRequest, "lease=ID"),
    "Lease/LeaseKeepAlive": (READ, rpc.LeaseKeepAliveRequest, "lease=ID"),
    "Lease/LeaseTimeToLive": (READ, rpc.LeaseTimeToLiveRequest, "lease=ID"),
    "Lease/LeaseLeases": (READ,),
    "Cluster/MemberAdd": (
        WRITE,
        rpc.MemberAddRequest,
        "peer_urls=peerURLs learner=isLearner",
        rpc.MemberAddResponse,
        "member=member.ID",
    ),
    "Cluster/MemberRemove": (WRITE, rpc.MemberRemoveRequest, "member=ID"),
    "Cluster/MemberUpdate": (WRITE, rpc.MemberUpdateRequest, "member=ID peer_urls=peerURLs"),
    "Cluster/MemberPromote": (WRITE, rpc.MemberPromoteRequest, "member=ID"),
    "Cluster/MemberList": (READ,),
    "Maintenance/Alarm": (EITHER, rpc.AlarmRequest, "alarm_action=action alarm member=memberID"),
    "Maintenance/Status": (READ,),
    "Maintenance/Hash": (READ,),
    "Maintenance/HashKV": (READ,),
    "Maintenance/MoveLeader": (WRITE, rpc.MoveLeaderRequest, "member=targetID"),
    "Maintenance/Downgrade": (WRITE, rpc.DowngradeRequest, "downgrade_action=action version"),
    "Auth/AuthStatus": (READ,),
    "Auth/Authenticate": (WRITE, rpc.AuthenticateRequest, "name"),
    "Auth/UserAdd": (WRITE, rpc.AuthUserAddRequest, "name"),
    "Auth/UserGet": (READ, rpc.AuthUserGetRequest, "name"),
    "Auth/UserList": (READ,),
    "Auth/UserDelete": (WRITE, rpc.AuthUserDeleteRequest, "name"),
    "Auth/UserChangePassword": (WRITE, rpc.AuthUserChangePasswordRequest, "name"),
    "Auth/UserGrantRole": (WRITE, rpc.AuthUserGrantRoleRequest, "name=user role"),
    "Auth/UserRevokeRole": (WRITE, rpc.AuthUserRevokeRoleRequest, "name role"),
    "Auth/RoleAdd": (WRITE, rpc.AuthRoleAddRequest, "role=name"),
    "Auth/RoleGet": (READ, rpc.AuthRoleGetRequest, "role"),
    "Auth/RoleList": (READ,),
    "Auth/RoleDelete": (WRITE, rpc.AuthRoleDeleteRequest, "role"),
    "Auth/RoleGrantPermission": (
        WRITE,
        rpc.AuthRoleGrantPermissionRequest,
        "role=name permission=perm.permType key=perm.key range_end=perm.range_end",
    ),
    "Auth/RoleRevokePermission": (WRITE, rpc.AuthRoleRevokePermissionRequest, "role key range_end"),
    "Lock/Lock": (WRITE, v3lock_pb2.LockRequest, "name lease", v3lock_pb2.LockResponse, "key"),
    "Lock/Unlock": (WRITE, v3lock_pb2.UnlockRequest, "key"),
    "Election/Campaign": (
        WRITE,
        v3election_pb2.CampaignRequest,
        "name lease",
        v3election_pb2.CampaignResponse,
        "key=leader.key",
    ),
    "Election/Proclaim": (WRITE, v3election_pb2.ProclaimRequest, _LEADER),
    "Election/Resign": (WRITE, v3election_pb2.ResignRequest, _LEADER),
    "Election/Leader": (READ, v3election_pb2.LeaderRequest, "name"),
    "Election/Observe": (READ, v3election_pb2.LeaderRequest, "name"),
    "Traffic/Top": (READ,),
}
_ENUMS: Final[dict[str, dict[int, str]]] = {
    label: {number: name for name, number in enum.items()}
    for label, enum in (
        ("alarm", rpc.AlarmType),
        ("alarm_action", rpc.AlarmRequest.AlarmAction),
        ("downgrade_action", rpc.DowngradeRequest.DowngradeAction),
        ("permission", auth_pb2.Permission.Type),
    )
}


class ShownFields:
    """The fields of one message type that may be shown."""

    def __init__(self, message_type: Any = None, names: str = "") -> None:
        self._parse = None if message_type is None else message_type.FromString
        self._fields: list[tuple[str, Any]] = [
            (name.partition("=")[0], attrgetter(name.rpartition("=")[2])) for name in names.split()
        ]

    def parse(self, pieces: bytes | list[bytes]) -> Any:
        """Return the message; None if it is invalid or has nothing to show."""
        if self._parse is None:
            return None
        try:
            return self._parse(pieces if isinstance(pieces, bytes) else b"".join(pieces))
        except DecodeError:
            return None

    def first_bytes(self, message: Any) -> bytes:
        value = self._fields[0][1](message)
        return value if isinstance(value, bytes) else b""

    def show(self, message: Any) -> str:
        text = ""
        if message is not None:
            for label, get in self._fields:
                text += _field(label, get(message))
        return text


def _field(label: str, value: Any) -> str:
    if isinstance(value, bytes):
        return text_field(label, value)
    if isinstance(value, bool):
        return f',"{label}":{"true" if value else "false"}'
    if not isinstance(value, int):
        return text_field(label, (value if isinstance(value, str) else ",".join(map(without_user, value))).encode())
    if label == "lease":
        return lease_field(value)
    if label == "member":
        return f',"member":"{value:x}"' if value else ""
    if label in _ENUMS:
        return f',"{label}":"{_ENUMS[label].get(value, value)}"'
    return f',"{label}":{value}'


class MethodFacts:
    """One method. One that is not in the table counts as a write without fields."""

    def __init__(self, path: bytes) -> None:
        self.name = path.decode().rpartition(".")[2]
        row = _METHODS.get(self.name, (WRITE,))
        self.kind: int = row[0]
        self.is_range = self.name == "KV/Range"
        # The service answers these even at a stop; others may run in a task, which a stop cancels.
        self.is_always_answered = self.name in ("KV/Range", "KV/Put", "KV/DeleteRange", "KV/Txn")
        self.is_txn = self.name == "KV/Txn"
        self.is_login = self.name == "Auth/Authenticate"
        self.request = ShownFields(*row[1:3])
        self.response = ShownFields(*row[3:5])
        self._is_queue = self.name.startswith(("Lock/", "Election/"))

    def is_write(self, request: Any) -> bool:
        if self.kind != EITHER or request is None:
            return self.kind == WRITE
        if not self.is_txn:
            return bool(request.action != rpc.AlarmRequest.GET)
        return may_write(request)

    def key_of(self, request: Any) -> bytes:
        """Return the key by which a request is counted: the first one of a transaction, the folder of a lock."""
        if request is None:
            return b""
        if self.is_txn:
            return first_key(request)
        if self._is_queue and self.name != "Lock/Unlock":
            return self.request.first_bytes(request) + b"/"
        return b"" if self.name.startswith("Auth/") else self.request.first_bytes(request)
