"""A key with a lease of its own, from taking to release: the common part of locks, semaphores, jobs and registrations.

    begin    grants the lease, lets the subclass take a key with it, and watches that key
    end      revokes the lease, which deletes the key

A hold is used once. `lost` is that of its lease, and is also set when the key is deleted. After each
lost stream the key is read again: a restore may have brought back an earlier holder, or an earlier value.

A signal handler may raise in any call. So callers keep `_begin` and their own bookkeeping in one `try`, and repeat an
`_end` that was interrupted.
"""

from abc import ABC, abstractmethod
from contextlib import closing
from functools import partial
from time import monotonic
from typing import Final

from etcdkit.base.display.reprs import describe
from etcdkit.base.errors import EtcdError
from etcdkit.client.aio.keeper import AsyncKeeper
from etcdkit.client.aio.lease import RETRY_SECONDS, AsyncLease
from etcdkit.client.aio.runtime import AsyncBackground, AsyncFlag, AsyncHome
from etcdkit.client.aio.store import AsyncStore, borrow_rpc
from etcdkit.client.aio.waiting import AsyncWait
from etcdkit.client.core.attempts import KEEP_ALIVES_PER_TTL
from etcdkit.client.core.watch import Output
from etcdkit.client.errors import Closed, LeaseLost
from etcdkit.client.log import logger
from etcdkit.client.operations import Condition, IsHeld
from etcdkit.client.rpc import method
from etcdkit.client.rpc.aio_watch import AsyncWatcher
from etcdkit.client.rpc.request import compare, put_request, range_request, txn_request, watch_request
from etcdkit.client.writes import IDEMPOTENT_TXN
from etcdkit.pb import rpc_pb2 as rpc

# Most holds are over sooner, and so cost no watch and no connection for it.
WATCH_AFTER_SECONDS: Final = 0.2
# A busy member needs so long for an answer, however short the TTL is.
ATTEMPT_SECONDS_MIN: Final = 1.0
# A caller that gives up waits so long for the removal of its key.
GIVE_UP_SECONDS: Final = 1.0
# The end of a block waits so long to learn whether its key still exists: enough to ask a second member.
LAST_LOOK_SECONDS: Final = 2.0


def attempt_seconds(ttl: int) -> float:
    """Return the time for one request in the background: if a member hangs, another one is asked within the TTL."""
    return max(ttl / KEEP_ALIVES_PER_TTL, ATTEMPT_SECONDS_MIN)


