"""Runtime of the async client; the sync one has its own: connections, flags, and work in the background.

`sync/runtime.py` has the same names without `Async`, for threads.
"""

import asyncio
import os
import threading
import weakref
from asyncio import sleep as sleep
from collections.abc import AsyncIterator, Awaitable, Callable, Coroutine
from contextlib import asynccontextmanager, suppress
from math import inf
from time import monotonic
from typing import BinaryIO, Final
from weakref import WeakKeyDictionary

from etcdkit.base.display.reprs import describe
from etcdkit.base.errors import EtcdError
from etcdkit.client.durations import Duration, to_timeout
from etcdkit.client.options import Options
from etcdkit.client.rpc.aio import AsyncLogin, AsyncRpcClient
from etcdkit.client.rpc.aio_watch import AsyncWatcher
from etcdkit.pb import rpc_pb2 as rpc

type Clients = dict[tuple[str, ...], AsyncRpcClient]
# What a user's function returns.
type AsyncOutcome[Value] = Awaitable[Value] | Value
# These come only where the code expects them. Any other exception may come from a signal handler, at any line.
EXPECTED_ERRORS: Final = (EtcdError, TimeoutError, asyncio.CancelledError)
# What a signal handler may raise in a coroutine.
INTERRUPTS: Final = (KeyboardInterrupt, SystemExit)
# An event loop has only weak references to its tasks.
_SHIELDED: set[asyncio.Task[None]] = set()


class AsyncConnections:
    """The connections of one client: each event loop has its own."""

    def __init__(self, options: Options) -> None:
        self._options = options
        self.login: AsyncLogin | None = None  # for all of them
        self._clients: WeakKeyDictionary[asyncio.AbstractEventLoop, Clients] = WeakKeyDictionary()
        self._last: tuple[weakref.ref[asyncio.AbstractEventLoop], AsyncRpcClient] | None = None  # with all endpoints

    def current(self, endpoints: tuple[str, ...] = ()) -> AsyncRpcClient:
        """Return the client for the running loop, connected with these endpoints or with all."""
        try:
            loop = asyncio.get_running_loop()
        except RuntimeError:
            raise RuntimeError(
                "AsyncClient needs a running event loop: call it in a coroutine, or use Client"
            ) from None
        last = self._last  # read once: a loop in another thread may replace it
        if last is not None and not endpoints and last[0]() is loop:
            return last[1]
        clients = self._clients.get(loop)
        if clients is None:
            self._forget_closed_loops()
            clients = self._clients[loop] = {}
        client = clients.get(endpoints)
        if client is None:
            client = clients[endpoints] = self._options.connect(AsyncRpcClient, endpoints, self.login)
        if not endpoints:
            self._last = weakref.ref(loop), client
        return client

    def _forget_closed_loops(self) -> None:
        """Clients refer to their loop, so that the weak keys alone would never go."""
        for reference in self._clients.keyrefs():
            loop = reference()
            if loop is not None and loop.is_closed():
                self._clients.pop(loop, None)

    def watch(self, request: rpc.WatchCreateRequest) -> AsyncWatcher:
        """Return a watch that ends with these connections."""
        return self.current().watch(request)

    async def close(self) -> None:
        """Close the connections of the running loop, and end their watches. Others end with their loops."""
        try:
            loop = asyncio.get_running_loop()
        except RuntimeError:
            return  # a forked process, in which its parent's loop does not run: the connections are the parent's
        self._last = None
        for client in self._clients.pop(loop, {}).values():
            await client.close()


class AsyncFlag(asyncio.Event):
    """Is set once, at the latest at `expires_at`. Any thread may set it, and any event loop may wait for it."""

    def __init__(self) -> None:
        super().__init__()
        # Checked at each look, because background work comes too late if the loop was blocked or the process paused.
        self.expires_at = inf
        self._is_set = False
        self._waiting: list[asyncio.Future[None]] = []

    def __repr__(self) -> str:
        return describe(self, is_set=self.is_set())

    def is_set(self) -> bool:
        if not self._is_set and monotonic() >= self.expires_at:
            self.set()
        return self._is_set

    def set(self) -> None:
        self._is_set = True
        for waiter in tuple(self._waiting):
            _call_in(waiter.get_loop(), waiter.cancel)

    def clear(self) -> None:
        self._is_set = False

    async def wait(self, timeout: Duration | None = None) -> bool:  # type: ignore[override]  # as in threading.Event
        return await self.wait_for(to_timeout(timeout))

    async def wait_for(self, seconds: float | None) -> bool:
        """Wait at most that long (None: no limit); return whether it is set."""
        deadline = inf if seconds is None else monotonic() + seconds
        waiter: asyncio.Future[None] = asyncio.get_running_loop().create_future()
        self._waiting.append(waiter)
        try:
            while not (self.is_set() or waiter.done()) and monotonic() < deadline:
                left = min(deadline, self.expires_at) - monotonic()
                await asyncio.wait({waiter}, timeout=None if left == inf else left)
        finally:
            self._waiting.remove(waiter)
        return self._is_set or waiter.done()

    def block_for(self, seconds: float) -> None:
        """Wait outside of a coroutine, where the runtime can. An event loop cannot: return at once."""


