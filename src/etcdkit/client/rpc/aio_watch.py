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
from etcdkit.client.rpc.aio_heartbeat import AsyncHeartbeat
from etcdkit.client.rpc.watch_state import PROGRESS_REQUEST, WatchState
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
        self._opening: asyncio.Task[ClientStream] | None = None  # outlasts a read that is cancelled
        self._stream: ClientStream | None = None
        self._kept: rpc.WatchResponse | None = None  # read by `start`
        self._heartbeat: AsyncHeartbeat | None = None  # of `_stream`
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
            if self._heartbeat is not None:
                message = await self._heartbeat.read(deadline)
            elif deadline is None:
                message = await stream.read()
            else:
                async with asyncio.timeout(deadline - time.monotonic()):
                    message = await stream.read()
            if message is None:
                raise EtcdError("the server ended the watch stream", UNAVAILABLE)
            response = rpc.WatchResponse.FromString(message)
            if self._client.has_user:
                self._state.check_token(response)
        except EtcdError as error:
            lost, self._stream, was_open = self._stream, None, self._state.is_open
            if lost is not None:
                lost.cancel()
            if self._state.canceled:
                return None
            if not self._state.note_loss(error, had_stream=lost is not None, endpoints=len(self._client.endpoints)):
                raise errors.client_error(error) from None
            self._client.note_lost(lost, method.WATCH_PATH, error)
            if was_open and not self._state.resumes:
                raise errors.client_error(error) from None
            await asyncio.sleep(retry.WATCH_PAUSE_SECONDS)
            return None
        self._client.note_answer()
        return self._state.take(response)

    async def request_progress(self) -> None:
        """Ask the server for the watch's revision; the answer is a response without events."""
        stream = await self._open()
        await stream.write(PROGRESS_REQUEST)

    def close(self) -> None:
        """End the watch; a task that reads it gets None. A forked process leaves that of its parent alone."""
        if os.getpid() != self._pid:
            return
        self._state.canceled = True
        if self._stream is not None:
            self._stream.cancel()
        if self._opening is not None:
            self._opening.cancel()

    async def __aiter__(self) -> AsyncIterator[rpc.WatchResponse]:
        while (response := await self.read()) is not None:
            yield response

    async def _open(self, deadline: float | None = None) -> ClientStream:
        """Return the stream; open it if there is none. Raise EtcdError."""
        if self._stream is not None:
            return self._stream
        if self._opening is None:
            self._opening = asyncio.create_task(self._open_new(deadline))
            self._opening.add_done_callback(self._end_opening)
        opening = self._opening
        await asyncio.wait({opening})
        if opening.cancelled():
            raise errors.closed_error()
        return opening.result()

    def _end_opening(self, opening: asyncio.Task[ClientStream]) -> None:
        self._opening = None
        if not opening.cancelled():
            opening.exception()  # if no reader waits, the next one tries again

    async def _open_new(self, deadline: float | None) -> ClientStream:
        if self._state.canceled:
            raise errors.closed_error()
        stream = await self._client.open_stream(method.WATCH_PATH, deadline, renews_token=False)
        try:
            await stream.write(self._state.create_request().SerializeToString())
            if self._state.canceled:
                raise errors.closed_error()
        except BaseException:  # for example a cancelled task
            stream.cancel()
            raise
        self._stream = stream
        self._heartbeat = AsyncHeartbeat(self._client, stream, self._state) if self._state.is_supervised else None
        return stream

    def __del__(self) -> None:
        """A loop that was left by `break` or an exception must not leave the watch at the server."""
        if self._stream is not None and not self._loop.is_closed() and os.getpid() == self._pid:
            # The garbage collector may run in any thread.
            self._loop.call_soon_threadsafe(self._stream.cancel)