class AsyncHold(ABC):
    """What one holder has."""

    def __init__(self, client: AsyncStore, ttl: int, value: bytes = b"") -> None:
        self._client = client
        self._keeper = AsyncKeeper(client)
        self._lease = AsyncLease(client, ttl)
        self._key = b""  # with its namespace
        self._value = value
        self._revision = 0
        self._written_at = 0  # the revision of the holder's last write to the key
        self._guarding: AsyncBackground | None = None
        self._watcher: AsyncWatcher | None = None
        self._deletes_key = False  # the holder itself does: no cause for a warning

    def __repr__(self) -> str:
        return describe(self, key=self._key or None, revision=self._revision or None, lost=self.lost.is_set())

    @property
    def lost(self) -> AsyncFlag:
        """Is set when it has ended, or may have gone to another client: `lost.is_set()`."""
        return self._lease.lost

    @property
    def revision(self) -> int:
        """The revision at which its key was written."""
        if not self._revision:
            raise RuntimeError("it was never held: use it in its block, or after acquire()")
        return self._revision

    @property
    def is_held(self) -> Condition:
        """The condition for `txn().when(...)` that it is still held when the cluster carries out the transaction."""
        return IsHeld(self._key, self.revision, self._is_known_lost)

    def _is_known_lost(self) -> bool:
        """A forked process sees no renewals, so its `lost` proves nothing."""
        return self.lost.is_set() and not (self._guarding is not None and self._guarding.home.is_forked)

    async def _raise_if_lost(self) -> None:
        """For the end of a block that has raised nothing itself. Call it before `_end`, which sets `lost`."""
        if self._guarding is None or self._guarding.home.is_forked:
            return
        if self.lost.is_set() or await self._is_key_gone():
            raise LeaseLost(f"{self._key!r} was lost before its block ended: another holder may have run meanwhile")

    async def _is_key_gone(self) -> bool:
        """Ask the cluster, because the watch begins late and may lag. Without an answer, `lost` alone decides."""
        seconds = min(LAST_LOOK_SECONDS, max(self.lost.expires_at - monotonic(), 0.0))
        try:
            async with self._keeper.block:
                rpc_client = borrow_rpc(self._keeper.client)
                found = await rpc_client.call(method.KV_RANGE, range_request(self._key, keys_only=True), seconds)
        except EtcdError:
            return False
        return not found.kvs or found.kvs[0].create_revision > self._revision

    async def _is_displaced(self) -> bool:
        """Return whether its key does not count, although it may exist."""
        return False

    @abstractmethod
    async def _take(self, wait: AsyncWait) -> tuple[bytes, int]:
        """Write a key with the lease, and wait until it counts; return the key and the revision of that write."""

    async def _begin(self, timeout: float | None, scope: AsyncStore | None = None) -> None:
        """Raise TimeoutError if the key does not count after so many seconds. `scope`: of an earlier wait."""
        wait = AsyncWait(scope or self._client, timeout, self._lease)
        home = AsyncHome()
        self._lease._grant_timeout = wait.request_seconds()
        try:
            self._client._lifecycle.note_unsettled(wait)
            if wait.scope.is_closed:
                raise Closed
            await self._lease.__aenter__()
            with closing(wait):
                key, revision = await self._take(wait)
            if home.is_forked:  # a greenlet has waited across a fork, and the parent has the same key
                raise EtcdError("the wait belongs to the parent process: begin a new one")
            if self.lost.is_set():
                raise LeaseLost
            self._key, self._revision, self._written_at = key, revision, revision
            self._guarding = self._keeper.background(
                partial(self._guard, monotonic() + WATCH_AFTER_SECONDS), f"hold {key!r}", WATCH_AFTER_SECONDS
            )
            self._guarding.start()
        # async only
        except EtcdError:
            await self._give_up()
            if wait.scope.is_closed:  # as during the wait, whichever request was running
                raise Closed from None
            raise
        # end
        except BaseException:
            await self._give_up()
            raise
        finally:
            self._client._lifecycle.unsettled.pop(wait, None)

    async def _give_up(self) -> None:
        """End it because its caller will not get it. Idempotent."""
        self._lease._end_seconds = GIVE_UP_SECONDS
        self._lease._is_given_up = True
        await self._end()

    async def _end(self) -> None:
        """Idempotent. A forked process leaves the hold to its parent."""
        try:
            if self._guarding is not None:
                await self._guarding.stop(self._close_watch)
        finally:
            await self._end_lease()

    async def _end_lease(self) -> None:
        await self._lease.__aexit__()

    def _close_watch(self) -> None:
        if self._watcher is not None:
            self._watcher.close()

    async def _guard(self, watch_at: float, stopping: AsyncFlag) -> None:
        """Set `lost` when the key is deleted."""
        pause = max(watch_at - monotonic(), 0.0)
        try:
            while not await stopping.wait_for(pause) and not self.lost.is_set():
                pause = RETRY_SECONDS
                try:
                    if await self._wait_deleted(stopping) and not (stopping.is_set() or self.lost.is_set()):
                        if not self._deletes_key:
                            logger().warning("%r is lost: its key was deleted, or the cluster was restored", self._key)
                        self.lost.set()
                except EtcdError as error:
                    logger().debug("%r is not watched, trying again: %s", self._key, error.reason or error)
        finally:
            if not stopping.is_set():
                self.lost.set()  # the event loop ends before the hold

    async def _wait_deleted(self, stopping: AsyncFlag) -> bool:
        """Return True when the key is deleted or counts no longer; False if it must be read again."""
        self._watcher = self._keeper.client.open_watch(watch_request(self._key, filters=[rpc.WatchCreateRequest.NOPUT]))
        self._watcher.supervise()
        try:
            if stopping.is_set():  # `_end` may have missed this watch
                return False
            # The read follows the start of the stream. Before it, a restore could come between the two.
            await self._watcher.start(attempt_seconds(self._lease.ttl))
            if not (stopping.is_set() or await self._check_key()):
                return True
            while not stopping.is_set():
                update = await self._watcher.next_update()
                if update.kind in (Output.RECONNECTED, Output.ENDED):
                    break
                # A member that lags may also show the deletion of an earlier key of that name.
                if any(event.kv.mod_revision > self._revision for event in update.response.events):
                    return True
            return False
        finally:
            self._watcher.close()

    async def _check_key(self) -> bool:
        """Return whether the key still counts. Replace a value that comes from a backup."""
        written_at, seconds = self._written_at, attempt_seconds(self._lease.ttl)
        found = await self._keeper.client.call(method.KV_RANGE, range_request(self._key), timeout=seconds)
        if not found.kvs or found.kvs[0].create_revision > self._revision or await self._is_displaced():
            return False
        if (kv := found.kvs[0]).mod_revision < written_at:
            if kv.lease != self._lease.id:
                return False
            entry = put_request(self._key, self._value, lease=kv.lease)
            request = txn_request([compare("mod", self._key, "=", kv.mod_revision)], [entry])
            if (answer := await self._keeper.client.call(IDEMPOTENT_TXN, request, timeout=seconds)).succeeded:
                self._written_at = answer.header.revision
        return True
