"""The interface of all printers. If a format does not support something, its printer says so and exits.

Output is bytes, because keys and values are printed unchanged.
"""

__lazy_modules__ = ["etcdkit.pb", "google.protobuf.message"]

from collections.abc import Sequence
from typing import BinaryIO, ClassVar, NoReturn

from google.protobuf.message import Message

from etcdkit.base.behavior import V3_5, Behavior
from etcdkit.base.go.text import to_bytes
from etcdkit.cli.common.exits import BAD_FEATURE, Exit
from etcdkit.pb import rpc_pb2 as rpc


class EndpointHealth:
    """The health check of one endpoint. `took` is in nanoseconds."""

    __slots__ = ("endpoint", "healthy", "took", "error")

    def __init__(self, endpoint: str, healthy: bool, took: int, error: str) -> None:
        self.endpoint = endpoint
        self.healthy = healthy
        self.took = took
        self.error = error


class EndpointStatus:
    """One endpoint's answer to a status request."""

    __slots__ = ("endpoint", "status")

    def __init__(self, endpoint: str, status: rpc.StatusResponse) -> None:
        self.endpoint = endpoint
        self.status = status


class EndpointHash:
    """One endpoint's answer to a hash request."""

    __slots__ = ("endpoint", "hash")

    def __init__(self, endpoint: str, hash_: rpc.HashKVResponse) -> None:
        self.endpoint = endpoint
        self.hash = hash_


class SnapshotStatus:
    """The content of a snapshot file in numbers."""

    __slots__ = ("hash", "revision", "total_keys", "total_bytes", "version")

    def __init__(self, *, hash_: int, revision: int, total_keys: int, total_bytes: int, version: str = "") -> None:
        self.hash = hash_
        self.revision = revision
        self.total_keys = total_keys
        self.total_bytes = total_bytes
        self.version = version  # the storage version; empty before 3.6


class Printer:
    """An output format. Subclasses override the methods that it supports, or `_message` for one form for all."""

    name: ClassVar[str]

    def __init__(self, out: BinaryIO, *, hex_wanted: bool, behavior: Behavior = V3_5) -> None:
        self._out = out
        self.behavior = behavior
        self._hex = hex_wanted
        self.value_only = False

    def line(self, text: str | bytes) -> None:
        self._out.write((to_bytes(text) if isinstance(text, str) else text) + b"\n")

    def flush(self) -> None:
        self._out.flush()

    def get(self, response: rpc.RangeResponse) -> None:
        self._message(response)

    def put(self, response: rpc.PutResponse) -> None:
        self._message(response)

    def delete(self, response: rpc.DeleteRangeResponse) -> None:
        self._message(response)

    def txn(self, response: rpc.TxnResponse) -> None:
        self._message(response)

    def watch(self, response: rpc.WatchResponse) -> None:
        self._message(response)

    def lease_grant(self, response: rpc.LeaseGrantResponse) -> None:
        self._message(response)

    def lease_revoke(self, lease_id: int, response: rpc.LeaseRevokeResponse) -> None:
        self._message(response)

    def lease_keep_alive(self, response: rpc.LeaseKeepAliveResponse) -> None:
        self._message(response)

    def lease_time_to_live(self, response: rpc.LeaseTimeToLiveResponse, *, with_keys: bool) -> None:
        self._message(response)

    def lease_list(self, response: rpc.LeaseLeasesResponse) -> None:
        self._message(response)

    def member_list(self, response: rpc.MemberListResponse) -> None:
        self._message(response)

    def member_add(self, name: str, peer_urls: str, response: rpc.MemberAddResponse) -> None:
        self._message(response)

    def member_remove(self, member_id: int, response: rpc.MemberRemoveResponse) -> None:
        self._message(response)

    def member_update(self, member_id: int, response: rpc.MemberUpdateResponse) -> None:
        self._message(response)

    def member_promote(self, member_id: int, response: rpc.MemberPromoteResponse) -> None:
        self._message(response)

    def alarms(self, response: rpc.AlarmResponse) -> None:
        self._message(response)

    def endpoint_health(self, found: Sequence[EndpointHealth]) -> None:
        self._refuse()

    def endpoint_status(self, found: Sequence[EndpointStatus]) -> None:
        self._refuse()

    def endpoint_hash_kv(self, found: Sequence[EndpointHash]) -> None:
        self._refuse()

    def downgrade(self, verb: str, response: rpc.DowngradeResponse) -> None:
        self._message(response)

    def move_leader(self, leader: int, target: int, response: rpc.MoveLeaderResponse) -> None:
        self._message(response)

    def snapshot_status(self, status: SnapshotStatus) -> None:
        self._refuse()

    def auth_change(self, text: str, response: Message) -> None:
        """Print what was changed in users, roles or permissions."""
        self._message(response)

    def auth_status(self, response: rpc.AuthStatusResponse) -> None:
        self._message(response)

    def user_get(self, name: str, response: rpc.AuthUserGetResponse) -> None:
        self._message(response)

    def user_list(self, response: rpc.AuthUserListResponse) -> None:
        self._message(response)

    def role_get(self, name: str, response: rpc.AuthRoleGetResponse) -> None:
        self._message(response)

    def role_list(self, response: rpc.AuthRoleListResponse) -> None:
        self._message(response)

    def _operation(self, op: rpc.ResponseOp, response: rpc.TxnResponse) -> None:
        """Print one result of the transaction `response`."""
        kind = op.WhichOneof("response")
        if kind == "response_range":
            self.get(op.response_range)
        elif kind == "response_put":
            self.put(op.response_put)
        elif kind == "response_delete_range":
            self.delete(op.response_delete_range)
        else:
            self.txn(type(response).FromString(op.response_txn))

    def _message(self, response: Message) -> None:
        """Print a response that has no form of its own in this format."""
        self._refuse()

    def _refuse(self) -> NoReturn:
        raise Exit(BAD_FEATURE, f"{self.name} not supported as output format")


def health_error_line(found: EndpointHealth) -> str:
    """Return the simple format's line for an unhealthy endpoint."""
    return f"{found.endpoint} is unhealthy: failed to commit proposal: {found.error}\n"
