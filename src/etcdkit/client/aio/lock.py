"""A lock: one holder at a time, whose key lives as long as its lease.

It excludes `etcdctl lock`, `etcdctl elect`, and the locks and elections of Go's client.
"""

import os
from typing import Self

from etcdkit.base.display.reprs import describe
from etcdkit.client.aio.places import AsyncPlace, read_holders
from etcdkit.client.aio.runtime import INTERRUPTS, AsyncFlag, current_caller
from etcdkit.client.aio.scope import AsyncScope
from etcdkit.client.aio.store import AsyncStore
from etcdkit.client.aio.turns import AsyncTurns
from etcdkit.client.aio.waiting import HELD_TEXT
from etcdkit.client.core.holder import default_holder
from etcdkit.client.deadlines import deadline_after, seconds_until, wait_seconds
from etcdkit.client.durations import Duration, Ttl, to_timeout, to_ttl
from etcdkit.client.operations import Condition
from etcdkit.client.space import Text, to_bytes
from etcdkit.client.values import KeyValue


class AsyncLock:
    """An exclusive lock for the time of a block, which begins as soon as the lock is free.

    ```python
    async with client.lock("job", ttl=10) as lock:
        await client.txn().when(lock.is_held).then(put("total", "7")).commit()
        print("send this number with each write elsewhere:", lock.revision)
    ```

    As with Python's own locks, one object can be used again and shared, and it is not reentrant. `revision`, `lost`
    and `is_held` are those of its present or last holder.

    `revision` grows from holder to holder: a storage that refuses smaller numbers is safe from a holder that
    was paused. `lost` is set when the lock may have gone to another client, for example after a cut connection.
    Then `is_held` stays false, and the end of the block raises LeaseLost, unless the block has raised an exception of
    its own. `release` does not raise it: look at `lost` before.

    The `value` of its key says who holds it: `HOST:PID` by default. `holders` reads that.

    With a short timeout and no reachable member, a wait still gets 2 seconds to start, and one to clean up.
    """

    def __init__(
        self, client: AsyncStore, name: Text, ttl: Ttl, timeout: Duration | None, value: Text | None = None
    ) -> None:
        self._client = client
        self._name = client.space.key(name)
        self._ttl = to_ttl(ttl)
        self._timeout = to_timeout(timeout)
        self._value = None if value is None else to_bytes(value)
        self._hold = self._new_hold()
        self._is_fresh = True  # `_hold` has not begun; its `lost` may have been handed out already
        self._pid = os.getpid()
        self._turns = AsyncTurns()  # taken from before `_hold` begins until after its end
        self._ticket: object = None  # of that turn
        self._is_locked = False
        self._block_caller: object = None  # the thread or task that is in the block
        self._is_inherited = False  # the parent of this process held it at the fork

    def __repr__(self) -> str:
        name = self._name.removeprefix(self._client.space.namespace)
        is_locked = self.locked()
        return describe(
            self, name=name, ttl=self._ttl, locked=is_locked, lost=self.lost.is_set() if is_locked else None
        )

    @property
    def lost(self) -> AsyncFlag:
        """Is set when another client may hold the lock: `lock.lost.is_set()`."""
        return self._hold.lost

    @property
    def revision(self) -> int:
        """The fencing token: a number that is larger than that of each earlier holder."""
        return self._hold.revision

    @property
    def is_held(self) -> Condition:
        """The condition for `txn().when(...)` that the lock is still held when the cluster carries out the writes."""
        return self._hold.is_held

    async def __aenter__(self) -> Self:
        caller = current_caller()
        await self._acquire(self._timeout)
        self._block_caller = caller
        return self

    async def __aexit__(self, kind: type[BaseException] | None = None, *details: object) -> None:
        try:
            if self._is_locked and kind is None:
                await self._hold._raise_if_lost()
        finally:
            await self.release()

    async def acquire(self, blocking: bool = True, timeout: Duration | None = None) -> bool:
        """Wait for the lock; return whether it was taken. Without `timeout`, that of `client.lock` applies.

        ```python
        lock = client.lock("job")
        if await lock.acquire(timeout=5):
            print("held since revision", lock.revision)
        ```
        """
        try:
            await self._acquire(wait_seconds(blocking, to_timeout(timeout), self._timeout))
        except TimeoutError:
            return False
        return True

    def locked(self) -> bool:
        """Return whether this object was acquired and not yet released. It does not ask the cluster.

        ```python
        assert lock.locked()
        ```
        """
        self._notice_fork()
        return self._is_locked

    async def holders(self) -> list[KeyValue]:
        """Return the key of the holder, whichever client that is; none if the lock is free. Waiters are left out.

        ```python
        for holder in await client.lock("job").holders():
            print(holder.text, "holds it since revision", holder.create_revision)
        ```
        """
        return await read_holders(self._client, self._name + b"/", 1)

    async def release(self) -> None:
        """Give the lock up; any thread or task may do that. Raise RuntimeError if it is not acquired.

        ```python
        await lock.release()
        ```
        """
        self._notice_fork()
        was_locked, self._is_locked = self._is_locked, False
        if not was_locked:
            if not self._is_inherited:
                raise RuntimeError("the lock is not acquired: call release() once for each acquire() that succeeded")
            self._is_inherited = False  # a forked process leaves the lock to its parent
            return
        self._block_caller = None
        hold, ticket = self._hold, self._ticket
        try:
            try:
                await hold._end()
            finally:
                self._turns.leave(ticket)
        except INTERRUPTS:
            self._turns.leave(ticket)
            await hold._end()
            raise

    async def _acquire(self, seconds: float | None) -> None:
        self._notice_fork()
        if seconds is None and self._block_caller is current_caller():
            raise RuntimeError("the lock is not reentrant, and the caller is in its block: take it only once")
        deadline, scope = deadline_after(seconds), AsyncScope(self._client)
        ticket, hold = object(), None
        try:
            if not await self._turns.take(seconds, ticket, scope):
                raise TimeoutError(HELD_TEXT)
            hold = self._hold if self._is_fresh else self._new_hold()
            self._is_fresh = False
            await hold._begin(seconds_until(deadline), scope)
        except BaseException:
            self._turns.leave(ticket)
            if hold is not None:
                await hold._give_up()
            raise
        self._hold, self._ticket, self._is_locked = hold, ticket, True

    def _new_hold(self) -> AsyncPlace:
        value = default_holder().encode() if self._value is None else self._value
        return AsyncPlace(self._client, self._name, self._ttl, value=value)

    def _notice_fork(self) -> None:
        """A forked process is another client: it waits for its parent in the cluster."""
        if self._pid != os.getpid():
            self._pid, self._turns, self._is_fresh = os.getpid(), AsyncTurns(), False  # `_hold` names the parent
            self._is_inherited, self._is_locked, self._block_caller = self._is_locked, False, None
