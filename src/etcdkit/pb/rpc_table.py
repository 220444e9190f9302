"""Every method of the v3 API, described once. Members, the JSON gateway, the proxy and the client read this table.

A member serves exactly these methods, so none can be without a permission. Their messages are in the .proto files.
"""

# Annotations are not postponed here: NamedTuple would compile each one, at every start of etcdctl.
from typing import TYPE_CHECKING, Final, NamedTuple

if TYPE_CHECKING:
    from google.protobuf.descriptor import MethodDescriptor

# The effect.
READ: Final = 0
WRITE: Final = 1  # also logins, and snapshots, which have all data
EITHER: Final = 2  # the request decides

# The permission that a call needs while authentication is on.
OPEN: Final = 0  # none
INNER: Final = 1  # that of the calls that it makes inside the member
BY_STATE: Final = 2  # checked later: for keys in state.auth.checks, for users and roles in their store
LOG_IN: Final = 3  # any user
ROOT: Final = 4
ROOT_UNTRANSLATED: Final = 5  # root; the Maintenance service of 3.5 does not translate these errors to gRPC codes
ROOT_TO_WRITE: Final = 6  # any user to read, root to write

# What a client does after a failure, with the same division as in etcd's client.
ONCE: Final = 0
REPEAT: Final = 1
HEDGE: Final = 2  # it changes nothing and each member answers alike, so several members may be asked at once

# The form.
UNARY: Final = 0
WAITING: Final = 1  # unary on the wire, but served as a stream: its handler must know when the client disconnects
SERVER_STREAM: Final = 2
BIDI_STREAM: Final = 3

# A header field of KV/Range with a limit above 1: the client would rather ask for fewer keys than get more bytes.
PAGE_BYTES_FIELD: Final = b"etcdkit-page-bytes-max"

_PACKAGES: Final = {"Lock": "v3lockpb", "Election": "v3electionpb", "Health": "grpc.health.v1", "Traffic": "etcdkit"}


# Not a dataclass: etcdctl must start fast, and that module is slow to import.
class RpcSpec(NamedTuple):
    """One method."""

    name: str
    effect: int
    permission: int
    retry: int
    gateway: str = ""  # its paths below /v3/
    # The fields that the audit log may show, as `field` or `label=field`; after `>`, those of the response.
    audited: str = ""
    form: int = UNARY
    is_for_learners: bool = False  # of ranges, only the serializable ones

    @property
    def service(self) -> str:
        return self.name.partition("/")[0]

    @property
    def path(self) -> bytes:
        return f"/{_PACKAGES.get(self.service, 'etcdserverpb')}.{self.name}".encode()

    @property
    def is_urgent(self) -> bool:
        """Whether it is served even if memory is exhausted. Go's client logs in before it opens a keep-alive stream."""
        return self.name in ("Auth/Authenticate", "Maintenance/Status") or self.service == "Health"

    @property
    def may_stall(self) -> bool:
        """Whether its client may pause even while others wait for memory. A member limits the number of such calls."""
        return self.name == "Maintenance/Snapshot"

    def get_descriptor(self) -> MethodDescriptor:
        """Return the method as its .proto file has it. Those of Health are in none."""
        # Imported here, because clients need only some of these.
        from etcdkit.pb import rpc_pb2, traffic_pb2, v3election_pb2, v3lock_pb2

        file = {"Lock": v3lock_pb2, "Election": v3election_pb2, "Traffic": traffic_pb2}.get(self.service, rpc_pb2)
        service = file.DESCRIPTOR.services_by_name[self.service]
        method: MethodDescriptor = service.methods_by_name[self.name.partition("/")[2]]
        return method


_RANGE: Final = "key range_end"
_WATCH: Final = "key=create_request.key range_end=create_request.range_end"
_NEW_MEMBER: Final = "peer_urls=peerURLs learner=isLearner > member=member.ID"
_ALARM: Final = "alarm_action=action alarm member=memberID"
_GRANT: Final = "role=name permission=perm.permType key=perm.key range_end=perm.range_end"
_LEADER: Final = "name=leader.name key=leader.key lease=leader.lease"

