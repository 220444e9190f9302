"""A watch of the asynchronous client: `async for response in client.watch(watch_request(b"k", prefix=True))`.

If the stream is lost, it is opened again, on another endpoint if necessary, and continues after the last event seen
(`watch_state`). If the server cancels the watch, iteration ends after the response that reports it.
"""

from __future__ import annotations

import asyncio
import os
import time
from collections.abc import AsyncIterator
from typing import TYPE_CHECKING

from etcdkit.base.errors import UNAVAILABLE, EtcdError
from etcdkit.client.rpc import errors, method, retry
from etcdkit.client.rpc.watch_state import WatchState
from etcdkit.pb import rpc_pb2 as rpc

if TYPE_CHECKING:
    from etcdkit.client.rpc.aio import AsyncRpcClient
    from etcdkit.transport.grpc.channel import ClientStream


class AsyncWatcher:
    """One watch on a stream of its own. One task reads; others may request progress or close it."""

    def __init__(self, client: AsyncRpcClient, request: rpc.WatchCreateRequest) -> None:
        self._client = client
        self._pid = os.getpid()
        self._state = WatchState(request)
        self._opening = asyncio.Lock()
        self._opening_limit: asyncio.Timeout | None = None  # with it, `close` ends an attempt to open the stream
        self._stream: ClientStream | None = None
        self._kept: rpc.WatchResponse | None = None  # read by `start`
        self._refusals = 0  # of tokens, in a row
        self._loop = asyncio.get_running_loop()

    @property
    def state(self) -> WatchState:
        """How far the watch has come."""
        return self._state

    async def start(self, timeout: float | None = None) -> None:
        """Return once the server watches: changes from now on are seen. Raises EtcdError if that takes too long."""
        deadline = self._client.deadline(timeout)
        try:
            while not (self._state.is_created or self._state.canceled or self._kept):
                self._kept = await self._step(deadline)
        except TimeoutError:
            raise errors.wait_error(None, self._client.endpoints) from None

    async def read(self) -> rpc.WatchResponse | None:
        """Return the next response, or None after a cancellation. It may be cancelled: nothing is lost."""
        while self._kept is None and not self._state.canceled:
            self._kept = await self._step()
        seen, self._kept = self._kept, None
        return seen

    async def _step(self, deadline: float | None = None) -> rpc.WatchResponse | None:
        """Read one response; return it if it is for the user. After a lost stream, pause and return None."""
        try:
            stream = await self._open(deadline)
            if deadline is None:
                message = await stream.read()
            else:
                async with asyncio.timeout(deadline - time.monotonic()):
                    message = await stream.read()
            if message is None:
                raise EtcdError("the server ended the watch stream", UNAVAILABLE)
        except EtcdError as error:
            lost, self._stream = self._stream, None
            if self._state.canceled:
                return None
            self._refusals += retry.is_stale_token(error)
            if not retry.may_resume(error, failures=self._refusals, endpoints=len(self._client.endpoints)):
                raise errors.client_error(error) from None
            self._client.note_lost(lost, method.WATCH_PATH, error)
            await asyncio.sleep(retry.WATCH_PAUSE_SECONDS)
            return None
        self._refusals = 0
        return self._state.take(rpc.WatchResponse.FromString(message))

    async def request_progress(self) -> None:
        """Ask the server for the watch's revision; the answer is a response without events."""
        stream = await self._open()
        await stream.write(rpc.WatchRequest(progress_request=rpc.WatchProgressRequest()).SerializeToString())

    def close(self) -> None:
        """End the watch; a task that reads it gets None. A forked process leaves that of its parent alone."""
        if os.getpid() != self._pid:
            return
        self._state.canceled = True
        if self._stream is not None:
            self._stream.cancel()
        limit, self._opening_limit = self._opening_limit, None
        if limit is not None:
            limit.reschedule(self._loop.time())

    async def __aiter__(self) -> AsyncIterator[rpc.WatchResponse]:
        while (response := await self.read()) is not None:
            yield response

    async def _open(self, deadline: float | None = None) -> ClientStream:
        """Return the stream; open it if there is none. Raise EtcdError."""
        async with self._opening:
            if self._stream is None:
                try:
                    async with asyncio.timeout(None) as self._opening_limit:
                        self._stream = await self._open_new(deadline)
                except TimeoutError:
                    raise errors.closed_error() from None
                finally:
                    self._opening_limit = None
            return self._stream

    async def _open_new(self, deadline: float | None) -> ClientStream:
        if self._state.canceled:
            raise errors.closed_error()
        stream = await self._client.open_stream(method.WATCH_PATH, deadline)
        try:
            await stream.write(self._state.create_request().SerializeToString())
            if self._state.canceled:
                raise errors.closed_error()
        except BaseException:  # for example a cancelled task
            stream.cancel()
            raise
        return stream

    def __del__(self) -> None:
        """A loop that was left by `break` or an exception must not leave the watch at the server."""
        if self._stream is not None and not self._loop.is_closed() and os.getpid() == self._pid:
            # The garbage collector may run in any thread.
            self._loop.call_soon_threadsafe(self._stream.cancel)
