"""The client as one operation sees it: after the next `close`, it stays closed. See `lifecycle`."""

from collections.abc import Callable
from functools import partial

from google.protobuf.message import Message

from etcdkit.base.errors import CANCELED
from etcdkit.client.aio.runtime import AsyncFlag, AsyncOutcome, current_home, resolve
from etcdkit.client.aio.store import AsyncStore
from etcdkit.client.core.failure import CLOSED_REASON
from etcdkit.client.durations import CallTimeout
from etcdkit.client.errors import Closed, NotSent
from etcdkit.client.rpc.aio import AsyncRpcClient
from etcdkit.client.rpc.aio_watch import AsyncWatcher
from etcdkit.client.rpc.method import USE_DEFAULT, Method
from etcdkit.client.space import Text
from etcdkit.pb.rpc_pb2 import WatchCreateRequest


class AsyncScope:
    """An `AsyncStore`. Requests go through the client's own methods, which a program may have wrapped."""

    def __init__(self, client: AsyncStore) -> None:
        self._closings: int = client._closings if isinstance(client, AsyncScope) else client._lifecycle.closings
        self._home = hash(current_home())
        self._client = client
        self._lifecycle = client._lifecycle
        self._backlogs = client._backlogs
        self.options = client.options
        self.space = client.space

    @property
    def is_closed(self) -> bool:
        return self._lifecycle.closed_at.get(self._home, 0) > self._closings

    @property
    def is_closed_anywhere(self) -> bool:
        return self.is_closed or self._lifecycle.waits_ended_at > self._closings

    @property
    def rpc(self) -> AsyncRpcClient:
        return self._client.rpc

    async def call[Response: Message](
        self, target: Method[Response], request: Message, endpoint: str = "", *, timeout: CallTimeout = USE_DEFAULT
    ) -> Response:
        endpoints = (endpoint,) if endpoint else ()
        return await self._send(lambda: self._client.call(target, request, *endpoints, timeout=timeout))

    async def put(self, key: Text, value: Text, *, lease: int = 0, timeout: CallTimeout = USE_DEFAULT) -> int:
        return await self._send(lambda: self._client.put(key, value, lease=lease, timeout=timeout))

    def open_watch(self, request: WatchCreateRequest) -> AsyncWatcher:
        watcher = self._client.open_watch(request)
        if self.is_closed:
            watcher.close()
        return watcher

    async def wait_for(self, flag: AsyncFlag, seconds: float | None) -> bool:
        """As `flag.wait_for`, but a `close` sets the flag, and then this raises Closed."""
        try:
            self.set_at_close(flag)
            is_set = await flag.wait_for(seconds)
        finally:
            self._lifecycle.wakers.pop(flag, None)
        if self.is_closed_anywhere:
            raise Closed
        return is_set

    def set_at_close(self, flag: AsyncFlag) -> None:
        """Let a `close` set the flag, until the caller pops it from the lifecycle's `wakers`."""
        self._lifecycle.wakers[flag] = partial(self._set_if_closed, flag)
        self._set_if_closed(flag)

    def _set_if_closed(self, flag: AsyncFlag) -> None:
        if self.is_closed_anywhere:
            flag.set()

    async def _send[Value](self, request: Callable[[], AsyncOutcome[Value]]) -> Value:
        try:
            # If another thread closes the client right after the check, it waits for this request.
            self._lifecycle.note_unsettled(request)
            if self.is_closed:
                raise NotSent(CLOSED_REASON, CANCELED)
            return await resolve(request())
        finally:
            self._lifecycle.unsettled.pop(request, None)
