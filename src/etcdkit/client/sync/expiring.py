# Generated from client/aio/expiring.py by tools/generate_sync_client.py. Do not edit.
"""Writes a key with a lease of its own, which nothing renews.

If the put has certainly not happened, the lease is revoked. After an unknown outcome it is left to expire: to revoke it
would delete a key that others may have read. It also expires if the cluster does not take the revocation.
"""

from contextlib import suppress

from etcdkit.base.errors import RESOURCE_EXHAUSTED, EtcdError, PossiblyApplied
from etcdkit.client.core.failure import explain
from etcdkit.client.durations import Ttl, to_ttl
from etcdkit.client.rpc import method
from etcdkit.client.rpc.request import compare, txn_request
from etcdkit.client.sync.keys import SendRequest
from etcdkit.client.writes import GRANT, REVOKE
from etcdkit.pb import rpc_pb2 as rpc


class OwnLease:
    """Attaches a new lease to a put, which the block then sends."""

    def __init__(self, send: SendRequest, put: rpc.PutRequest, ttl: Ttl) -> None:
        if put.lease:
            raise ValueError("give either a ttl or a lease")
        self._ttl = to_ttl(ttl)
        if self._ttl < 1:
            raise ValueError(f"ttl must be at least 1 second, not {ttl}")
        self._send = send
        self._put = put

    def __enter__(self) -> OwnLease:
        self._put.lease = (self._send(GRANT, rpc.LeaseGrantRequest(TTL=self._ttl))).ID
        return self

    def __exit__(self, kind: object, error: BaseException | None, traceback: object) -> None:
        if isinstance(error, EtcdError) and self._is_unused_after(error):
            self.revoke()

    def revoke(self) -> None:
        with suppress(EtcdError):
            self._send(REVOKE, rpc.LeaseRevokeRequest(ID=self._put.lease))

    def _is_unused_after(self, error: EtcdError) -> bool:
        if isinstance(explain(error, is_write=True), PossiblyApplied):
            return False
        if error.code != RESOURCE_EXHAUSTED:
            return True
        # etcd may apply the put that exceeds its quota, and a message that is too large may be the response.
        has_lease = txn_request([compare("lease", self._put.key, "=", self._put.lease)])
        try:
            return not (self._send(method.KV_TXN_READ, has_lease)).succeeded
        except EtcdError:
            return False
