"""The unary methods of the v3 API with their response types.

`pb.rpc_table` says which are repeated after a failure (see `core.attempts`), and which are hedged (see `hedging`).
"""

from typing import Final

from google.protobuf.message import Message

from etcdkit.pb import rpc_pb2 as rpc
from etcdkit.pb.rpc_table import HEDGE, ONCE, PAGE_BYTES_FIELD, READ, RPC_BY_NAME

# An argument was left out, where None has a meaning of its own. A call then has the client's timeout.
USE_DEFAULT = sentinel("USE_DEFAULT")
# Seconds. None is no limit, and zero or less has expired.
type RpcTimeout = float | None | USE_DEFAULT

# An export holds about five copies of a page.
PAGE_BYTES_MAX: Final = 12 * 1024 * 1024
# The writes that go through the log at any member. Changes of members check the quorum themselves.
_PROPOSALS: Final = {
    spec.path for spec in RPC_BY_NAME.values() if spec.effect != READ and spec.service in ("KV", "Lease", "Auth")
}


class Method[Answer: Message]:
    """One unary method."""

    __slots__ = ("path", "answer", "repeatable", "is_hedged", "needs_leader", "metadata")

    def __init__(self, path: bytes, answer: type[Answer], *, repeatable: bool, is_hedged: bool = False) -> None:
        assert repeatable or not is_hedged
        self.path = path
        self.answer = answer
        self.repeatable = repeatable
        self.is_hedged = is_hedged
        self.needs_leader = path in _PROPOSALS
        self.metadata: tuple[tuple[bytes, bytes], ...] = ()  # header fields of each call

    @property
    def is_write(self) -> bool:
        """Whether it goes through the log, or must not be repeated."""
        return self.needs_leader or not self.repeatable


def method_of[Answer: Message](name: str, answer: type[Answer]) -> Method[Answer]:
    spec = RPC_BY_NAME[name]
    return Method(spec.path, answer, repeatable=spec.retry != ONCE, is_hedged=spec.retry == HEDGE)


KV_RANGE: Final = method_of("KV/Range", rpc.RangeResponse)
# A range that is asked again with a lower limit if it is too large. Our member stops to build it at this size.
KV_PAGE: Final = method_of("KV/Range", rpc.RangeResponse)
KV_PAGE.metadata = ((PAGE_BYTES_FIELD, b"%d" % PAGE_BYTES_MAX),)
KV_PUT: Final = method_of("KV/Put", rpc.PutResponse)
KV_DELETE_RANGE: Final = method_of("KV/DeleteRange", rpc.DeleteRangeResponse)
KV_TXN: Final = method_of("KV/Txn", rpc.TxnResponse)
# A transaction that only reads; the caller must check that.
KV_TXN_READ: Final = Method(KV_TXN.path, rpc.TxnResponse, repeatable=True, is_hedged=True)
KV_TXN_READ.needs_leader = False
KV_COMPACT: Final = method_of("KV/Compact", rpc.CompactionResponse)

LEASE_GRANT: Final = method_of("Lease/LeaseGrant", rpc.LeaseGrantResponse)
LEASE_REVOKE: Final = method_of("Lease/LeaseRevoke", rpc.LeaseRevokeResponse)
LEASE_TIME_TO_LIVE: Final = method_of("Lease/LeaseTimeToLive", rpc.LeaseTimeToLiveResponse)
LEASE_LEASES: Final = method_of("Lease/LeaseLeases", rpc.LeaseLeasesResponse)

CLUSTER_MEMBER_LIST: Final = method_of("Cluster/MemberList", rpc.MemberListResponse)
CLUSTER_MEMBER_ADD: Final = method_of("Cluster/MemberAdd", rpc.MemberAddResponse)
CLUSTER_MEMBER_REMOVE: Final = method_of("Cluster/MemberRemove", rpc.MemberRemoveResponse)
CLUSTER_MEMBER_UPDATE: Final = method_of("Cluster/MemberUpdate", rpc.MemberUpdateResponse)
CLUSTER_MEMBER_PROMOTE: Final = method_of("Cluster/MemberPromote", rpc.MemberPromoteResponse)

MAINTENANCE_ALARM: Final = method_of("Maintenance/Alarm", rpc.AlarmResponse)
MAINTENANCE_STATUS: Final = method_of("Maintenance/Status", rpc.StatusResponse)
MAINTENANCE_DEFRAGMENT: Final = method_of("Maintenance/Defragment", rpc.DefragmentResponse)
MAINTENANCE_HASH_KV: Final = method_of("Maintenance/HashKV", rpc.HashKVResponse)
MAINTENANCE_MOVE_LEADER: Final = method_of("Maintenance/MoveLeader", rpc.MoveLeaderResponse)
MAINTENANCE_DOWNGRADE: Final = method_of("Maintenance/Downgrade", rpc.DowngradeResponse)

AUTH_AUTHENTICATE: Final = method_of("Auth/Authenticate", rpc.AuthenticateResponse)
AUTH_ENABLE: Final = method_of("Auth/AuthEnable", rpc.AuthEnableResponse)
AUTH_DISABLE: Final = method_of("Auth/AuthDisable", rpc.AuthDisableResponse)
AUTH_STATUS: Final = method_of("Auth/AuthStatus", rpc.AuthStatusResponse)
USER_ADD: Final = method_of("Auth/UserAdd", rpc.AuthUserAddResponse)
USER_GET: Final = method_of("Auth/UserGet", rpc.AuthUserGetResponse)
USER_LIST: Final = method_of("Auth/UserList", rpc.AuthUserListResponse)
USER_DELETE: Final = method_of("Auth/UserDelete", rpc.AuthUserDeleteResponse)
USER_CHANGE_PASSWORD: Final = method_of("Auth/UserChangePassword", rpc.AuthUserChangePasswordResponse)
USER_GRANT_ROLE: Final = method_of("Auth/UserGrantRole", rpc.AuthUserGrantRoleResponse)
USER_REVOKE_ROLE: Final = method_of("Auth/UserRevokeRole", rpc.AuthUserRevokeRoleResponse)
ROLE_ADD: Final = method_of("Auth/RoleAdd", rpc.AuthRoleAddResponse)
ROLE_GET: Final = method_of("Auth/RoleGet", rpc.AuthRoleGetResponse)
ROLE_LIST: Final = method_of("Auth/RoleList", rpc.AuthRoleListResponse)
ROLE_DELETE: Final = method_of("Auth/RoleDelete", rpc.AuthRoleDeleteResponse)
ROLE_GRANT_PERMISSION: Final = method_of("Auth/RoleGrantPermission", rpc.AuthRoleGrantPermissionResponse)
ROLE_REVOKE_PERMISSION: Final = method_of("Auth/RoleRevokePermission", rpc.AuthRoleRevokePermissionResponse)

# Streams.
RANGE_STREAM_PATH: Final = RPC_BY_NAME["KV/RangeStream"].path
WATCH_PATH: Final = RPC_BY_NAME["Watch/Watch"].path
LEASE_KEEP_ALIVE_PATH: Final = RPC_BY_NAME["Lease/LeaseKeepAlive"].path
SNAPSHOT_PATH: Final = RPC_BY_NAME["Maintenance/Snapshot"].path
