# Generated from client/aio/lease.py by tools/generate_sync_client.py. Do not edit.
"""A lease that is renewed in the background while its block runs."""

from __future__ import annotations

import os
from time import monotonic
from typing import TYPE_CHECKING, Final

from etcdkit.base.errors import UNAVAILABLE, EtcdError
from etcdkit.client.rpc import method
from etcdkit.client.sync.runtime import Background, Flag, read_message
from etcdkit.pb import rpc_pb2 as rpc

if TYPE_CHECKING:
    from etcdkit.client.rpc.client import RpcClient
    from etcdkit.client.sync.client import Client
    from etcdkit.transport.grpc.blocking import BlockingStream

# A lease is renewed after a third of its TTL: two attempts may fail before it expires.
RENEWALS_PER_TTL: Final = 3
# The pause after a failed attempt.
RETRY_SECONDS: Final = 0.5


class Lease:
    """Keys that are written with it disappear when it ends.

    ```python
    with client.lease(ttl=10) as lease:
        client.put("workers/a", "busy", lease=lease)
        if lease.lost.is_set():
            print("stop: others may think that this worker has died")
    ```

    `lost` is set when the lease has ended, or may have: no member has renewed it for the time of its TTL. At the
    end of the block it is revoked, which deletes its keys at once; if not `is_revoked`, it ends with its TTL.
    """

    def __init__(self, client: Client | RpcClient, ttl: int, *, is_revoked: bool = True) -> None:
        self._client = client
        self._is_revoked = is_revoked
        self._pid = 0  # of the process whose block it is
        self.ttl = ttl  # seconds; the cluster may choose a longer time
        self.id = 0
        self.lost = Flag()
        self._expires_at = 0.0
        self._stream: BlockingStream | None = None

    def __enter__(self) -> Lease:
        self._pid = os.getpid()
        began_at = monotonic()
        granted = self._client.call(method.LEASE_GRANT, rpc.LeaseGrantRequest(TTL=self.ttl))
        self.id, self.ttl = granted.ID, granted.TTL
        # Counted from before the request: the cluster must not end it earlier than we think.
        self._expires_at = began_at + granted.TTL
        self._renewing = Background(self._renew, f"lease {self.id:x}")
        return self

    def __exit__(self, *exc_info: object) -> None:
        if os.getpid() != self._pid:
            return  # a forked process leaves the lease to its parent
        self._renewing.stop()
        if self._is_revoked and not self.lost.is_set():
            self.lost.set()
            try:
                self._client.rpc.lease.revoke(self.id, timeout=max(self._expires_at - monotonic(), 0.0))
            except EtcdError:
                return  # it ends by itself

    def _renew(self, stopping: Flag) -> None:
        """Renew the lease until it is lost, or no longer wanted."""
        pause = self.ttl / RENEWALS_PER_TTL
        try:
            while not stopping.wait_for(max(min(pause, self._expires_at - monotonic()), 0.0)):
                if monotonic() >= self._expires_at:
                    self.lost.set()
                    return
                try:
                    ttl = self._renew_once()
                except (EtcdError, TimeoutError):
                    self._end_stream()
                    pause = min(RETRY_SECONDS, self.ttl / RENEWALS_PER_TTL)
                    continue
                if ttl <= 0:
                    self.lost.set()
                    return
                pause = ttl / RENEWALS_PER_TTL
        finally:
            self._end_stream()

    def _renew_once(self) -> int:
        """Return the new TTL, 0 if the lease does not exist. Raise EtcdError, TimeoutError."""
        began_at = monotonic()
        seconds = min(self._expires_at - began_at, max(self.ttl / RENEWALS_PER_TTL, 1.0))
        if self._stream is None:
            self._stream = self._client.rpc.open_stream(method.LEASE_KEEP_ALIVE_PATH, began_at + seconds)
        self._stream.write(rpc.LeaseKeepAliveRequest(ID=self.id).SerializeToString())
        message = read_message(self._stream, seconds)
        if message is None:
            raise EtcdError("the member ended the stream", UNAVAILABLE)
        ttl = rpc.LeaseKeepAliveResponse.FromString(message).TTL
        self._expires_at = began_at + ttl
        return ttl

    def _end_stream(self) -> None:
        if self._stream is not None:
            self._stream.cancel()
            self._stream = None
