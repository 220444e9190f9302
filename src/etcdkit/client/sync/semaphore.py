# Generated from client/aio/semaphore.py by tools/generate_sync_client.py. Do not edit.
"""A semaphore: the first `limit` places of a lock are holders (see `places`)."""

import os
import sys
import threading

from etcdkit.base.display.reprs import describe
from etcdkit.client.core.holder import default_holder
from etcdkit.client.deadlines import wait_seconds
from etcdkit.client.durations import Duration, Ttl, to_timeout, to_ttl
from etcdkit.client.operations import Condition
from etcdkit.client.space import Text
from etcdkit.client.sync.places import Place, read_holders
from etcdkit.client.sync.runtime import INTERRUPTS, Flag, current_caller
from etcdkit.client.sync.store import Store
from etcdkit.client.values import KeyValue


class Slot(Place):
    """What one holder of a semaphore has, with `lost` and `is_held` as a lock has them."""

    def __init__(self, client: Store, name: bytes, limit: int, ttl: int, timeout: float | None) -> None:
        value = f"semaphore of {limit} held by {default_holder()}"  # the dashboard reads it
        super().__init__(client, name, ttl, limit, value.encode())
        self._wait_seconds = timeout
        self._caller = current_caller()
        self._pid = os.getpid()
        self._frame: object = None  # of the function whose `with` has taken it


def _own(slots: list[Slot]) -> list[Slot]:
    """Return those that the calling thread or task has taken."""
    return [slot for slot in tuple(slots) if slot._caller is current_caller() and slot._pid == os.getpid()]


class Semaphore:
    """A lock for up to `limit` holders, in the order of arrival. All its users must give the same limit.

    ```python
    with client.semaphore("downloads", 3) as slot:
        client.txn().when(slot.is_held).then(put("downloaded", "cat.png")).commit()
    ```

    As with Python's own semaphores, one object can be used again and shared: each block has a slot of its own.
    If that slot was lost, the end of the block raises LeaseLost.
    """

    def __init__(self, client: Store, name: Text, limit: int, ttl: Ttl, timeout: Duration | None) -> None:
        if not isinstance(limit, int) or limit < 1:
            raise ValueError(f"limit is a number of holders, at least 1; not {limit!r}")
        self._client = client
        self._name = client.space.key(name)
        self._limit = limit
        self._ttl = to_ttl(ttl)
        self._timeout = to_timeout(timeout)
        self._guard = threading.RLock()  # never held while waiting; reentrant for signal handlers
        self._of_blocks: list[Slot] = []
        self._acquired: list[Slot] = []

    def __repr__(self) -> str:
        name = self._name.removeprefix(self._client.space.namespace)
        return describe(self, name=name, limit=self._limit, ttl=self._ttl)

    @property
    def lost(self) -> Flag:
        """That of the newest slot of the calling thread or task."""
        return self._own_slot().lost

    @property
    def is_held(self) -> Condition:
        """That of the newest slot of the calling thread or task."""
        return self._own_slot().is_held

    def __enter__(self) -> Slot:
        if self._timeout is None and len(_own(self._of_blocks)) >= self._limit:
            raise RuntimeError("the caller is in the blocks of all slots of the semaphore: leave one first")
        return self._take(self._of_blocks, self._timeout, sys._getframe(1))

    def __exit__(self, kind: type[BaseException] | None = None, *details: object) -> None:
        # Only the frame tells which block ends: those of generators end in any order, and in any thread.
        self._give(self._of_blocks, sys._getframe(1), reports_loss=kind is None)

    def acquire(self, blocking: bool = True, timeout: Duration | None = None) -> bool:
        """Wait for a slot; return whether it was taken. Without `timeout`, that of `client.semaphore` applies.

        ```python
        downloads = client.semaphore("downloads", 3)
        has_slot = downloads.acquire(timeout=5)
        ```
        """
        try:
            self._take(self._acquired, wait_seconds(blocking, to_timeout(timeout), self._timeout))
        except TimeoutError:
            return False
        return True

    def release(self) -> None:
        """Give up a slot from `acquire`; any thread or task may do that. Raise RuntimeError if there is none.

        ```python
        downloads.release()
        ```
        """
        self._give(self._acquired)

    def holders(self) -> list[KeyValue]:
        """Return the keys of all clients' slots, oldest first. Each value names a host and a process.

        ```python
        print([holder.text for holder in client.semaphore("downloads", 3).holders()])
        ```
        """
        return read_holders(self._client, self._name + b"/", self._limit)

    def _own_slot(self) -> Slot:
        own = _own(self._of_blocks + self._acquired)
        if not own and len(acquired := self._acquired[:2]) == 1 and acquired[0]._pid == os.getpid():
            own = acquired  # `asyncio.shield` and `asyncio.gather` call `acquire` in a task of its own
        if not own:
            raise RuntimeError("the caller has no slot of the semaphore: use it in its block, or after acquire()")
        return max(own, key=lambda slot: slot.revision)

    def _take(self, slots: list[Slot], seconds: float | None, frame: object = None) -> Slot:
        slot = Slot(self._client, self._name, self._limit, self._ttl, seconds)
        try:
            slot._begin(slot._wait_seconds)
            slot._frame = frame
            with self._guard:
                slots.append(slot)
        except BaseException:
            self._forget(slots, slot)
            slot._give_up()
            raise
        return slot

    def _give(self, slots: list[Slot], frame: object = None, *, reports_loss: bool = False) -> None:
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
                    slot._raise_if_lost()
            finally:
                slot._end()
        except INTERRUPTS:
            if slot is not None:
                self._forget(slots, slot)
                slot._end()
            raise

    def _forget(self, slots: list[Slot], slot: Slot) -> None:
        slot._frame = None
        with self._guard:
            if slot in slots:
                slots.remove(slot)
