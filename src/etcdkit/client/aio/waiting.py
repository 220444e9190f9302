"""The calls of a client that waits in the queue of a lock, a semaphore or an election, or for a job."""

from __future__ import annotations

from time import monotonic
from typing import TYPE_CHECKING, Final

from google.protobuf.message import Message

from etcdkit.client.aio.runtime import read_watch
from etcdkit.client.aio.watch import cancel_error
from etcdkit.client.errors import Closed, LeaseLost
from etcdkit.client.rpc.method import Answer, Method
from etcdkit.pb import rpc_pb2 as rpc

if TYPE_CHECKING:
    from etcdkit.client.aio.client import AsyncClient
    from etcdkit.client.aio.lease import AsyncLease
    from etcdkit.client.rpc.aio_watch import AsyncWatcher

# How often one who waits looks whether its lease still lives.
LOOK_SECONDS: Final = 0.5
HELD_TEXT: Final = "somebody else has held it all the time"


class AsyncWaitingCalls:
    """Implements `rpc.queue.Calls`. `timeout`: seconds until a wait ends with TimeoutError; None: never."""

    def __init__(self, client: AsyncClient, lease: AsyncLease | None = None, timeout: float | None = None) -> None:
        self._client = client
        self._lease = lease
        self._deadline = None if timeout is None else monotonic() + timeout

    async def call(self, target: Method[Answer], request: Message) -> Answer:
        return await self._client.call(target, request)

    def watch(self, request: rpc.WatchCreateRequest) -> AsyncWaitingWatch:
        return AsyncWaitingWatch(self._client.open_watch(request), self._lease, self._deadline)

    async def wait_change(self, request: rpc.WatchCreateRequest) -> None:
        """Return at the first change, or if the history is compacted: either way, the keys must be read again."""
        watch = self.watch(request)
        try:
            response = await watch.read()
        finally:
            watch.close()
        if response.canceled and not response.compact_revision:
            raise cancel_error(response)


class AsyncWaitingWatch:
    """A watch that ends when the waiter's lease is lost, or its time is over."""

    def __init__(self, watcher: AsyncWatcher, lease: AsyncLease | None, deadline: float | None) -> None:
        self._watcher = watcher
        self._lease = lease
        self._deadline = deadline

    async def read(self) -> rpc.WatchResponse:
        """Return the next response. Raise LeaseLost, TimeoutError, Closed."""
        while True:
            if self._lease is not None and self._lease.lost.is_set():
                raise LeaseLost
            seconds = LOOK_SECONDS
            if self._deadline is not None:
                seconds = min(seconds, self._deadline - monotonic())
                if seconds <= 0:
                    raise TimeoutError(HELD_TEXT)
            try:
                response = await read_watch(self._watcher, seconds)
            except TimeoutError:
                continue
            if response is None:
                raise Closed
            return response

    def close(self) -> None:
        self._watcher.close()