_SPECS: Final = (
    RpcSpec("KV/Range", READ, BY_STATE, HEDGE, "kv/range", _RANGE, is_for_learners=True),
    RpcSpec("KV/RangeStream", READ, BY_STATE, ONCE, "", _RANGE, SERVER_STREAM),
    RpcSpec("KV/Put", WRITE, BY_STATE, ONCE, "kv/put", "key lease"),
    RpcSpec("KV/DeleteRange", WRITE, BY_STATE, ONCE, "kv/deleterange", "key range_end > deleted"),
    RpcSpec("KV/Txn", EITHER, BY_STATE, ONCE, "kv/txn", "> succeeded"),
    RpcSpec("KV/Compact", WRITE, ROOT, ONCE, "kv/compaction", "compact_revision=revision"),
    RpcSpec("Watch/Watch", READ, BY_STATE, REPEAT, "watch", _WATCH, BIDI_STREAM),
    RpcSpec("Lease/LeaseGrant", WRITE, LOG_IN, REPEAT, "lease/grant", "ttl=TTL > lease=ID"),
    RpcSpec("Lease/LeaseRevoke", WRITE, LOG_IN, REPEAT, "lease/revoke kv/lease/revoke", "lease=ID"),
    RpcSpec("Lease/LeaseKeepAlive", READ, BY_STATE, REPEAT, "lease/keepalive", "lease=ID", BIDI_STREAM),
    RpcSpec("Lease/LeaseTimeToLive", READ, LOG_IN, HEDGE, "lease/timetolive kv/lease/timetolive", "lease=ID"),
    RpcSpec("Lease/LeaseLeases", READ, LOG_IN, HEDGE, "lease/leases kv/lease/leases"),
    RpcSpec("Cluster/MemberAdd", WRITE, ROOT, ONCE, "cluster/member/add", _NEW_MEMBER),
    RpcSpec("Cluster/MemberRemove", WRITE, ROOT, ONCE, "cluster/member/remove", "member=ID"),
    RpcSpec("Cluster/MemberUpdate", WRITE, ROOT, ONCE, "cluster/member/update", "member=ID peer_urls=peerURLs"),
    RpcSpec("Cluster/MemberPromote", WRITE, ROOT, ONCE, "cluster/member/promote", "member=ID"),
    RpcSpec("Cluster/MemberList", READ, LOG_IN, HEDGE, "cluster/member/list"),
    RpcSpec("Maintenance/Alarm", EITHER, ROOT_TO_WRITE, REPEAT, "maintenance/alarm", _ALARM),
    RpcSpec("Maintenance/Status", READ, LOG_IN, REPEAT, "maintenance/status", is_for_learners=True),
    RpcSpec("Maintenance/Defragment", WRITE, ROOT_UNTRANSLATED, ONCE, "maintenance/defragment"),
    RpcSpec("Maintenance/Hash", READ, ROOT_UNTRANSLATED, REPEAT, "maintenance/hash"),
    RpcSpec("Maintenance/HashKV", READ, ROOT_UNTRANSLATED, REPEAT, "maintenance/hashkv"),
    RpcSpec("Maintenance/Snapshot", WRITE, ROOT_UNTRANSLATED, ONCE, "maintenance/snapshot", "", SERVER_STREAM, True),
    RpcSpec("Maintenance/MoveLeader", WRITE, ROOT, REPEAT, "maintenance/transfer-leadership", "member=targetID"),
    RpcSpec("Maintenance/Downgrade", WRITE, ROOT, ONCE, "maintenance/downgrade", "downgrade_action=action version"),
    RpcSpec("Auth/AuthEnable", WRITE, BY_STATE, ONCE, "auth/enable"),
    RpcSpec("Auth/AuthDisable", WRITE, BY_STATE, ONCE, "auth/disable"),
    RpcSpec("Auth/AuthStatus", READ, BY_STATE, HEDGE, "auth/status"),
    RpcSpec("Auth/Authenticate", WRITE, OPEN, HEDGE, "auth/authenticate", "name"),
    RpcSpec("Auth/UserAdd", WRITE, BY_STATE, ONCE, "auth/user/add", "name"),
    RpcSpec("Auth/UserGet", READ, BY_STATE, HEDGE, "auth/user/get", "name"),
    RpcSpec("Auth/UserList", READ, BY_STATE, HEDGE, "auth/user/list"),
    RpcSpec("Auth/UserDelete", WRITE, BY_STATE, ONCE, "auth/user/delete", "name"),
    RpcSpec("Auth/UserChangePassword", WRITE, BY_STATE, ONCE, "auth/user/changepw", "name"),
    RpcSpec("Auth/UserGrantRole", WRITE, BY_STATE, ONCE, "auth/user/grant", "name=user role"),
    RpcSpec("Auth/UserRevokeRole", WRITE, BY_STATE, ONCE, "auth/user/revoke", "name role"),
    RpcSpec("Auth/RoleAdd", WRITE, BY_STATE, ONCE, "auth/role/add", "role=name"),
    RpcSpec("Auth/RoleGet", READ, BY_STATE, HEDGE, "auth/role/get", "role"),
    RpcSpec("Auth/RoleList", READ, BY_STATE, HEDGE, "auth/role/list"),
    RpcSpec("Auth/RoleDelete", WRITE, BY_STATE, ONCE, "auth/role/delete", "role"),
    RpcSpec("Auth/RoleGrantPermission", WRITE, BY_STATE, ONCE, "auth/role/grant", _GRANT),
    RpcSpec("Auth/RoleRevokePermission", WRITE, BY_STATE, ONCE, "auth/role/revoke", "role key range_end"),
    RpcSpec("Lock/Lock", WRITE, INNER, ONCE, "lock/lock", "name lease > key", WAITING),
    RpcSpec("Lock/Unlock", WRITE, INNER, ONCE, "lock/unlock", "key", WAITING),
    RpcSpec("Election/Campaign", WRITE, INNER, ONCE, "election/campaign", "name lease > key=leader.key", WAITING),
    RpcSpec("Election/Proclaim", WRITE, INNER, ONCE, "election/proclaim", _LEADER, WAITING),
    RpcSpec("Election/Leader", READ, INNER, REPEAT, "election/leader", "name", WAITING),
    RpcSpec("Election/Observe", READ, INNER, REPEAT, "election/observe", "name", SERVER_STREAM),
    RpcSpec("Election/Resign", WRITE, INNER, ONCE, "election/resign", _LEADER, WAITING),
    RpcSpec("Health/Check", READ, OPEN, REPEAT),
    RpcSpec("Health/List", READ, OPEN, REPEAT),
    RpcSpec("Health/Watch", READ, OPEN, REPEAT, form=SERVER_STREAM),
    RpcSpec("Traffic/Top", READ, LOG_IN, REPEAT, is_for_learners=True),
)
RPC_BY_NAME: Final = frozendict({spec.name: spec for spec in _SPECS})
RPC_BY_PATH: Final = frozendict({spec.path: spec for spec in _SPECS})
