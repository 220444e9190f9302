"""The services of an asynchronous client: kv, lease, cluster, maintenance, auth. Each method sends one request.

Keyword arguments are those of the builders in `request`. Each method has a `timeout` in seconds: by default the
client's own, None waits for ever.
"""

from collections.abc import AsyncIterator, Iterable
from contextlib import aclosing
from typing import Any

from etcdkit.base.errors import LeaseNotFound
from etcdkit.client.core import attempts
from etcdkit.client.rpc import method
from etcdkit.client.rpc import request as build
from etcdkit.client.rpc.aio_caller import AsyncCaller
from etcdkit.client.rpc.aio_renewal import AsyncRenewal
from etcdkit.client.rpc.method import USE_DEFAULT, RpcTimeout
from etcdkit.pb import rpc_pb2 as rpc


class _Service:
    def __init__(self, client: AsyncCaller) -> None:
        self._client = client


class Kv(_Service):
    """Keys and values."""

    async def get(self, key: bytes, *, timeout: RpcTimeout = USE_DEFAULT, **options: Any) -> rpc.RangeResponse:
        """Read a key or a range; options: see `request.range_request`."""
        return await self._client.call(method.KV_RANGE, build.range_request(key, **options), timeout)

    async def get_stream(self, key: bytes, **options: Any) -> AsyncIterator[rpc.RangeResponse]:
        """Read a range in parts, which the member builds one by one: for ranges that are too large for memory.

        Merged they are the response of `get`; header, more and count are in the last one. The options are those of
        `get`, without sorting. Needs etcdkit or etcd 3.7; others answer UNIMPLEMENTED.
        """
        request = build.range_request(key, **options)
        messages = self._client.read_stream(method.RANGE_STREAM_PATH, request, needs_leader=not request.serializable)
        async with aclosing(messages):
            async for message in messages:
                yield rpc.RangeStreamResponse.FromString(message).range_response

    async def put(
        self, key: bytes, value: bytes = b"", *, timeout: RpcTimeout = USE_DEFAULT, **options: Any
    ) -> rpc.PutResponse:
        """Write a key; options: see `request.put_request`."""
        return await self._client.call(method.KV_PUT, build.put_request(key, value, **options), timeout)

    async def delete(self, key: bytes, *, timeout: RpcTimeout = USE_DEFAULT, **options: Any) -> rpc.DeleteRangeResponse:
        """Delete a key or a range; options: see `request.delete_request`."""
        return await self._client.call(method.KV_DELETE_RANGE, build.delete_request(key, **options), timeout)

    async def txn(
        self,
        compares: Iterable[rpc.Compare] = (),
        success: Iterable[build.Operation] = (),
        failure: Iterable[build.Operation] = (),
        *,
        timeout: RpcTimeout = USE_DEFAULT,
    ) -> rpc.TxnResponse:
        """Execute `success` if all comparisons are true, else `failure`, as one transaction."""
        request = build.txn_request(compares, success, failure)
        target = method.KV_TXN_READ if build.is_read_only(request) else method.KV_TXN
        return await self._client.call(target, request, timeout)

    async def compact(
        self, revision: int, *, physical: bool = False, timeout: RpcTimeout = USE_DEFAULT
    ) -> rpc.CompactionResponse:
        """Remove the history before `revision`; with `physical`, wait until the space is free."""
        request = rpc.CompactionRequest(revision=revision, physical=physical)
        return await self._client.call(method.KV_COMPACT, request, timeout)


