"""The watch streams of one simulated process: they take the output of the server's watchable store, as the API does."""

from __future__ import annotations

import random
from collections.abc import Callable
from typing import Final

from etcdkit.pb import rpc_pb2
from etcdkit.server.server import Server
from etcdkit.sim.applier import SLICE_SECONDS
from etcdkit.sim.clock import ProcessLoop
from etcdkit.state.watch.response import Fanout

# Longest pause between two steps for unsynced watchers.
STEP_SECONDS_MAX: Final = 0.1


class WatchStreams:
    """Streams by their number in the cluster. Responses go to `on_watch`."""

    def __init__(
        self,
        server: Server,
        loop: ProcessLoop,
        rng: random.Random,
        on_watch: Callable[[int, rpc_pb2.WatchResponse], None],
    ) -> None:
        self._server = server
        self._loop = loop
        self._rng = rng
        self._on_watch = on_watch
        self._streams: dict[int, int] = {}  # number in the watchable store -> in the cluster
        self._own_streams: dict[int, int] = {}
        self._is_step_due = False

    def open(self, stream: int, key: bytes, end: bytes, start_revision: int) -> None:
        """Open a stream with one watch."""
        self._enter(lambda: self._open(stream, key, end, start_revision))

    def _open(self, stream: int, key: bytes, end: bytes, start_revision: int) -> None:
        watches = self._server.watches
        own_stream = watches.open_stream()
        self._streams[own_stream] = stream
        self._own_streams[stream] = own_stream
        watches.create(
            own_stream,
            rpc_pb2.WatchCreateRequest(key=key, range_end=end, start_revision=start_revision, progress_notify=True),
        )
        self.write()

    def close(self, stream: int) -> None:
        self._enter(lambda: self._close(stream))

    def _close(self, stream: int) -> None:
        own_stream = self._own_streams.pop(stream, None)
        if own_stream is not None:
            del self._streams[own_stream]
            self._server.watches.close_stream(own_stream)

    def block(self, stream: int, seconds: float) -> None:
        """Let the client of a stream read nothing for a while."""
        own_stream = self._own_streams.get(stream)
        if own_stream is not None and self._loop.is_alive:
            self._server.watches.block(own_stream)
            self._loop.call_later(seconds, self._unblock, stream, own_stream)

    def _unblock(self, stream: int, own_stream: int) -> None:
        if self._own_streams.get(stream) == own_stream:
            self._server.watches.unblock(own_stream)
            self.write()

    def write(self) -> None:
        """Write the store's output, and take the next step for unsynced watchers a little later."""
        watches = self._server.watches
        for own_stream, items in watches.take_output():
            for item in items:
                for data in item.messages() if isinstance(item, Fanout) else (item,):
                    if own_stream in self._streams:
                        self._on_watch(self._streams[own_stream], rpc_pb2.WatchResponse.FromString(data))
        if watches.has_work and not self._is_step_due:
            self._is_step_due = True
            seconds = SLICE_SECONDS if self._server.watches.has_unsent_revisions() else STEP_SECONDS_MAX
            self._loop.call_later(seconds * self._rng.random(), self._step)

    def _step(self) -> None:
        self._is_step_due = False
        if self._server.watches.has_work:
            self._server.watches.sync_step()
        self.write()

    def _enter(self, callback: Callable[[], None]) -> None:
        self._loop.enter(self._server.raft_loop.guard, callback)
