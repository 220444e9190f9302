"""Forwards calls unchanged: unary calls, and calls with one request and a stream of responses."""

import asyncio
from collections.abc import Awaitable, Callable
from functools import partial

from etcdkit.base.errors import Canceled, EtcdError
from etcdkit.base.loop.tasks import TaskOwner
from etcdkit.proxy.grpc.members import MemberChannels, metadata_of
from etcdkit.proxy.grpc.response_room import ResponseRoom
from etcdkit.transport.grpc.call import Call
from etcdkit.transport.http2.server import StreamMethod, UnaryMethod


class Forwarding:
    """Creates methods that forward their calls."""

    def __init__(self, members: MemberChannels, tasks: TaskOwner) -> None:
        self._members = members
        self._tasks = tasks

    def unary(self, *, is_repeatable: bool, is_urgent: bool = False) -> UnaryMethod:
        async def ask(call: Call) -> bytes:
            return await self.ask(call, call.message, is_repeatable=is_repeatable)

        return self.answering(ask, is_urgent=is_urgent)

    def answering(self, work: Callable[[Call], Awaitable[bytes]], *, is_urgent: bool = False) -> UnaryMethod:
        """Return a method that answers with what `work` returns, or with the EtcdError that it raises."""

        async def respond(call: Call) -> None:
            call.respond(await work(call))

        def handle(call: Call) -> None:
            self._tasks.start_request(respond(call), lambda error: call.fail(error.code, error.text))

        return UnaryMethod(handle, is_urgent=is_urgent)

    def stream(self, *, may_stall: bool = False) -> StreamMethod:
        return StreamMethod(lambda call: StreamedCall(call, self._members, self._tasks), may_stall=may_stall)

    async def ask(self, call: Call, message: bytes, *, is_repeatable: bool) -> bytes:
        """Repeat the client's call with `message` at a member. Raise EtcdError."""
        send = partial(self._members.unary, call.path, message, metadata_of(call), deadline=call.deadline)
        if not is_repeatable:
            return await send()
        assert call.accounts is not None
        room = ResponseRoom(call.accounts)
        try:
            try:
                return await send(is_repeatable=True, admit=room.admit)
            except EtcdError:
                if not room.refused_bytes:
                    raise
            await room.wait_granted()
            if call.closed:
                raise Canceled
            return await send(is_repeatable=True, admit=room.admit)
        finally:
            room.release()  # from here on, the transport counts the response


class StreamedCall:
    """A call with one request. If one side ends it, it ends on the other side, too."""

    def __init__(self, call: Call, members: MemberChannels, tasks: TaskOwner) -> None:
        self._call = call
        self._members = members
        self._tasks = tasks
        self._running: asyncio.Task[None] | None = None
        self._has_room = asyncio.Event()
        self._has_room.set()

    def on_message(self, message: bytes, /) -> None:
        if self._running is None:
            self._running = self._tasks.start_request(self._run(message), self._fail)

    def on_end(self) -> None:
        pass

    def on_drain(self) -> None:
        self._has_room.set()

    def on_close(self, error: int, /) -> None:
        if self._running is not None:
            self._running.cancel()

    async def _run(self, message: bytes) -> None:
        stream = await self._members.open_stream(self._call.path, metadata_of(self._call))
        try:
            await stream.write(message)
            stream.finish_writing()
            while (answer := await stream.read()) is not None:
                if not self._call.write(answer):
                    self._has_room.clear()
                    stream.pause()
                    await self._has_room.wait()
            self._call.finish()
        finally:
            stream.cancel()

    def _fail(self, error: EtcdError) -> None:
        self._call.fail(error.code, error.text)
