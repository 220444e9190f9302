"""A watch of the asynchronous client: `async for response in client.watch(watch_request(b"k", prefix=True))`."""

import asyncio
import os

from etcdkit.client.deadlines import seconds_until
from etcdkit.client.rpc import errors
from etcdkit.client.rpc.aio_caller import AsyncCaller
from etcdkit.client.rpc.aio_watch_stream import AsyncWatchStream
from etcdkit.pb import rpc_pb2 as rpc
from etcdkit.transport.grpc.channel import ClientStream


class AsyncWatcher(AsyncWatchStream):
    """One watch on a stream of its own. One task reads; others may request progress or close it."""

    def __init__(self, client: AsyncCaller, request: rpc.WatchCreateRequest) -> None:
        super().__init__(client, request)
        self._opening: asyncio.Task[ClientStream] | None = None  # outlasts a read that is short or cancelled
        self._loop = asyncio.get_running_loop()
        client._pool.add_watcher(self)

    def close(self) -> None:
        super().close()
        if self._opening is not None and os.getpid() == self._pid:
            self._opening.cancel()

    async def _open(self, deadline: float | None, *, is_start: bool) -> ClientStream:
        if self._opening is None:
            self._opening = asyncio.create_task(self._open_new(deadline if is_start else None))
            self._opening.add_done_callback(self._end_opening)
        opening = self._opening
        async with asyncio.timeout(None if is_start else seconds_until(deadline)):
            await asyncio.wait({opening})
        if opening.cancelled():
            raise errors.closed_error()
        return opening.result()

    def _end_opening(self, opening: asyncio.Task[ClientStream]) -> None:
        self._opening = None
        if not opening.cancelled():
            opening.exception()  # if no reader waits, the next one tries again

    def __del__(self) -> None:
        """A loop that was left by `break` or an exception must not leave the watch at the server."""
        if self._stream is not None and not self._loop.is_closed() and os.getpid() == self._pid:
            # The garbage collector may run in any thread.
            self._loop.call_soon_threadsafe(self._stream.cancel)
