"""A semaphore: the first `limit` places of a lock are holders (see `places`)."""

import os
import sys
import threading

from etcdkit.base.display.reprs import describe
from etcdkit.client.aio.places import AsyncPlace, read_holders
from etcdkit.client.aio.runtime import INTERRUPTS, AsyncFlag, current_caller
from etcdkit.client.aio.store import AsyncStore
from etcdkit.client.core.holder import default_holder
from etcdkit.client.deadlines import wait_seconds
from etcdkit.client.durations import Duration, Ttl, to_timeout, to_ttl
from etcdkit.client.operations import Condition
from etcdkit.client.space import Text
from etcdkit.client.values import KeyValue


class AsyncSlot(AsyncPlace):
    """What one holder of a semaphore has, with `lost` and `is_held` as a lock has them."""

    def __init__(self, client: AsyncStore, name: bytes, limit: int, ttl: int, timeout: float | None) -> None:
        value = f"semaphore of {limit} held by {default_holder()}"  # the dashboard reads it
        super().__init__(client, name, ttl, limit, value.encode())
        self._wait_seconds = timeout
        self._caller = current_caller()
        self._pid = os.getpid()
        self._frame: object = None  # of the function whose `with` has taken it


def _own(slots: list[AsyncSlot]) -> list[AsyncSlot]:
    """Return those that the calling thread or task has taken."""
    return [slot for slot in tuple(slots) if slot._caller is current_caller() and slot._pid == os.getpid()]


class AsyncSemaphore:
    """A lock for up to `limit` holders, in the order of arrival. All its users must give the same limit.

    ```python
    async with client.semaphore("downloads", 3) as slot:
        await client.txn().when(slot.is_held).then(put("downloaded", "cat.png")).commit()
    ```

    As with Python's own semaphores, one object can be used again and shared: each block has a slot of its own.
    If that slot was lost, the end of the block raises LeaseLost.
    """

    def __init__(self, client: AsyncStore, name: Text, limit: int, ttl: Ttl, timeout: Duration | None) -> None:
        if not isinstance(limit, int) or limit < 1:
            raise ValueError(f"limit is a number of holders, at least 1; not {limit!r}")
        self._client = client
        self._name = client.space.key(name)
        self._limit = limit
        self._ttl = to_ttl(ttl)
        self._timeout = to_timeout(timeout)
        self._guard = threading.RLock()  # never held while waiting; reentrant for signal handlers
        self._of_blocks: list[AsyncSlot] = []
        self._acquired: list[AsyncSlot] = []

    def __repr__(self) -> str:
        name = self._name.removeprefix(self._client.space.namespace)
        return describe(self, name=name, limit=self._limit, ttl=self._ttl)

    @property
    def lost(self) -> AsyncFlag:
        """That of the newest slot of the calling thread or task."""
        return self._own_slot().lost

    @property
    def is_held(self) -> Condition:
        """That of the newest slot of the calling thread or task."""
        return self._own_slot().is_held

    async def __aenter__(self) -> AsyncSlot:
        if self._timeout is None and len(_own(self._of_blocks)) >= self._limit:
            raise RuntimeError("the caller is in the blocks of all slots of the semaphore: leave one first")
        return await self._take(self._of_blocks, self._timeout, sys._getframe(1))

    async def __aexit__(self, kind: type[BaseException] | None = None, *details: object) -> None:
        # Only the frame tells which block ends: those of generators end in any order, and in any thread.
        await self._give(self._of_blocks, sys._getframe(1), reports_loss=kind is None)

    async def acquire(self, blocking: bool = True, timeout: Duration | None = None) -> bool:
        """Wait for a slot; return whether it was taken. Without `timeout`, that of `client.semaphore` applies.

        ```python
        downloads = client.semaphore("downloads", 3)
        has_slot = await downloads.acquire(timeout=5)
        ```
        """
        try:
            await self._take(self._acquired, wait_seconds(blocking, to_timeout(timeout), self._timeout))
        except TimeoutError:
            return False
        return True

    async def release(self) -> None:
        """Give up a slot from `acquire`; any thread or task may do that. Raise RuntimeError if there is none.

        ```python
        await downloads.release()
        ```
        """
        await self._give(self._acquired)

    async def holders(self) -> list[KeyValue]:
        """Return the keys of all clients' slots, oldest first. Each value names a host and a process.

        ```python
        print([holder.text for holder in await client.semaphore("downloads", 3).holders()])
        ```
        """
        return await read_holders(self._client, self._name + b"/", self._limit)

    def _own_slot(self) -> AsyncSlot:
        own = _own(self._of_blocks + self._acquired)
        if not own and len(acquired := self._acquired[:2]) == 1 and acquired[0]._pid == os.getpid():
            own = acquired  # `asyncio.shield` and `asyncio.gather` call `acquire` in a task of its own
        if not own:
            raise RuntimeError("the caller has no slot of the semaphore: use it in its block, or after acquire()")
        return max(own, key=lambda slot: slot.revision)

    async def _take(self, slots: list[AsyncSlot], seconds: float | None, frame: object = None) -> AsyncSlot:
        slot = AsyncSlot(self._client, self._name, self._limit, self._ttl, seconds)
        try:
            await slot._begin(slot._wait_seconds)
            slot._frame = frame
            with self._guard:
                slots.append(slot)
        except BaseException:
            self._forget(slots, slot)
            await slot._give_up()
            raise
        return slot

    async def _give(self, slots: list[AsyncSlot], frame: object = None, *, reports_loss: bool = False) -> None:
        """End the newest slot of that frame, or else of the caller; if another thread or task took it, the oldest."""
        slot = None
        try:
            with self._guard:
                if not slots:
                    raise RuntimeError("no slot is acquired: call release() once for each acquire() that succeeded")
                of_frame = [each for each in slots if frame is not None and each._frame is frame]
                slot = next(reversed(of_frame or _own(slots)), slots[0])
                self._forget(slots, slot)
            try:
                if reports_loss:
                    await slot._raise_if_lost()
            finally:
                await slot._end()
        except INTERRUPTS:
            if slot is not None:
                self._forget(slots, slot)
                await slot._end()
            raise

    def _forget(self, slots: list[AsyncSlot], slot: AsyncSlot) -> None:
        slot._frame = None
        with self._guard:
            if slot in slots:
                slots.remove(slot)
