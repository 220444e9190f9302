"""Elections: a lock whose holder, the leader, publishes a value."""

from collections.abc import AsyncGenerator, AsyncIterator, Awaitable, Callable
from contextlib import aclosing

# sync: from inspect import iscoroutinefunction
from etcdkit.base.display.reprs import describe
from etcdkit.client.aio.lease import RETRY_SECONDS
from etcdkit.client.aio.lock import AsyncLock
from etcdkit.client.aio.places import follow_first, read_holders
from etcdkit.client.aio.runtime import AsyncFlag, cancel_when, resolve
from etcdkit.client.aio.scope import AsyncScope
from etcdkit.client.aio.store import AsyncStore
from etcdkit.client.core.failure import is_outage
from etcdkit.client.durations import Duration, Ttl
from etcdkit.client.errors import LeaseLost
from etcdkit.client.log import Reminder, logger
from etcdkit.client.rpc import method
from etcdkit.client.rpc.request import put_request, txn_request
from etcdkit.client.space import Text, to_bytes
from etcdkit.client.values import KeyValue


class AsyncLeadership(AsyncLock):
    """A lock whose holder tells all others a value."""

    async def proclaim(self, value: Text) -> None:
        """Replace the value. Raise LeaseLost if this candidate leads no longer.

        It is also the value that is written again after a restore, even if this call fails.

        ```python
        async with client.election("leader").campaign("host-a") as leadership:
            await leadership.proclaim("host-a, ready")
        ```
        """
        hold = self._hold
        fence, entry = hold.is_held, put_request(hold._key, to_bytes(value), lease=hold._lease.id)
        hold._value = entry.value
        answer = await self._client.call(method.KV_TXN, txn_request([fence.build(self._client.space)], [entry]))
        if not answer.succeeded:
            raise LeaseLost
        hold._written_at = answer.header.revision


def _is_loss(error: BaseException) -> bool:
    """Return whether it ends only this term. A group comes from a task group of the work."""
    if isinstance(error, BaseExceptionGroup):
        return all(_is_loss(each) for each in error.exceptions)
    return isinstance(error, LeaseLost) or is_outage(error)


async def _pause(scope: AsyncScope) -> None:
    """Raise Closed if the client is closed."""
    await scope.wait_for(AsyncFlag(), RETRY_SECONDS)


class AsyncElection:
    """An election: one candidate leads, the others wait for their turn.

    ```python
    async with client.election("leader").campaign("host-a"):
        print("host-a leads")
    ```
    """

    def __init__(self, client: AsyncStore, name: Text) -> None:
        self._client = client
        self._name = name
        self._prefix = client.space.key(name) + b"/"

    def __repr__(self) -> str:
        return describe(self, name=to_bytes(self._name))

    def campaign(self, value: Text, *, ttl: Ttl = 10, timeout: Duration | None = None) -> AsyncLeadership:
        """Return the leadership: its block begins when this candidate leads, and ends it.

        ```python
        async with client.election("leader").campaign("host-a", ttl=10, timeout=60) as leadership:
            print("host-a leads since revision", leadership.revision)
        ```
        """
        return AsyncLeadership(self._client, self._name, ttl, timeout, to_bytes(value))

    async def run[Value](
        self, value: Text, work: Callable[[AsyncLeadership], Awaitable[Value]], *, ttl: Ttl = 10
    ) -> Value:
        """Campaign, call `work` as the leader, and return its result. After a loss, campaign and call it again.

        ```python
        async def clean_up(leadership: AsyncLeadership) -> None:
            while not await leadership.lost.wait(0.1):
                runs = await client.update("runs", lambda old: old.text + "x" if old else "x", when=leadership.is_held)
                if len(runs.value) >= 3:
                    return


        await client.election("cleaner").run("host-a", clean_up)
        ```

        When `lost` is set, the asynchronous client cancels `work`, and waits for its end. A thread cannot be cancelled,
        so there `work` must check `lost`. Either can be too late: only writes with `when=leadership.is_held` are safe.

        It is also a loss if `work` raises LeaseLost, fails because the cluster cannot be reached or is full, or returns
        after the leadership was lost. Any other exception of `work` is passed on. During an outage, it keeps
        campaigning, and the logger `etcdkit.election` warns once a minute.

        The client's `close` sets `lost`, too. When `work` has ended, the leader resigns, and this raises Closed.
        """
        if not callable(work):
            raise TypeError(f"work must be a function that takes the leadership, not {type(work).__name__}")
        # sync: if iscoroutinefunction(work):
        # sync:     raise TypeError("Client cannot run a coroutine function: give run() a plain function")
        scope, reminder = AsyncScope(self._client), Reminder("etcdkit.election")
        while True:
            leadership = self.campaign(value, ttl=ttl)
            try:
                async with leadership, cancel_when(leadership.lost):
                    scope.set_at_close(leadership.lost)
                    scope._lifecycle.note_callback(leadership)
                    outcome = work(leadership)
                    # async only
                    if not isinstance(outcome, Awaitable):  # Blocking work keeps the lease from being renewed.
                        raise TypeError("work must return an awaitable: define it with `async def`, or use Client")
                    # end
                    return await resolve(outcome)
            except Exception as error:
                if not _is_loss(error):
                    raise
                if is_outage(error):
                    reminder.warn("campaigning again in %r after: %r", self._name, error)
                elif not scope.is_closed_anywhere:
                    logger().warning("the leadership of %r is lost: campaigning again", self._name)
            finally:
                scope._lifecycle.callbacks.pop(leadership, None)
                scope._lifecycle.wakers.pop(leadership.lost, None)
            await _pause(scope)

    async def leader(self) -> KeyValue | None:
        """Return the key of the leader, with its value; None if there is no leader.

        ```python
        leader = await client.election("leader").leader()
        print(leader.text if leader else "no leader")
        ```
        """
        return next(iter(await read_holders(self._client, self._prefix, 1)), None)

    async def observe(self) -> AsyncIterator[KeyValue]:
        """Yield who leads, and again for each new leader or value. `follow` also tells that there is no leader.

        ```python
        election = client.election("leader")
        async with election.campaign("host-a"):
            async for leader in election.observe():
                print(leader.text, "leads")
                break
        ```
        """
        async with aclosing(self.follow()) as leaders:
            async for leader in leaders:
                if leader is not None:
                    yield leader

    async def follow(self) -> AsyncGenerator[KeyValue | None]:
        """Yield what `leader` would return, and again after each change.

        ```python
        async for leader in client.election("leader").follow():
            print(leader.text if leader else "no leader")
            break
        ```
        """
        last: object = self  # neither a leader nor None
        async with aclosing(follow_first(self._client, self._prefix)) as leaders:
            async for leader in leaders:
                if leader != last:
                    yield leader
                last = leader