class Leases(_Service):
    """Leases: when a lease expires or is revoked, its keys are deleted."""

    async def grant(self, ttl: int, lease_id: int = 0, *, timeout: RpcTimeout = USE_DEFAULT) -> rpc.LeaseGrantResponse:
        return await self._client.call(method.LEASE_GRANT, rpc.LeaseGrantRequest(TTL=ttl, ID=lease_id), timeout)

    async def revoke(self, lease_id: int, *, timeout: RpcTimeout = USE_DEFAULT) -> rpc.LeaseRevokeResponse:
        return await self._client.call(method.LEASE_REVOKE, rpc.LeaseRevokeRequest(ID=lease_id), timeout)

    async def time_to_live(
        self, lease_id: int, *, keys: bool = False, timeout: RpcTimeout = USE_DEFAULT
    ) -> rpc.LeaseTimeToLiveResponse:
        """Return a lease's remaining time. A lease that does not exist has a TTL of -1."""
        request = rpc.LeaseTimeToLiveRequest(ID=lease_id, keys=keys)
        return await self._client.call(method.LEASE_TIME_TO_LIVE, request, timeout)

    async def leases(self, *, timeout: RpcTimeout = USE_DEFAULT) -> rpc.LeaseLeasesResponse:
        return await self._client.call(method.LEASE_LEASES, rpc.LeaseLeasesRequest(), timeout)

    def renewal(self, lease_id: int) -> AsyncRenewal:
        """Return the renewals of a lease, for a caller that chooses their times. It must close them."""
        return AsyncRenewal(self._client, lease_id)

    async def keep_alive_once(self, lease_id: int, *, timeout: RpcTimeout = None) -> rpc.LeaseKeepAliveResponse:
        """Renew a lease once. Raises LeaseNotFound if it does not exist."""
        with self.renewal(lease_id) as renewal:
            response = await renewal.renew(timeout)
        if response.TTL <= 0:
            raise LeaseNotFound
        return response

    async def keep_alive(self, lease_id: int) -> AsyncIterator[rpc.LeaseKeepAliveResponse]:
        """Renew a lease for ever, at intervals of a third of its TTL; yields each response, and ends when the lease is
        gone.

        The renewals happen while the caller iterates: if it does something else for longer than the TTL, the lease
        expires.
        """
        pool = self._client._pool
        with self.renewal(lease_id) as renewal:
            while (response := await renewal.renew(None)).TTL > 0:
                yield response
                await pool.pause(response.TTL / attempts.KEEP_ALIVES_PER_TTL)
                pool.check_open()


class Cluster(_Service):
    """The members of the cluster."""

    async def member_list(
        self, *, linearizable: bool = True, timeout: RpcTimeout = USE_DEFAULT
    ) -> rpc.MemberListResponse:
        request = rpc.MemberListRequest(linearizable=linearizable)
        return await self._client.call(method.CLUSTER_MEMBER_LIST, request, timeout)

    async def member_add(
        self, peer_urls: Iterable[str], *, is_learner: bool = False, timeout: RpcTimeout = USE_DEFAULT
    ) -> rpc.MemberAddResponse:
        """Add a member, before it is started; a learner does not vote until it is promoted."""
        request = rpc.MemberAddRequest(peerURLs=peer_urls, isLearner=is_learner)
        return await self._client.call(method.CLUSTER_MEMBER_ADD, request, timeout)

    async def member_remove(self, member_id: int, *, timeout: RpcTimeout = USE_DEFAULT) -> rpc.MemberRemoveResponse:
        return await self._client.call(method.CLUSTER_MEMBER_REMOVE, rpc.MemberRemoveRequest(ID=member_id), timeout)

    async def member_update(
        self, member_id: int, peer_urls: Iterable[str], *, timeout: RpcTimeout = USE_DEFAULT
    ) -> rpc.MemberUpdateResponse:
        """Change the member's peer URLs."""
        request = rpc.MemberUpdateRequest(ID=member_id, peerURLs=peer_urls)
        return await self._client.call(method.CLUSTER_MEMBER_UPDATE, request, timeout)

    async def member_promote(self, member_id: int, *, timeout: RpcTimeout = USE_DEFAULT) -> rpc.MemberPromoteResponse:
        """Make a learner a voting member. Refused until it has caught up with the leader."""
        return await self._client.call(method.CLUSTER_MEMBER_PROMOTE, rpc.MemberPromoteRequest(ID=member_id), timeout)


