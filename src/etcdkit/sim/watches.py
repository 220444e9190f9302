"""The watch streams of one simulated process: they take the output of the server's watchable store, as the API does."""

from __future__ import annotations

import random
from collections.abc import Callable
from typing import Final

from etcdkit.pb import rpc_pb2
from etcdkit.sim.applier import SLICE_SECONDS
from etcdkit.sim.clock import ProcessLoop
from etcdkit.sim.cues import Rare
from etcdkit.sim.server import ObservedServer
from etcdkit.state.watch.response import Fanout

# Longest pause between two steps for unsynced watchers.
STEP_SECONDS_MAX: Final = 0.1
# With tight memory: the share of claims that must wait, and how long at most.
REFUSED_SHARE: Final = 0.3
REFUSAL_SECONDS_MAX: Final = 0.3


class WatchStreams:
    """Streams by their number in the cluster. Responses go to `on_watch`."""

    def __init__(
        self,
        server: ObservedServer,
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
        if server.observed.context.settings.has_tight_memory:
            server.watches.limit_memory(self._has_room, lambda: rng.choice((1, 100, 1 << 20)))

    @property
    def compact_revision(self) -> int:
        return self._server.store.compact_revision

    @property
    def _is_chaos(self) -> bool:
        """Afterwards, watchers catch up at full speed: healing has a time limit."""
        return self._server.observed.context.is_chaos

    def create(self, stream: int, request: rpc_pb2.WatchCreateRequest) -> None:
        """Add a watch. The first one opens the stream."""
        self._enter(lambda: self._create(stream, request))

    def _create(self, stream: int, request: rpc_pb2.WatchCreateRequest) -> None:
        server = self._server
        if stream not in self._own_streams:
            self._own_streams[stream] = server.watches.open_stream()
            self._streams[self._own_streams[stream]] = stream
        if request.start_revision > server.store.current_revision + 1:
            server.observed.give(Rare.WATCH_OF_FUTURE)
        elif 0 < request.start_revision < self.compact_revision:
            server.observed.give(Rare.WATCH_OF_COMPACTED)
        server.watches.create(self._own_streams[stream], request)
        self.write()

    def cancel(self, stream: int, watch_id: int) -> None:
        def cancel() -> None:
            self._server.watches.cancel(self._own_streams[stream], watch_id)
            self.write()

        self._enter(cancel)

    def request_progress(self, stream: int) -> None:
        def request() -> None:
            if not self._server.watches.is_synced(self._own_streams[stream]):
                self._server.observed.give(Rare.PROGRESS_WHILE_BEHIND)
            self._server.watches.request_progress(self._own_streams[stream])
            self.write()

        self._enter(request)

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

    def _has_room(self, own_stream: int, size_bytes: int, is_recent: bool) -> bool:
        has_room = not self._is_chaos or self._rng.random() >= REFUSED_SHARE
        if not has_room:
            self._loop.call_later(self._rng.random() * REFUSAL_SECONDS_MAX, self._resume, own_stream)
        return has_room

    def _resume(self, own_stream: int) -> None:
        if own_stream in self._streams:
            self._server.watches.resume(own_stream)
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
            seconds = STEP_SECONDS_MAX if self._is_chaos and not watches.has_unsent_revisions() else SLICE_SECONDS
            self._loop.call_later(seconds * self._rng.random(), self._step)

    def _step(self) -> None:
        self._is_step_due = False
        if self._server.watches.has_work:
            self._server.watches.sync_step()
        self.write()

    def _enter(self, callback: Callable[[], None]) -> None:
        self._loop.enter(self._server.raft_loop.guard, callback)
