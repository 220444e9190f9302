"""A call with one request that may wait long: it has a task of its own, which is cancelled if the client disconnects.

    open(call) > on_message(request) > task: work(call, request) ... call.respond, call.write > on_close: task cancelled

Handlers of unary methods are not told when the client disconnects. A call that waits in a queue must know it, so these
methods are registered as streams, which look the same on the wire.
"""

import asyncio
from collections.abc import Awaitable, Callable
from typing import Any

from google.protobuf.message import DecodeError

from etcdkit.api.v3.dispatch import refuse
from etcdkit.base.errors import UNKNOWN, EtcdError
from etcdkit.base.loop.tasks import TaskOwner
from etcdkit.transport.grpc.call import Call, StreamHandler


class WaitingCall:
    """One call: the transport's StreamHandler, and the methods for its task."""

    def __init__(
        self,
        call: Call,
        tasks: TaskOwner,
        parse: Callable[[bytes], Any],
        work: Callable[[WaitingCall, Any], Awaitable[None]],
    ) -> None:
        self.call = call
        self._tasks = tasks
        self._parse = parse
        self._work = work
        self._task: asyncio.Task[None] | None = None
        self._is_over = False
        self._has_room = asyncio.Event()
        self._has_room.set()

    async def write(self, message: bytes) -> None:
        """Send one message, and wait while the client does not read."""
        self.queue(message)
        await self.wait_room()

    def queue(self, message: bytes) -> None:
        """Send one message; call `wait_room` before the next."""
        if not self.call.write(message):
            self._has_room.clear()

    async def wait_room(self) -> None:
        """Wait while the client does not read."""
        await self._has_room.wait()

    def abort(self, error: EtcdError) -> None:
        """End the call with `error`, and cancel its task."""
        self._finish(error)
        if self._task is not None:
            self._task.cancel()

    async def _run(self, request: Any) -> None:
        await self._work(self, request)
        self._finish()

    def _finish(self, error: EtcdError | None = None) -> None:
        if self._is_over or self.call.closed:
            return
        self._is_over = True
        if error is None:
            self.call.finish()
        else:
            self.call.fail(error.code, error.text)

    # -- StreamHandler

    def on_message(self, message: bytes, /) -> None:
        if self._task is not None or self._is_over:
            return  # such a call has only one request
        try:
            request = self._parse(message)
        except DecodeError as error:
            self._is_over = True
            refuse(self.call, error)
        else:
            self._task = self._tasks.start_request(self._run(request), self._finish)

    def on_end(self) -> None:
        if self._task is None:
            self._finish(EtcdError("EOF", UNKNOWN))

    def on_close(self, error: int, /) -> None:
        self._is_over = True
        if self._task is not None:
            self._task.cancel()
            self._task = None  # its exception refers to this object

    def on_drain(self) -> None:
        self._has_room.set()


def unary_that_waits(
    tasks: TaskOwner, parse: Callable[[bytes], Any], answer: Callable[[Call, Any], Awaitable[bytes]]
) -> Callable[[Call], StreamHandler]:
    """Return the opener for the calls of a unary method whose answer may take long."""

    async def work(waiting: WaitingCall, request: Any) -> None:
        await waiting.write(await answer(waiting.call, request))

    return lambda call: WaitingCall(call, tasks, parse, work)


def server_stream(
    tasks: TaskOwner, parse: Callable[[bytes], Any], work: Callable[[WaitingCall, Any], Awaitable[None]]
) -> Callable[[Call], StreamHandler]:
    """Return the opener for the calls of a method with one request and many responses."""
    return lambda call: WaitingCall(call, tasks, parse, work)
