"""The unary methods of the Lease service; the keep-alive stream is in `lease_keepalive`.

Source: etcdserverpb.Lease.
"""

from random import Random
from typing import Protocol

from etcdkit.api.v3.dispatch import Dispatcher, auth_info_of, unary
from etcdkit.api.v3.header import HeaderEncoder
from etcdkit.api.v3.lease_ids import LeaseIds
from etcdkit.base.errors import AuthOldRevision, LeaseNotFound
from etcdkit.pb import rpc_pb2
from etcdkit.state.auth.checks import Permissions
from etcdkit.state.lease.lessor import Lessor
from etcdkit.state.request import proposal as kinds
from etcdkit.state.request.auth_info import NO_AUTH_INFO
from etcdkit.transport.grpc.call import Call


class LeaseDescriber(Protocol):
    """Describes leases: asks the leader's lessor, on this member or another."""

    async def time_to_live(self, request: rpc_pb2.LeaseTimeToLiveRequest) -> rpc_pb2.LeaseTimeToLiveResponse:
        """Describe a lease, without a header. Raise LeaseNotFound, or EtcdError if no leader answers."""


class LeaseApi:
    """Handlers of LeaseGrant, LeaseRevoke, LeaseTimeToLive and LeaseLeases."""

    def __init__(
        self,
        dispatcher: Dispatcher,
        header: HeaderEncoder,
        lessor: Lessor,
        random: Random,
        describer: LeaseDescriber,
        permissions: Permissions,
    ) -> None:
        self._permissions = permissions
        self._dispatcher = dispatcher
        self._header = header
        self._lessor = lessor
        self._describer = describer
        self._ids = LeaseIds(random, lessor.exists)
        self.grant = unary(rpc_pb2.LeaseGrantRequest.FromString, self._grant)
        self.revoke = unary(rpc_pb2.LeaseRevokeRequest.FromString, self._revoke)
        self.time_to_live = unary(rpc_pb2.LeaseTimeToLiveRequest.FromString, self._time_to_live)
        self.leases = unary(rpc_pb2.LeaseLeasesRequest.FromString, self._leases)

    def _grant(self, call: Call, request: rpc_pb2.LeaseGrantRequest) -> None:
        # The id is chosen before the proposal: all members must grant the same one.
        if request.ID == 0:
            request.ID = self._ids.next_id()
        self._dispatcher.propose(call, kinds.LEASE_GRANT, request, request.SerializeToString())

    def _revoke(self, call: Call, request: rpc_pb2.LeaseRevokeRequest) -> None:
        self._dispatcher.propose(call, kinds.LEASE_REVOKE, request, request.SerializeToString())

    def _time_to_live(self, call: Call, request: rpc_pb2.LeaseTimeToLiveRequest) -> None:
        self._dispatcher.answer_later(call, self._describe(call, request))

    async def _describe(self, call: Call, request: rpc_pb2.LeaseTimeToLiveRequest) -> bytes:
        auth = self._permissions.auth
        was_enabled, revision = auth.is_enabled, auth.revision
        if request.keys:
            self._permissions.check_lease_view(request.ID, auth_info_of(call) or NO_AUTH_INFO)
        try:
            response = await self._describer.time_to_live(request)
        except LeaseNotFound:  # not an error in this call
            response = rpc_pb2.LeaseTimeToLiveResponse(ID=request.ID, TTL=-1)
        if request.keys and auth.is_enabled and (not was_enabled or revision != auth.revision):
            raise AuthOldRevision  # permissions may have changed since the check
        return self._header.encode(0) + response.SerializeToString()

    def _leases(self, call: Call, request: rpc_pb2.LeaseLeasesRequest) -> None:
        self._permissions.check_lease_list(auth_info_of(call) or NO_AUTH_INFO)
        call.respond(self._header.complete(self._lessor.leases()))
