"""Takes each watch and each lease renewal to `Traffic`, at the check of its permission.

Their streams are not wrapped, so events cost nothing here. `TrafficInterceptor.count_events` counts them.
"""

from etcdkit.api.v3.interceptors.stream_permission import StreamPermission, show_reason
from etcdkit.api.v3.interceptors.traffic import ObservedCall, TrafficInterceptor
from etcdkit.api.v3.interceptors.traffic_fields import MethodFacts
from etcdkit.base.errors import EtcdError, RequestTooManyRequests
from etcdkit.pb import rpc_pb2
from etcdkit.pb.rpc_table import RPC_BY_NAME
from etcdkit.state.auth.open_streams import End
from etcdkit.state.auth.read_access import ListRanges
from etcdkit.transport.grpc.call import Call


class ObservedPermission:
    """Implements `api.v3.watch.WatchPermission` and `api.v3.lease_keepalive.RenewPermission`."""

    def __init__(self, interceptor: TrafficInterceptor, permission: StreamPermission) -> None:
        self._interceptor = interceptor
        self._traffic = interceptor.traffic
        self._permission = permission
        self._watch = MethodFacts(RPC_BY_NAME["Watch/Watch"])
        self._renewal = MethodFacts(RPC_BY_NAME["Lease/LeaseKeepAlive"])

    def check_watch(self, call: Call, key: bytes, range_end: bytes) -> str | None:
        weight = self._traffic.sampler.take_weight()
        observed = self._admit_watch(call, key, range_end, weight) if weight or self._traffic.sees_all else None
        try:
            self._permission.check_range(call, key, range_end)
        except EtcdError as error:
            if observed is not None:
                observed.note_end(error.code, error.text)
            return show_reason(error)
        if observed is not None:
            observed.note_end(0, "")
        return None

    def _admit_watch(self, call: Call, key: bytes, range_end: bytes, weight: int) -> ObservedCall:
        """Count a new watch. Raise RequestTooManyRequests if its client is above its limits."""
        observed = ObservedCall(self._interceptor, self._watch, call, weight)
        request = rpc_pb2.WatchRequest()
        create = request.create_request
        create.key, create.range_end = key, range_end
        if not observed.maybe_admit(request.SerializeToString()):
            observed.note_end(RequestTooManyRequests.code, RequestTooManyRequests.text)
            raise RequestTooManyRequests
        return observed

    def guard(self, call: Call, list_ranges: ListRanges, end: End) -> int:
        return self._permission.guard(call, list_ranges, end)

    def release(self, guard_id: int) -> None:
        self._permission.release(guard_id)

    def check_renew(self, call: Call, lease_id: int) -> None:
        weight = self._traffic.sampler.take_weight()
        if not weight and self._traffic.audit is None:
            self._permission.check_renew(call, lease_id)
            return
        observed = ObservedCall(self._interceptor, self._renewal, call, weight)
        is_admitted = observed.maybe_admit(rpc_pb2.LeaseKeepAliveRequest(ID=lease_id).SerializeToString())
        assert is_admitted, "renewals are exempt"
        try:
            self._permission.check_renew(call, lease_id)
        except EtcdError as error:
            observed.note_end(error.code, error.text)
            raise
        observed.note_end(0, "")
