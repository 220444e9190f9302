"""Requests of every kind that reaches the log, also strange ones."""

from typing import Any

from etcdkit.pb import auth_pb2
from etcdkit.pb import rpc_pb2 as pb

STRANGE = b"\xff\xfe"
# What Go's grpc and protobuf take; upb gives up long before.
NESTED_MAX = 127


def nested_put(depth: int) -> bytes:
    """A transaction `depth` levels deep, the innermost of which puts a key."""
    put = pb.PutRequest(key=b"deep", value=b"%d" % depth)
    message = pb.TxnRequest(success=[pb.RequestOp(request_put=put)]).SerializeToString()
    for _ in range(depth - 1):
        message = pb.TxnRequest(success=[pb.RequestOp(request_txn=message)]).SerializeToString()
    return message


def permission(key: bytes, range_end: bytes = b"", kind: int = 0) -> auth_pb2.Permission:
    return auth_pb2.Permission(key=key, range_end=range_end, permType=kind)  # type: ignore[arg-type]


REQUESTS: list[tuple[str, Any]] = [
    ("Auth/UserAdd", pb.AuthUserAddRequest(name=STRANGE, password=b"p")),
    ("Auth/UserAdd", pb.AuthUserAddRequest(name=b"user", password=b"p")),
    ("Auth/UserAdd", pb.AuthUserAddRequest(name=b"user", password=b"p")),  # refused
    ("Auth/UserAdd", pb.AuthUserAddRequest(name=b"gone", password=b"p")),
    ("Auth/UserAdd", pb.AuthUserAddRequest(name=b"np", options=auth_pb2.UserAddOptions(no_password=True))),
    ("Auth/UserChangePassword", pb.AuthUserChangePasswordRequest(name=b"user", password=b"q")),
    ("Auth/UserDelete", pb.AuthUserDeleteRequest(name=b"gone")),
    ("Auth/RoleAdd", pb.AuthRoleAddRequest(name=b"role")),
    ("Auth/RoleAdd", pb.AuthRoleAddRequest(name=STRANGE)),
    ("Auth/RoleAdd", pb.AuthRoleAddRequest(name=b"gone")),
    ("Auth/RoleGrantPermission", pb.AuthRoleGrantPermissionRequest(name=b"role", perm=permission(b"m", b"n", 2))),
    ("Auth/RoleGrantPermission", pb.AuthRoleGrantPermissionRequest(name=b"role", perm=permission(b"a"))),
    ("Auth/RoleGrantPermission", pb.AuthRoleGrantPermissionRequest(name=b"role", perm=permission(b"m", b"x"))),
    ("Auth/RoleGrantPermission", pb.AuthRoleGrantPermissionRequest(name=b"role", perm=permission(b"a", kind=1))),
    ("Auth/RoleRevokePermission", pb.AuthRoleRevokePermissionRequest(role=b"role", key=b"m", range_end=b"x")),
    ("Auth/UserGrantRole", pb.AuthUserGrantRoleRequest(user=b"user", role=b"role")),
    ("Auth/UserGrantRole", pb.AuthUserGrantRoleRequest(user=b"user", role=STRANGE)),
    ("Auth/UserGrantRole", pb.AuthUserGrantRoleRequest(user=b"user", role=b"gone")),
    ("Auth/UserGrantRole", pb.AuthUserGrantRoleRequest(user=b"user", role=b"role")),  # changes nothing
    ("Auth/UserGrantRole", pb.AuthUserGrantRoleRequest(user=STRANGE, role=b"root")),
    ("Auth/UserRevokeRole", pb.AuthUserRevokeRoleRequest(name=b"user", role=b"role")),
    ("Auth/RoleDelete", pb.AuthRoleDeleteRequest(role=b"gone")),
    ("Auth/UserGet", pb.AuthUserGetRequest(name=b"user")),
    ("Auth/UserList", pb.AuthUserListRequest()),
    ("Auth/RoleGet", pb.AuthRoleGetRequest(role=b"role")),
    ("Auth/RoleList", pb.AuthRoleListRequest()),
    ("Auth/AuthStatus", pb.AuthStatusRequest()),
    ("Auth/AuthEnable", pb.AuthEnableRequest()),  # refused: there is no user root
    ("Auth/AuthDisable", pb.AuthDisableRequest()),
    ("Auth/Authenticate", pb.AuthenticateRequest(name=b"user", password=b"q")),
    ("Lease/LeaseGrant", pb.LeaseGrantRequest(ID=7, TTL=3600)),
    ("KV/Put", pb.PutRequest(key=STRANGE, value=STRANGE, lease=7)),
    ("Maintenance/Alarm", pb.AlarmRequest(action=pb.AlarmRequest.ACTIVATE, memberID=5, alarm=pb.NOSPACE)),
    ("Maintenance/Alarm", pb.AlarmRequest(action=pb.AlarmRequest.DEACTIVATE, memberID=5, alarm=pb.NOSPACE)),
]
