"""The fields format: each field on its own line, as `"Name" : value`; strings are quoted as Go's %q."""

__lazy_modules__ = ["etcdkit.pb"]

from collections.abc import Sequence
from typing import Any, Final

from etcdkit.base.go.duration import format_nanoseconds
from etcdkit.base.go.text import quote, quote_text
from etcdkit.cli.common.printer.base import EndpointHash, EndpointHealth, EndpointStatus, Printer, SnapshotStatus
from etcdkit.pb import kv_pb2 as kv
from etcdkit.pb import rpc_pb2 as rpc

PERMISSION_NAMES: Final = ("READ", "WRITE", "READWRITE")
LEASE_FORMAT: Final = "016x"


class FieldsPrinter(Printer):
    """Prints the fields format."""

    name = "fields"

    def get(self, response: rpc.RangeResponse) -> None:
        self._header(response.header)
        for pair in response.kvs:
            self._pair("", pair)
        self._field("More", response.more)
        self._field("Count", response.count)

    def put(self, response: rpc.PutResponse) -> None:
        self._header(response.header)
        if response.HasField("prev_kv"):
            self._pair("Prev", response.prev_kv)

    def delete(self, response: rpc.DeleteRangeResponse) -> None:
        self._header(response.header)
        self._field("Deleted", response.deleted)
        for pair in response.prev_kvs:
            self._pair("Prev", pair)

    def txn(self, response: rpc.TxnResponse) -> None:
        self._header(response.header)
        self._field("Succeeded", response.succeeded)
        for op in response.responses:
            self._operation(op, response)

    def watch(self, response: rpc.WatchResponse) -> None:
        self._header(response.header)
        for event in response.events:
            self.line(f'"Type" : {"DELETE" if event.type else "PUT"}')
            if event.HasField("prev_kv"):
                self._pair("Prev", event.prev_kv)
            self._pair("", event.kv)

    def lease_grant(self, response: rpc.LeaseGrantResponse) -> None:
        self._header(response.header)
        self._id("ID", response.ID, LEASE_FORMAT)
        self._field("TTL", response.TTL)

    def lease_revoke(self, lease_id: int, response: rpc.LeaseRevokeResponse) -> None:
        self._header(response.header)

    def lease_keep_alive(self, response: rpc.LeaseKeepAliveResponse) -> None:
        self._header(response.header)
        self._id("ID", response.ID, LEASE_FORMAT)
        self._field("TTL", response.TTL)

    def lease_time_to_live(self, response: rpc.LeaseTimeToLiveResponse, *, with_keys: bool) -> None:
        self._header(response.header)
        self._id("ID", response.ID, LEASE_FORMAT)
        self._field("TTL", response.TTL)
        self._field("GrantedTTL", response.grantedTTL)
        for key in response.keys:
            self.line(f'"Key" : {self._quote(key)}')

    def lease_list(self, response: rpc.LeaseLeasesResponse) -> None:
        self._header(response.header)
        for lease in response.leases:
            self._id("ID", lease.ID, LEASE_FORMAT)

    def member_list(self, response: rpc.MemberListResponse) -> None:
        self._header(response.header)
        for member in response.members:
            self._id("ID", member.ID)
            self.line(f'"Name" : {quote_text(member.name)}')
            for url in member.peerURLs:
                self.line(f'"PeerURL" : {quote_text(url)}')
            for url in member.clientURLs:
                self.line(f'"ClientURL" : {quote_text(url)}')
            self._field("IsLearner", member.isLearner)
            self.line("")

    def alarms(self, response: rpc.AlarmResponse) -> None:
        self._header(response.header)
        names = {0: "NONE", 1: "NOSPACE", 2: "CORRUPT"}
        for alarm in response.alarms:
            self._id("MemberID", alarm.memberID)
            self.line(f'"AlarmType" : {names.get(alarm.alarm, alarm.alarm)}')
            self.line("")

    def endpoint_health(self, found: Sequence[EndpointHealth]) -> None:
        for health in found:
            self.line(f'"Endpoint" : {quote_text(health.endpoint)}')
            self._field("Health", health.healthy)
            self.line(f'"Took" : {format_nanoseconds(health.took)}')
            self.line(f'"Error" : {health.error}')
            self.line("")

    def endpoint_status(self, found: Sequence[EndpointStatus]) -> None:
        has_details = self.behavior.prints_storage_details
        for item in found:
            status = item.status
            self._header(status.header)
            self.line(f'"Version" : {quote_text(status.version)}')
            if has_details:
                self.line(f'"StorageVersion" : {quote_text(status.storageVersion)}')
            self._field("DBSize", status.dbSize)
            if has_details:
                self._field("DBSizeInUse", status.dbSizeInUse)
                self._field("DBSizeQuota", status.dbSizeQuota)
            self._field("Leader", status.leader)
            self._field("IsLearner", status.isLearner)
            self._field("RaftIndex", status.raftIndex)
            self._field("RaftAppliedIndex", status.raftAppliedIndex)
            self.line(f'"Errors" : [{" ".join(status.errors)}]')
            self.line(f'"Endpoint" : {quote_text(item.endpoint)}')
            if has_details:
                self.line(f'"DowngradeTargetVersion" : {quote_text(status.downgradeInfo.targetVersion)}')
                self._field("DowngradeEnabled", status.downgradeInfo.enabled)
            self.line("")

    def endpoint_hash_kv(self, found: Sequence[EndpointHash]) -> None:
        for item in found:
            self._header(item.hash.header)
            self.line(f'"Endpoint" : {quote_text(item.endpoint)}')
            self._field("Hash", item.hash.hash)
            if self.behavior.prints_storage_details:
                self._field("HashRevision", item.hash.hash_revision)
            self.line("")

    def snapshot_status(self, status: SnapshotStatus) -> None:
        self._field("Hash", status.hash)
        self._field("Revision", status.revision)
        self._field("Keys", status.total_keys)
        self._field("Size", status.total_bytes)
        if self.behavior.prints_storage_details:
            self.line(f'"Version" : {status.version}')

    def auth_change(self, text: str, response: Any) -> None:
        self._header(response.header)

    def role_get(self, name: str, response: rpc.AuthRoleGetResponse) -> None:
        self._header(response.header)
        for permission in response.perm:
            self.line(f'"PermType" :  {PERMISSION_NAMES[permission.permType]}')
            self.line(f'"Key" : {self._quote(permission.key)}')
            self.line(f'"RangeEnd" : {self._quote(permission.range_end)}')

    def role_list(self, response: rpc.AuthRoleListResponse) -> None:
        self._header(response.header)
        self.line(" ".join(['"Roles" :', *map(self._quote, response.roles)]))

    def _header(self, header: rpc.ResponseHeader) -> None:
        self._id("ClusterID", header.cluster_id)
        self._id("MemberID", header.member_id)
        if header.revision or self.behavior.prints_zero_revision:
            self._field("Revision", header.revision)
        self._field("RaftTerm", header.raft_term)

    def _pair(self, prefix: str, pair: kv.KeyValue) -> None:
        self.line(
            f'"{prefix}Key" : {self._quote(pair.key)}\n'
            f'"{prefix}CreateRevision" : {pair.create_revision}\n'
            f'"{prefix}ModRevision" : {pair.mod_revision}\n'
            f'"{prefix}Version" : {pair.version}\n'
            f'"{prefix}Value" : {self._quote(pair.value)}\n'
            f'"{prefix}Lease" : {self._id_text(pair.lease, LEASE_FORMAT)}'
        )

    def _quote(self, data: bytes) -> str:
        return quote(data, hex_delete=self.behavior.prints_delete_as_hex)

    def _id(self, name: str, value: int, hex_format: str = "x") -> None:
        self.line(f'"{name}" : {self._id_text(value, hex_format)}')

    def _id_text(self, value: int, hex_format: str) -> str:
        return format(value, hex_format) if self._hex and self.behavior.prints_hex_fields else str(value)

    def _field(self, name: str, value: bool | int) -> None:
        shown = ("true" if value else "false") if isinstance(value, bool) else str(value)
        self.line(f'"{name}" : {shown}')
