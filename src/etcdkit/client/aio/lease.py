"""A lease that is renewed in the background while its block runs."""

import threading
from functools import partial
from time import monotonic
from typing import Any, Final

from etcdkit.base.display.reprs import describe
from etcdkit.base.errors import EtcdError
from etcdkit.client.aio.keeper import AsyncKeeper
from etcdkit.client.aio.lifecycle import END_SECONDS
from etcdkit.client.aio.runtime import INTERRUPTS, AsyncBackground, AsyncFlag, detach, shielded, sleep
from etcdkit.client.aio.store import AsyncStore, borrow_rpc
from etcdkit.client.core.attempts import KEEP_ALIVES_PER_TTL
from etcdkit.client.core.failure import CLOSED_REASON, is_transient
from etcdkit.client.durations import Ttl, to_ttl
from etcdkit.client.log import logger
from etcdkit.client.operations import NOT_BEGUN
from etcdkit.client.rpc.aio import AsyncRpcClient
from etcdkit.client.rpc.method import USE_DEFAULT, Method, RpcTimeout
from etcdkit.client.writes import GRANT, REVOKE
from etcdkit.pb import rpc_pb2 as rpc

# The pause after a failed attempt.
RETRY_SECONDS: Final = 0.5
# A renewal that is under way changes nothing, so its end is hardly waited for.
STOP_SECONDS: Final = 0.1
# async only
STALL_TEXT: Final = "the event loop was blocked, or the process was paused"
# end
# sync: STALL_TEXT: Final = "the process was paused, or one call kept all other threads from running"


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

    _starts_late = False  # its background work begins only with the first renewal

    def __init__(self, client: AsyncStore | AsyncRpcClient, ttl: Ttl, *, is_revoked: bool = True) -> None:
        self._client = client
        self._keeper = AsyncKeeper(client)
        self._is_revoked = is_revoked
        self._in_block = threading.Lock()  # never waited for
        self._grant_timeout: RpcTimeout = USE_DEFAULT
        self._end_seconds = END_SECONDS
        self._is_given_up = False  # its waiter has not got what it waited for
        self._has_looked = False  # the background work has run in time since the last renewal
        self._renewing: AsyncBackground | None = None
        self.id = NOT_BEGUN  # the cluster gives it one at the begin of its block
        self.ttl = to_ttl(ttl)  # seconds; the cluster may choose a longer time
        self.lost = AsyncFlag()

    def __repr__(self) -> str:
        return describe(self, id=self.id or None, ttl=self.ttl, lost=self.lost.is_set())

    async def __aenter__(self) -> AsyncLease:
        if not self._in_block.acquire(blocking=False):
            raise RuntimeError(
                "the lease is in a block already: use it as it is, or make a new one with client.lease()"
            )
        try:
            self._keeper = AsyncKeeper(self._client)
            number, ttl, expires_at = await self._obtain()
            if self.id:
                self.lost = AsyncFlag()
            self.id, self.ttl, self.lost.expires_at = number, ttl, expires_at
            self._has_looked = False
            idle_seconds = self._seconds_until_renewal(self.lost) if self._starts_late else 0.0
            self._renewing = self._keeper.background(self._renew, f"lease {self.id:x}", idle_seconds)
            self._renewing.start()
        except BaseException:
            if self._renewing is None:
                self._in_block.release()
            else:
                await self.__aexit__()
            raise
        return self

    async def _obtain(self) -> tuple[int, int, float]:
        """Return the id of a lease, its TTL, and when it expires."""
        began_at = monotonic()  # before the request: the cluster must not end it earlier than we think
        granted = await self._client.call(GRANT, rpc.LeaseGrantRequest(TTL=self.ttl), timeout=self._grant_timeout)
        return granted.ID, granted.TTL, began_at + granted.TTL

    @property
    def _has_stalled(self) -> bool:
        """Whether it has expired because nothing has even tried to renew it."""
        return monotonic() >= self.lost.expires_at and not self._has_looked

    def _seconds_until_renewal(self, lost: AsyncFlag) -> float:
        return lost.expires_at - self.ttl + self.ttl / KEEP_ALIVES_PER_TTL - monotonic()

    async def __aexit__(self, *exc_info: object) -> None:
        renewing, self._renewing = self._renewing, None
        if renewing is None:
            return
        try:
            if not renewing.home.is_forked:  # a forked process leaves the lease to its parent
                await shielded(partial(self._end, renewing, self.id, self.lost))
        except INTERRUPTS:
            if not renewing.home.is_forked:
                detach(partial(self._end, renewing, self.id, self.lost))
            raise
        finally:
            self._in_block.release()

    async def _end(self, renewing: AsyncBackground, number: int, lost: AsyncFlag) -> None:
        if not self._is_revoked:
            await renewing.stop(None, STOP_SECONDS)
            return
        async with self._keeper.block:
            lifecycle = self._keeper.lifecycle
            # A holder has outlived the earlier closes. A waiter gives up because of them.
            closings = self._keeper.closings if self._is_given_up else lifecycle.closings
            try:
                lifecycle.note_unsettled(renewing)
                await renewing.stop(lost.set, STOP_SECONDS)
                lost.set()
                deadline = min(lost.expires_at, monotonic() + self._end_seconds)
                if monotonic() < deadline and not await self._revoke(number, deadline):
                    detach(partial(self._revoke_later, number, lost.expires_at, closings))
            finally:
                lifecycle.unsettled.pop(renewing, None)

    async def _revoke(self, number: int, deadline: float) -> bool:
        """Return False if another attempt may help. A lease that cannot be revoked ends by itself."""
        return await self._clean_up(REVOKE, rpc.LeaseRevokeRequest(ID=number), deadline)

    async def _clean_up(
        self, target: Method[Any], request: rpc.LeaseRevokeRequest | rpc.TxnRequest, deadline: float
    ) -> bool:
        """Send a request, also after a `close`. Return False if another attempt may help."""
        for client in (self._keeper.client, self._keeper.spare):
            try:
                await borrow_rpc(client).call(target, request, max(deadline - monotonic(), 0.0))
                return True
            except EtcdError as error:
                if error.reason != CLOSED_REASON:
                    return not is_transient(error)
        return True

    async def _revoke_later(self, number: int, expires_at: float, closings: int) -> None:
        """Retry until the lease expires. A `close` makes the attempt the last: a shutdown may wait for all tasks."""
        async with self._keeper.block:
            while monotonic() < expires_at:
                is_done = await self._revoke(number, min(expires_at, monotonic() + END_SECONDS))
                if is_done or self._keeper.lifecycle.is_closed_since(closings):
                    return
                await sleep(RETRY_SECONDS)

    async def _renew(self, stopping: AsyncFlag) -> None:
        """Renew the lease until it is lost, or no longer wanted."""
        number, lost = self.id, self.lost  # the next block has others
        client = borrow_rpc(self._keeper.client)
        renewal = client.lease.renewal(number)
        pause = self._seconds_until_renewal(lost)
        try:
            while not await stopping.wait_for(max(min(pause, lost.expires_at - monotonic()), 0.0)):
                began_at = monotonic()
                if began_at >= lost.expires_at:
                    cause = STALL_TEXT if self._has_stalled else "no member has answered"
                    logger().warning("lease %x is lost: it was not renewed for %d s: %s", number, self.ttl, cause)
                else:
                    self._has_looked = True
                if lost.is_set():
                    return
                if client is not borrow_rpc(self._keeper.client):  # it was closed
                    renewal.close()
                    client = borrow_rpc(self._keeper.client)
                    renewal = client.lease.renewal(number)
                try:
                    response = await renewal.renew(lost.expires_at - began_at)
                except EtcdError as error:
                    logger().info("lease %x was not renewed: %s", number, error.reason or error)
                    was_closed = client is not borrow_rpc(self._keeper.client)
                    pause = 0.0 if was_closed else min(RETRY_SECONDS, self.ttl / KEEP_ALIVES_PER_TTL)
                    continue
                if response.TTL <= 0:
                    if not lost.is_set():
                        logger().warning("lease %x is lost: it has expired or was revoked", number)
                    return
                lost.expires_at, self._has_looked = began_at + response.TTL, False
                pause = began_at + response.TTL / KEEP_ALIVES_PER_TTL - monotonic()  # the answer may have taken long
        finally:
            renewal.close()
            if not stopping.is_set():
                lost.set()  # also if the event loop ends before the block
