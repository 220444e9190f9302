"""Writes a key with a lease of its own, which nothing renews.

If the put has certainly not happened, the lease is revoked. After an unknown outcome it is left to expire: to revoke it
would delete a key that others may have read. It also expires if the cluster does not take the revocation.
"""

from contextlib import suppress

from etcdkit.base.errors import RESOURCE_EXHAUSTED, EtcdError, PossiblyApplied
from etcdkit.client.aio.keys import AsyncSendRequest
from etcdkit.client.core.failure import explain
from etcdkit.client.durations import Ttl, to_ttl
from etcdkit.client.rpc import method
from etcdkit.client.rpc.request import compare, txn_request
from etcdkit.client.writes import GRANT, REVOKE
from etcdkit.pb import rpc_pb2 as rpc


class AsyncOwnLease:
    """Attaches a new lease to a put, which the block then sends."""

    def __init__(self, send: AsyncSendRequest, put: rpc.PutRequest, ttl: Ttl) -> None:
        if put.lease:
            raise ValueError("give either a ttl or a lease")
        self._ttl = to_ttl(ttl)
        if self._ttl < 1:
            raise ValueError(f"ttl must be at least 1 second, not {ttl}")
        self._send = send
        self._put = put

    async def __aenter__(self) -> AsyncOwnLease:
        self._put.lease = (await self._send(GRANT, rpc.LeaseGrantRequest(TTL=self._ttl))).ID
        return self

    async def __aexit__(self, kind: object, error: BaseException | None, traceback: object) -> None:
        if isinstance(error, EtcdError) and await self._is_unused_after(error):
            await self.revoke()

    async def revoke(self) -> None:
        with suppress(EtcdError):
            await self._send(REVOKE, rpc.LeaseRevokeRequest(ID=self._put.lease))

    async def _is_unused_after(self, error: EtcdError) -> bool:
        if isinstance(explain(error, is_write=True), PossiblyApplied):
            return False
        if error.code != RESOURCE_EXHAUSTED:
            return True
        # etcd may apply the put that exceeds its quota, and a message that is too large may be the response.
        has_lease = txn_request([compare("lease", self._put.key, "=", self._put.lease)])
        try:
            return not (await self._send(method.KV_TXN_READ, has_lease)).succeeded
        except EtcdError:
            return False
