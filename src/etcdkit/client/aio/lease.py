"""A lease that is renewed in the background while its block runs."""

from __future__ import annotations

import threading
from contextlib import suppress
from functools import partial
from time import monotonic
from typing import TYPE_CHECKING, Final

from etcdkit.base.errors import EtcdError
from etcdkit.client.aio.runtime import AsyncBackground, AsyncFlag, shielded
from etcdkit.client.log import LOG
from etcdkit.client.rpc import method
from etcdkit.client.rpc.client import USE_DEFAULT
from etcdkit.client.rpc.retry import KEEP_ALIVES_PER_TTL
from etcdkit.pb import rpc_pb2 as rpc

if TYPE_CHECKING:
    from etcdkit.client.aio.client import AsyncClient
    from etcdkit.client.rpc.aio import AsyncRpcClient

# The pause after a failed attempt.
RETRY_SECONDS: Final = 0.5


class AsyncLease:
    """Keys that are written with it disappear when it ends.

    ```python
    async with client.lease(ttl=10) as lease:
        await client.put("workers/a", "busy", lease=lease)
        if lease.lost.is_set():
            print("stop: others may think that this worker has died")
    ```

    `lost` is set when the lease has ended, or may have: no member has renewed it for the time of its TTL. At the
    end of the block it is revoked, which deletes its keys at once; if not `is_revoked`, it ends with its TTL. Each
    further block has a new lease, with a new `id` and a new `lost`.
    """

    def __init__(self, client: AsyncClient | AsyncRpcClient, ttl: int, *, is_revoked: bool = True) -> None:
        self._client = client
        self._is_revoked = is_revoked
        self._in_block = threading.Lock()  # never waited for
        self._id = 0
        self._grant_timeout: float = USE_DEFAULT
        self._renewing: AsyncBackground | None = None
        self.ttl = ttl  # seconds; the cluster may choose a longer time
        self.lost = AsyncFlag()

    @property
    def id(self) -> int:
        """The number that the cluster gave it at the begin of its block."""
        if not self._id:  # a key that is written with 0 never expires
            raise RuntimeError(
                "the lease has not begun: use it in the block of client.lease(ttl), or take client.grant_lease(ttl)"
            )
        return self._id

    @id.setter
    def id(self, number: int) -> None:
        self._id = number

    async def __aenter__(self) -> AsyncLease:
        if not self._in_block.acquire(blocking=False):
            raise RuntimeError(
                "the lease is in a block already: use it as it is, or make a new one with client.lease()"
            )
        try:
            began_at = monotonic()
            request = rpc.LeaseGrantRequest(TTL=self.ttl)
            granted = await self._client.call(method.LEASE_GRANT, request, timeout=self._grant_timeout)
            if self._id:
                self.lost = AsyncFlag()
            self._id, self.ttl = granted.ID, granted.TTL
            # Counted from before the request: the cluster must not end it earlier than we think.
            self.lost.expires_at = began_at + granted.TTL
            self._renewing = AsyncBackground(self._renew, f"lease {self.id:x}")
        except BaseException:
            self._in_block.release()
            raise
        return self

    async def __aexit__(self, *exc_info: object) -> None:
        renewing, self._renewing = self._renewing, None
        if renewing is None:
            return
        try:
            if not renewing.home.is_forked:  # a forked process leaves the lease to its parent
                await shielded(partial(self._end, renewing, self.id, self.lost))
        finally:
            self._in_block.release()

    async def _end(self, renewing: AsyncBackground, number: int, lost: AsyncFlag) -> None:
        await renewing.stop(lost.set if self._is_revoked else None)
        if not self._is_revoked:
            return
        lost.set()
        seconds = lost.expires_at - monotonic()
        if seconds > 0:
            with suppress(EtcdError):  # it ends by itself
                await self._client.rpc.lease.revoke(number, timeout=seconds)

    async def _renew(self, stopping: AsyncFlag) -> None:
        """Renew the lease until it is lost, or no longer wanted."""
        number, lost = self.id, self.lost  # the next block has others
        client = self._client.rpc
        renewal = client.lease.renewal(number)
        pause = self.ttl / KEEP_ALIVES_PER_TTL
        try:
            while not await stopping.wait_for(max(min(pause, lost.expires_at - monotonic()), 0.0)):
                began_at = monotonic()
                if began_at >= lost.expires_at:
                    LOG.warning("lease %x is lost: it was not renewed for %d s", number, self.ttl)
                if lost.is_set():
                    return
                if client is not self._client.rpc:  # it was closed, and has new connections
                    renewal.close()
                    client = self._client.rpc
                    renewal = client.lease.renewal(number)
                try:
                    answer = await renewal.renew(lost.expires_at - began_at)
                except EtcdError as error:
                    LOG.info("lease %x was not renewed: %s", number, error.reason or error)
                    pause = min(RETRY_SECONDS, self.ttl / KEEP_ALIVES_PER_TTL)
                    continue
                if answer.TTL <= 0:
                    if not lost.is_set():
                        LOG.warning("lease %x is lost: it has expired or was revoked", number)
                    return
                lost.expires_at = began_at + answer.TTL
                pause = began_at + answer.TTL / KEEP_ALIVES_PER_TTL - monotonic()  # the answer may have taken long
        finally:
            renewal.close()
            if not stopping.is_set():
                lost.set()  # also if the event loop ends before the block