class Maintenance(_Service):
    """Requests to one member: the next endpoint in turn. To select a member, use a client with only its endpoint."""

    async def status(self, *, timeout: RpcTimeout = USE_DEFAULT) -> rpc.StatusResponse:
        return await self._client.call(method.MAINTENANCE_STATUS, rpc.StatusRequest(), timeout)

    async def hash_kv(self, revision: int = 0, *, timeout: RpcTimeout = USE_DEFAULT) -> rpc.HashKVResponse:
        return await self._client.call(method.MAINTENANCE_HASH_KV, rpc.HashKVRequest(revision=revision), timeout)

    async def defragment(self, *, timeout: RpcTimeout = USE_DEFAULT) -> rpc.DefragmentResponse:
        return await self._client.call(method.MAINTENANCE_DEFRAGMENT, rpc.DefragmentRequest(), timeout)

    async def move_leader(self, target_id: int, *, timeout: RpcTimeout = USE_DEFAULT) -> rpc.MoveLeaderResponse:
        request = rpc.MoveLeaderRequest(targetID=target_id)
        return await self._client.call(method.MAINTENANCE_MOVE_LEADER, request, timeout)

    async def downgrade(
        self, request: rpc.DowngradeRequest, *, timeout: RpcTimeout = USE_DEFAULT
    ) -> rpc.DowngradeResponse:
        """Check whether the cluster can be downgraded to the previous minor version, enable that, or cancel it."""
        return await self._client.call(method.MAINTENANCE_DOWNGRADE, request, timeout)

    async def alarms(self, *, timeout: RpcTimeout = USE_DEFAULT) -> rpc.AlarmResponse:
        request = rpc.AlarmRequest(action=rpc.AlarmRequest.GET)
        return await self._client.call(method.MAINTENANCE_ALARM, request, timeout)

    async def disarm(
        self,
        member_id: int = 0,
        alarm: rpc.AlarmType.ValueType = rpc.NONE,
        *,
        timeout: RpcTimeout = USE_DEFAULT,
    ) -> rpc.AlarmResponse:
        """Disarm one alarm; without arguments all raised ones. Returns the disarmed alarms."""
        if member_id or alarm:
            request = rpc.AlarmRequest(action=rpc.AlarmRequest.DEACTIVATE, memberID=member_id, alarm=alarm)
            return await self._client.call(method.MAINTENANCE_ALARM, request, timeout)
        disarmed, pool = rpc.AlarmResponse(), self._client._pool
        for raised in (await self.alarms(timeout=timeout)).alarms:
            pool.check_open()
            response = await self.disarm(raised.memberID, raised.alarm, timeout=timeout)
            disarmed.alarms.extend(response.alarms)
        return disarmed

    async def snapshot(self, open_timeout: RpcTimeout = None) -> AsyncIterator[rpc.SnapshotResponse]:
        """Stream the member's database; the last message is the SHA-256 of the rest. `open_timeout`: seconds until a
        member must be reached. It needs no leader: a snapshot is most wanted when the quorum is lost."""
        deadline = self._client.deadline(open_timeout)
        request = rpc.SnapshotRequest()
        messages = self._client.read_stream(method.SNAPSHOT_PATH, request, needs_leader=False, deadline=deadline)
        async with aclosing(messages):
            async for message in messages:
                yield rpc.SnapshotResponse.FromString(message)


class Auth(_Service):
    """Users, roles and authentication. The client itself authenticates if it was given a user."""

    async def authenticate(
        self, name: bytes, password: bytes, *, timeout: RpcTimeout = USE_DEFAULT
    ) -> rpc.AuthenticateResponse:
        request = rpc.AuthenticateRequest(name=name, password=password)
        return await self._client.call(method.AUTH_AUTHENTICATE, request, timeout)
