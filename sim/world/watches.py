"""The watch streams of one simulated store: they take the output of its watchable store, as the API does."""

import random
from collections.abc import Callable
from functools import partial
from typing import Final

from etcdkit.pb import rpc_pb2
from etcdkit.state.watch.response import Fanout, Item
from sim.checks.rules.watches import WHOLE_STREAM, Sized, StreamRecord, WatchedMember, WatchRules
from sim.faults.cues import Rare
from sim.world.applier import SLICE_SECONDS
from sim.world.clock import ProcessLoop
from sim.world.server import ObservedServer

# Longest pause between two steps for unsynced watchers.
STEP_SECONDS_MAX: Final = 0.1
# With tight memory: the share of claims that must wait, and how long at most.
REFUSED_SHARE: Final = 0.3
REFUSAL_SECONDS_MAX: Final = 0.3
# A write of this size fills the socket half of the time.
SOCKET_BYTES: Final = 100_000
# The share of blocks that come from the gateway's own encoding.
ENCODING_SHARE: Final = 0.3
# The share of new watches that an invalid request follows.
INVALID_SHARE: Final = 0.05
FRAGMENT_OVERHEAD_BYTES: Final = 512 * 1024


class WatchStreams:
    """Streams by their number in the run. Responses go to `on_watch`.

    `refusal_seconds`: the longest wait for memory; 0 if there is enough. After `is_chaos`, watchers catch up at full
    speed: healing has a time limit.
    """

    def __init__(
        self,
        member: WatchedMember,
        loop: ProcessLoop,
        rng: random.Random,
        on_watch: Callable[[int, rpc_pb2.WatchResponse], object],
        *,
        guard: Callable[[Callable[[], None]], None],
        is_chaos: Callable[[], bool],
        refusal_seconds: float,
    ) -> None:
        self._member = member
        self._watches = member.watches
        self._loop = loop
        self._rng = rng
        self._on_watch = on_watch
        self._enter = partial(loop.enter, guard)
        self._is_chaos = is_chaos
        self._refusal_seconds = refusal_seconds
        self._rules = WatchRules(member, loop.time)
        self._streams: dict[int, int] = {}  # number in the watchable store -> in the run
        self._own_streams: dict[int, int] = {}
        self._is_step_due = False
        limits = (1, 100, 1 << 20, 1 << 30)
        self._watches.limit_memory(self._has_room, partial(rng.choice, limits) if refusal_seconds else None)

    @property
    def compact_revision(self) -> int:
        return self._member.store.compact_revision

    # -- requests

    def create(self, stream: int, request: rpc_pb2.WatchCreateRequest) -> None:
        """Add a watch. The first one opens the stream."""
        self._enter(lambda: self._create(stream, request))

    def _create(self, stream: int, request: rpc_pb2.WatchCreateRequest) -> None:
        if stream not in self._own_streams:
            self._own_streams[stream] = self._watches.open_stream()
            self._streams[self._own_streams[stream]] = stream
            self._rules.streams[self._own_streams[stream]] = StreamRecord()
        if request.start_revision > self._member.store.current_revision + 1:
            self._member.give(Rare.WATCH_OF_FUTURE)
        elif 0 < request.start_revision < self.compact_revision:
            self._member.give(Rare.WATCH_OF_COMPACTED)
        self._rules.creating = request
        self._watches.create(self._own_streams[stream], request)
        self.write()
        if self._rng.random() < INVALID_SHARE:
            self._send_invalid(self._own_streams[stream], request.watch_id)

    def _send_invalid(self, own_stream: int, taken_id: int) -> None:
        """Cancel a watch that does not exist, which has no response, and create one that must be refused."""
        make = partial(rpc_pb2.WatchCreateRequest, key=b"k1")
        requests = [make(start_revision=-1), make(range_end=b"k1"), make(range_end=b"k0")]
        request = self._rng.choice([*requests, make(watch_id=taken_id)] if taken_id else requests)
        self._watches.cancel(own_stream, 1 << 40)
        self._watches.create(own_stream, request)
        told = [response for _, items in self._watches.take_output() for response, _ in _parse(items)]
        if [(each.watch_id, each.canceled, bool(each.cancel_reason)) for each in told] != [(WHOLE_STREAM, True, True)]:
            self._member.fail(f"answers the invalid watch {request} with {told}")

    def cancel(self, stream: int, watch_id: int) -> None:
        def cancel() -> None:
            self._watches.cancel(self._own_streams[stream], watch_id)
            self.write()
            if watch_id in self._rules.streams[self._own_streams[stream]].watches:
                self._member.fail(f"does not confirm the end of watch {watch_id}")

        self._enter(cancel)

    def request_progress(self, stream: int) -> None:
        def request() -> None:
            own_stream = self._own_streams[stream]
            if not self._watches.is_synced(own_stream):
                self._member.give(Rare.PROGRESS_WHILE_BEHIND)
            self._rules.streams[own_stream].wants_progress = True
            self._watches.request_progress(own_stream)
            self.write()

        self._enter(request)

    def close(self, stream: int) -> None:
        self._enter(lambda: self._close(stream))

    def _close(self, stream: int) -> None:
        own_stream = self._own_streams.pop(stream, None)
        if own_stream is not None:
            del self._streams[own_stream], self._rules.streams[own_stream]
            self._watches.close_stream(own_stream)

    # -- the transport and the memory

    def block(self, stream: int, seconds: float) -> None:
        """Let a stream take nothing for a while."""
        own_stream = self._own_streams.get(stream)
        if own_stream is not None and self._loop.is_alive:
            self._block(own_stream, seconds)

    def _block(self, own_stream: int, seconds: float) -> None:
        record, is_encoding = self._rules.streams[own_stream], self._rng.random() < ENCODING_SHARE
        if not record.is_blocked:
            is_gateway = is_encoding or self._rng.random() < 0.5
            self._rules.note_blocked(record, is_encoding=is_encoding)
            self._watches.block(own_stream, (lambda: not is_encoding) if is_gateway else None)
            self._loop.call_later(seconds, self._unblock, own_stream)

    def _unblock(self, own_stream: int) -> None:
        if own_stream in self._streams:
            self._watches.unblock(own_stream)
            self._rules.check_unblocked(own_stream)
            self.write()

    def _has_room(self, own_stream: int, size_bytes: int, is_recent: bool) -> bool:
        has_room = not (self._refusal_seconds and self._is_chaos() and self._rng.random() < REFUSED_SHARE)
        self._rules.check_claim(self._rules.streams[own_stream], size_bytes, is_recent=is_recent, has_room=has_room)
        if not has_room:
            self._loop.call_later(self._rng.random() * self._refusal_seconds, self._resume, own_stream)
        return has_room

    def _resume(self, own_stream: int) -> None:
        if own_stream in self._streams:
            self._rules.streams[own_stream].is_paused = False
            self._watches.resume(own_stream)
            self.write()

    # -- output

    def on_tick(self, now: float, is_quota_near: bool) -> None:
        """The watchable store has had this tick."""
        self._rules.check_tick(now, is_quota_near)
        self.write()

    def write(self) -> None:
        """Write the store's output, and take the next step for unsynced watchers a little later."""
        watches, rules = self._watches, self._rules
        rules.note_restore()
        for own_stream, items in watches.take_output():
            outbox = _parse(items)
            rules.check_outbox(rules.streams[own_stream], outbox)
            for response, _ in outbox:
                self._on_watch(self._streams[own_stream], response)
            if sum([size for _, size in outbox]) > SOCKET_BYTES and self._is_chaos() and self._rng.random() < 0.5:
                self._block(own_stream, self._rng.random() * STEP_SECONDS_MAX)
        rules.end_output()
        if watches.has_work and not self._is_step_due:
            self._is_step_due = True
            seconds = STEP_SECONDS_MAX if self._is_chaos() and not watches.has_unsent_revisions() else SLICE_SECONDS
            self._loop.call_later(seconds * self._rng.random(), self._step)

    def _step(self) -> None:
        self._is_step_due = False
        if self._watches.has_work:
            self._rules.begin_step()
            self._watches.sync_step()
        self.write()


def open_streams(server: ObservedServer, loop: ProcessLoop, rng: random.Random) -> WatchStreams:
    """Return the streams of a member of a cluster."""
    observed, context = server.observed, server.observed.context
    member = WatchedMember(
        watches=server.watches,
        store=server.store,
        get_header=lambda: (server.cluster_id, server.member_id, server.state.applier.term),
        fragment_bytes=server.settings.request_bytes_max + FRAGMENT_OVERHEAD_BYTES,
        backlog_bytes=server.budget.backlog_bytes_max,
        progress_seconds=server.settings.progress_notify_seconds,
        fail=observed.fail,
        give=observed.give,
    )
    return WatchStreams(
        member,
        loop,
        rng,
        context.on_watch,
        guard=lambda callback: server.raft_loop.guard(callback),
        is_chaos=lambda: context.is_chaos,
        refusal_seconds=REFUSAL_SECONDS_MAX if context.settings.has_tight_memory else 0.0,
    )


def _parse(items: list[Item]) -> list[Sized]:
    messages = [data for item in items for data in (item.messages() if isinstance(item, Fanout) else (item,))]
    return [(rpc_pb2.WatchResponse.FromString(data), len(data)) for data in messages]
