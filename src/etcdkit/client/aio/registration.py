"""A key that exists while its block runs, and is written again with a new lease whenever it was lost."""

from contextlib import suppress
from functools import partial
from weakref import WeakValueDictionary

from etcdkit.base.display.reprs import describe
from etcdkit.base.errors import EtcdError, LeaseNotFound, PermissionDenied
from etcdkit.client.aio.block_work import AsyncBlockWork
from etcdkit.client.aio.hold import AsyncHold, attempt_seconds
from etcdkit.client.aio.keeper import AsyncKeeper
from etcdkit.client.aio.lease import RETRY_SECONDS
from etcdkit.client.aio.runtime import INTERRUPTS, AsyncBackground, AsyncFlag
from etcdkit.client.aio.store import AsyncStore
from etcdkit.client.aio.waiting import AsyncWait
from etcdkit.client.durations import CallTimeout, Ttl, to_ttl
from etcdkit.client.log import logger
from etcdkit.client.rpc.method import USE_DEFAULT
from etcdkit.client.rpc.request import compare, put_request, range_request, txn_request
from etcdkit.client.space import Text, to_bytes
from etcdkit.client.writes import IDEMPOTENT_TXN

# Those in a block, by their identities. The pytest fixtures end what a test leaves open, whichever client made it.
OPEN: WeakValueDictionary[int, AsyncRegistration] = WeakValueDictionary()


class AsyncRegistrationHold(AsyncHold):
    """The key with one lease."""

    def __init__(self, client: AsyncStore, name: bytes, value: bytes, ttl: int) -> None:
        super().__init__(client, ttl, value)
        self._name = name

    async def _take(self, wait: AsyncWait) -> tuple[bytes, int]:
        key = self._client.space.key(self._name)
        entry = put_request(key, self._value, lease=self._lease.id)
        request = txn_request([compare("create", key, "=", 0)], [entry], [range_request(key)])
        with suppress(PermissionDenied):  # the condition needs the right to read
            response = await wait.scope.call(IDEMPOTENT_TXN, request, timeout=wait.request_seconds())
            if response.succeeded:
                return key, response.header.revision
            found = response.responses[0].response_range.kvs[0]
            if found.lease == self._lease.id:  # an earlier attempt of this call has written it
                return key, found.mod_revision
        # A plain put cannot fail over: a late copy of it would overwrite a newer value.
        revision = await wait.scope.put(self._name, self._value, lease=self._lease.id, timeout=wait.request_seconds())
        return key, revision


class AsyncRegistration(AsyncBlockWork):
    """The key exists when the block begins, and is deleted at its end, or `ttl` seconds after a crash.

    ```python
    async with client.register("services/web/a", "10.0.0.7:8080", ttl=10) as registration:
        print("listed" if registration.is_registered else "coming back")
    ```

    If its lease expires or the key is deleted, it is written again as soon as the cluster answers. A value that another
    client has written over it stays until that key is deleted.
    """

    def __init__(self, client: AsyncStore, key: Text, value: Text, ttl: Ttl) -> None:
        super().__init__()
        self._client = client
        self._key = to_bytes(key)
        self._value = to_bytes(value)
        self._ttl = to_ttl(ttl)
        self._hold: AsyncRegistrationHold | None = None

    def __repr__(self) -> str:
        return describe(self, key=self._key, ttl=self._ttl, is_registered=self.is_registered)

    @property
    def is_registered(self) -> bool:
        """Whether the key exists, as far as this process knows."""
        return self._hold is not None and not self._hold.lost.is_set()

    async def __aenter__(self) -> AsyncRegistration:
        if not self._in_block.acquire(blocking=False):
            raise RuntimeError("the registration is in a block already: enter it only once at a time")
        try:
            keeper = AsyncKeeper(self._client)
            self._hold = await self._register(self._client, None)
            self._work = keeper.background(partial(self._keep, keeper), f"registration {self._key!r}")
            self._work.start()
            OPEN[id(self)] = self
        except BaseException:
            await self._end()
            raise
        return self

    def _forget(self) -> None:
        self._hold = None
        OPEN.pop(id(self), None)

    async def _stop(self, work: AsyncBackground | None) -> None:
        try:
            await super()._stop(work)
        finally:
            if self._hold is not None:
                await self._hold._end()

    async def update(self, value: Text, *, timeout: CallTimeout = USE_DEFAULT) -> None:
        """Give the key a new value. It is also the one that is written after a loss, even if this call fails.

        ```python
        async with client.register("services/web/a", "starting") as registration:
            await registration.update("10.0.0.7:8080")
        ```
        """
        self._value = to_bytes(value)
        if (hold := self._hold) is None:
            raise RuntimeError("the registration has not begun: update it in the block of client.register()")
        hold._value = self._value
        with suppress(LeaseNotFound):
            hold._written_at = await self._client.put(self._key, value, lease=hold._lease.id, timeout=timeout)
            return
        hold.lost.set()

    def _wake(self) -> None:
        if self._hold is not None:
            self._hold.lost.set()

    async def _register(self, client: AsyncStore, timeout: float | None) -> AsyncRegistrationHold:
        hold = AsyncRegistrationHold(client, self._key, self._value, self._ttl)
        try:
            await hold._begin(timeout)
        except INTERRUPTS:
            await hold._give_up()
            raise
        return hold

    async def _keep(self, keeper: AsyncKeeper[AsyncStore], stopping: AsyncFlag) -> None:
        while (old := self._hold) is not None and not stopping.is_set():
            await old.lost.wait()
            if stopping.is_set():
                return
            try:
                new = await self._register(keeper.client, attempt_seconds(self._ttl))
            except EtcdError as error:
                logger().warning("%r is not registered, trying again: %s", self._key, error)
                await stopping.wait_for(RETRY_SECONDS)
                continue
            if not stopping.is_set():
                self._hold = new
                logger().info("%r is registered again", self._key)
                if new._value != self._value:  # `update` was called meanwhile
                    new.lost.set()
            if stopping.is_set():  # the block has ended meanwhile, and may not have seen the new one
                await new._end()
            await old._end()  # only now: if its lease still lived, the key was never missing
