"""Unary calls and watches with callbacks, for the clients that measure latency or send large values."""

import asyncio
import time
from collections.abc import Callable

from benchmarks import messages
from benchmarks.clients.connections import check_answered, fail
from benchmarks.process import BenchError
from etcdkit.pb import rpc_pb2
from etcdkit.transport.http2._nghttp2 import Session


class TimedCall:
    """One unary call. `done` gets the seconds from its start to its status; an error goes to `lost`."""

    __slots__ = ("_began", "_call", "_done", "_lost")

    def __init__(
        self, session: Session, path: bytes, message: bytes, done: Callable[[float], None], lost: asyncio.Future[None]
    ) -> None:
        self._done = done
        self._lost = lost
        self._began = time.perf_counter()
        self._call = session.request(path, (), self, message)

    def on_close(self, error: int, /) -> None:
        seconds = time.perf_counter() - self._began
        try:
            check_answered(self._call)
        except BenchError as refusal:
            fail(self._lost, refusal)
        else:
            self._done(seconds)

    def on_message(self, message: bytes, /) -> None:
        pass

    def on_end(self) -> None:
        pass

    def on_drain(self) -> None:
        pass


class PrefixWatch:
    """A watch of a prefix with `prev_kv`, as Kubernetes makes it. `on_events` gets the number in each response."""

    def __init__(
        self, session: Session, prefix: bytes, on_events: Callable[[int], None], lost: asyncio.Future[None]
    ) -> None:
        self._on_events = on_events
        self._lost = lost
        self.created: asyncio.Future[None] = asyncio.get_running_loop().create_future()
        session.request(messages.WATCH_PATH, (), self).write(messages.watch_prefix(prefix))

    def on_message(self, message: bytes, /) -> None:
        response = rpc_pb2.WatchResponse.FromString(message)
        if response.canceled:
            fail(self._lost, BenchError(f"a watch was cancelled: {response.cancel_reason}"))
        elif response.created:
            self.created.set_result(None)
        else:
            self._on_events(len(response.events))

    def on_close(self, error: int, /) -> None:
        fail(self._lost, BenchError(f"a watch stream ended with {error}"))

    def on_end(self) -> None:
        pass

    def on_drain(self) -> None:
        pass


class Countdown:
    """Counts responses and events; `over` is done when all have arrived."""

    def __init__(self) -> None:
        self._missing = 0
        self.over: asyncio.Future[None] = asyncio.get_running_loop().create_future()

    def expect(self, count: int) -> None:
        """Begin a new part of the load. The last one must be over."""
        assert self._missing == 0, f"{-self._missing} responses or events too many"
        self._missing = count
        self.over = asyncio.get_running_loop().create_future()

    def arrived(self, count: int = 1) -> None:
        self._missing -= count
        if self._missing == 0 and not self.over.done():
            self.over.set_result(None)