class AsyncHome:
    """The process and the event loop in which something has begun."""

    def __init__(self) -> None:
        self._pid = os.getpid()
        self._loop = asyncio.get_running_loop()

    @property
    def is_forked(self) -> bool:
        return os.getpid() != self._pid

    @property
    def is_gone(self) -> bool:
        """Whether its background work cannot run in this process any more."""
        return self.is_forked or self._loop.is_closed()

    @property
    def is_here(self) -> bool:
        """Whether the caller may use its connections."""
        return os.getpid() == self._pid and _find_loop() is self._loop

    @property
    def stands_still(self) -> bool:
        """Whether its background work does not run now."""
        return not self._loop.is_running()

    def call(self, callback: Callable[[], object]) -> None:
        """Call it there, now or soon; not at all if that place is gone."""
        if not self.is_forked:
            _call_in(self._loop, callback)


class AsyncBackground:
    """Work that goes on beside the caller's until `stop`. It gets a flag that says when it must end.

    `idle_seconds`: the work has nothing to do for so long. If it is stopped sooner, it costs no task.
    """

    def __init__(self, work: Callable[[AsyncFlag], Awaitable[None]], name: str, idle_seconds: float = 0.0) -> None:
        self.home = AsyncHome()
        self._stopping = AsyncFlag()
        self._task: asyncio.Task[None] | asyncio.TimerHandle | None  # None after `stop`
        if idle_seconds > 0:
            self._task = asyncio.get_running_loop().call_later(idle_seconds, self._begin, work, name)
        else:
            self._begin(work, name)

    def _begin(self, work: Callable[[AsyncFlag], Awaitable[None]], name: str) -> None:
        self._task = asyncio.create_task(self._run(work), name=name)

    def start(self) -> None:
        """A task starts by itself, at the caller's next wait."""

    async def _run(self, work: Callable[[AsyncFlag], Awaitable[None]]) -> None:
        await work(self._stopping)

    @property
    def is_caller(self) -> bool:
        return self._task is not None and current_caller() is self._task

    async def stop(self, wake: Callable[[], None] | None = None, seconds: float | None = None) -> None:
        """End the work, and wait for that. `wake` is called after the flag is set: it ends what the work waits for."""
        self.cancel(wake)
        if isinstance(self._task, asyncio.Task) and self.home.is_here and not self.is_caller:
            done, _ = await asyncio.wait({self._task}, timeout=seconds)
            if done:
                self._task = None  # its traceback refers to our owner, which only the garbage collector would free

    def cancel(self, wake: Callable[[], None] | None = None) -> None:
        """End the work from outside of a coroutine, and wait where the runtime can. An event loop cannot."""
        if self.home.is_forked:
            return  # a forked process has no part in its parent's work
        self._stopping.set()
        if wake is not None:
            self.home.call(wake)
        if not self.is_caller:
            self.home.call(lambda: self._task and self._task.cancel())  # the timer may be replaced before this runs


def _find_loop() -> asyncio.AbstractEventLoop | None:
    try:
        return asyncio.get_running_loop()
    except RuntimeError:
        return None


def _call_in(loop: asyncio.AbstractEventLoop, callback: Callable[[], object]) -> None:
    if _find_loop() is loop:
        callback()
        return
    with suppress(RuntimeError):  # the loop is closed
        loop.call_soon_threadsafe(callback)


def current_caller() -> object:
    """Return the task that calls; the thread if no loop runs, as in a forked process."""
    return threading.current_thread() if _find_loop() is None else asyncio.current_task()


def can_wait() -> bool:
    """Return whether other tasks run while the caller waits."""
    return _find_loop() is not None


def current_home() -> object:
    """Return a value that is equal for all callers that can wait for the same background work."""
    loop = _find_loop()
    return os.getpid(), loop and weakref.ref(loop)  # a block that never ends must not keep its closed loop alive


async def resolve[Value](outcome: AsyncOutcome[Value]) -> Value:
    """Return the result of a user's function, which may be a coroutine function."""
    return await outcome if isinstance(outcome, Awaitable) else outcome


@asynccontextmanager
async def cancel_when(flag: AsyncFlag) -> AsyncIterator[None]:
    """Cancel the block when the flag is set. The block then ends without an exception."""

    async def expire(limit: asyncio.Timeout) -> None:
        await flag.wait()
        limit.reschedule(0)

    try:
        # A timeout tells its own cancellation from one that the program has asked for.
        async with asyncio.timeout(None) as limit:
            waiting = asyncio.create_task(expire(limit))
            try:
                yield
            finally:
                waiting.cancel()
    except TimeoutError:
        if not limit.expired():
            raise


async def shielded(work: Callable[[], Coroutine[None, None, None]]) -> None:
    """Run clean-up work to its end, also if the caller is cancelled. anyio cancels each `await` of an ending block."""
    await asyncio.shield(detach(work))


def detach(work: Callable[[], Coroutine[None, None, None]]) -> asyncio.Task[None]:
    """Start clean-up work for which the caller need not wait. It ends with the event loop."""
    task = asyncio.create_task(work())
    _SHIELDED.add(task)
    task.add_done_callback(_SHIELDED.discard)
    return task


async def sync_file(file: BinaryIO) -> None:
    """Write a file to the disk, which may take seconds."""
    file.flush()
    await asyncio.to_thread(os.fsync, file.fileno())
