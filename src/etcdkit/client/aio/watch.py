"""A watch: the changes of a key or of all keys with a prefix, in order."""

from __future__ import annotations

from collections import deque
from collections.abc import AsyncIterator
from typing import TYPE_CHECKING, Final

from etcdkit.base.errors import EtcdError
from etcdkit.client.aio.runtime import AsyncHome, read_watch, sleep
from etcdkit.client.aio.turns import AsyncTurns
from etcdkit.client.core.failure import explain, is_transient
from etcdkit.client.deadlines import deadline_after, seconds_until
from etcdkit.client.errors import Closed, Restored
from etcdkit.client.rpc import method
from etcdkit.client.rpc.client import USE_DEFAULT
from etcdkit.client.rpc.request import ZERO_BYTE, range_request
from etcdkit.client.rpc.watch_state import cancel_error, is_other_history
from etcdkit.client.values import Event

if TYPE_CHECKING:
    from etcdkit.client.aio.client import AsyncClient
    from etcdkit.client.rpc.aio_watch import AsyncWatcher
    from etcdkit.client.space import Space
    from etcdkit.pb import rpc_pb2 as rpc

# With no time at all the connection would not be read, and `read(0)` would never find a change.
READ_SECONDS_MIN: Final = 0.001
# The least time for the read that tells a restored cluster from a member that is behind, and the pause after a failure.
CHECK_SECONDS_MIN: Final = 1.0
RETRY_SECONDS: Final = 0.1


class AsyncWatch:
    """Yields each change once, without a gap, whatever happens to connections and members.

    ```python
    async with client.watch(prefix="config/") as changes:
        await client.put("config/timeout", "30")
        async for change in changes:
            print(change.kv.name, "deleted" if change.is_delete else change.kv.text)
            break
    ```

    In the block the watch is active: no change after its begin is missed. Iteration raises Compacted if the cluster has
    removed changes that were not read yet, and its subclass Restored if the cluster went back; then read the keys again
    and watch from that revision on. It ends when the watch or its client is closed. If several read it, each change
    goes to one of them.

    `revision` is where to go on later: a watch with `since=revision + 1` misses nothing. In the middle of a transaction
    it is the revision before, so that such a watch repeats the transaction.
    """

    def __init__(
        self, watcher: AsyncWatcher, space: Space, client: AsyncClient | None = None, *, resumes: bool = True
    ) -> None:
        if client is not None:
            watcher.state.supervise(resumes=resumes)
        self._watcher = watcher
        self._space = space
        self._client = client
        self._home = AsyncHome()
        self._turns = AsyncTurns()
        self._events: deque[Event] = deque()
        self._has_begun = False
        self._is_entered = False
        self._is_closed = False
        self._end: EtcdError | None = None  # why the cluster has ended it
        # Invariant: all changes up to it were read, so a watch with `since=revision + 1` misses none.
        self.revision = max(watcher.state.next_revision - 1, 0)

    async def __aenter__(self) -> AsyncWatch:
        self._check_home()
        if self._is_closed or (self._watcher.state.canceled and self._end is None):
            raise Closed("the watch is closed: make a new one with client.watch(..., since=watch.revision + 1)")
        if self._is_entered:
            raise RuntimeError("the watch is in a block already: read it there, or make a new one with client.watch()")
        self._is_entered = True
        try:
            await self._begin()
        except BaseException:
            self._is_entered = False
            raise
        return self

    async def __aexit__(self, *exc_info: object) -> None:
        self.close()

    async def __aiter__(self) -> AsyncIterator[Event]:
        while True:
            try:
                event = await self.read()
            except Closed:
                return
            yield event

    async def read(self, timeout: float | None = None) -> Event:
        """Return the next change. Raise TimeoutError if none comes in so many seconds, and Closed after `close`.

        ```python
        revision = await client.put("price", "12")
        async with client.watch("price", since=revision) as changes:
            change = await changes.read(timeout=60)
        ```
        """
        self._check_home()
        deadline = deadline_after(timeout)
        if not await self._turns.take(timeout):
            raise TimeoutError("another reader has waited for the next change all the time")
        try:
            if self._is_closed:
                raise Closed
            if timeout is None:
                await self._begin()
            while not self._events:
                await self._receive(seconds_until(deadline))
            event = self._events.popleft()
            revision = event.kv.mod_revision
            # The changes of a transaction share a revision, and arrive together.
            has_more = bool(self._events) and self._events[0].kv.mod_revision == revision
            self.revision = revision - 1 if has_more else revision
            return event
        finally:
            self._turns.give()

    async def _receive(self, seconds: float | None) -> None:
        """Wait for the next response, and keep its changes."""
        if self._end is not None:
            raise self._end
        if self._watcher.state.doubted is not None and not self._watcher.state.canceled:
            return await self._check_history(self._watcher.state.doubted, seconds)
        try:
            response = await read_watch(self._watcher, None if seconds is None else max(seconds, READ_SECONDS_MIN))
        except TimeoutError:
            self._note_start()
            raise
        except EtcdError as error:
            raise explain(error) from None
        if response is None:
            raise Closed
        if response.canceled:
            self._end = cancel_error(response)
            raise self._end
        self._events.extend(map(self._space.event, response.events))
        self._note_start()

    async def _check_history(self, known: rpc.ResponseHeader, seconds: float | None) -> None:
        """End the watch if the cluster, and not only one member, is behind what the watch has seen."""
        assert self._client is not None
        request = range_request(self._watcher.state.key or ZERO_BYTE, count_only=True)
        timeout = USE_DEFAULT if seconds is None else max(seconds, CHECK_SECONDS_MIN)
        try:
            header = (await self._client.call(method.KV_RANGE, request, timeout=timeout)).header
        except EtcdError as error:
            if not (is_transient(error) and self._watcher.state.resumes):
                raise
            if seconds == 0:
                raise TimeoutError(error.text) from None
            return await sleep(RETRY_SECONDS)
        self._watcher.state.doubted = None
        if is_other_history(header, known):
            self._watcher.close()
            self._end = restored = Restored()
            restored.revision = header.revision
            raise restored

    def _note_start(self) -> None:
        """A watch "from now" learns from the cluster which revision that is, and a quiet one how far it has come."""
        if not self._events:
            self.revision = max(self._watcher.state.next_revision - 1, self.revision)

    def _check_home(self) -> None:
        if self._home.is_forked:
            raise EtcdError("the watch belongs to the parent process: make a new one with client.watch()")
        if not self._home.is_here:
            raise RuntimeError("the watch belongs to another event loop: make a new one with client.watch()")

    async def _begin(self, timeout: float | None = USE_DEFAULT) -> None:
        """Wait until the cluster watches. Raise Unreachable if that takes longer than the timeout."""
        if self._has_begun:
            return
        try:
            await self._watcher.start(timeout)
        except EtcdError as error:
            raise explain(error) from None
        self._has_begun = True
        self._note_start()

    def close(self) -> None:
        """End the watch, as the end of its block does.

        ```python
        changes = client.watch("price")
        changes.close()
        ```
        """
        self._is_closed = True
        self._home.call(self._watcher.close)
