"""The Watch service: connects watch calls with the watchable store.

    on_message(create | cancel | progress)  >  store  >  take_output  >  call.write
    events of a turn                        >  store  >  take_output  >  call.write

Back-pressure: if a call accepts no more data, its stream is blocked in the watchable store, which then makes no events
for it, and its requests are not read. `on_drain` ends both; the store then syncs the stream, a limited step per turn of
the event loop. New events are made once for all streams, so they do not wait for the memory budget. Older ones are
made for each stream, and need room in the budget: see watch_grants.py.

A new watch of a client that is above its limits is tried again later, and the call's next requests wait behind it.
Clients take a cancellation as final, and they open all their watches at once after a restart.

Errors of a single watch are reported in the stream, as in etcd. The call fails at a message that is not a valid
WatchRequest, at the loss of the leader if the client requires one, and if the access of any watch is withdrawn.

A client that ends its requests still gets events. Its call ends once nothing more can be sent. etcd keeps such calls,
but here they would use up the streams of the connection: jetcd leaves one behind for each closed watcher.

Source: etcdserverpb.Watch. Upstream: v3rpc/watch.go.
"""

import random
from collections.abc import Callable
from functools import partial
from typing import Final, Protocol

from google.protobuf.message import DecodeError

from etcdkit.api.v3.watch_call import Scheduler, WatchCall
from etcdkit.api.v3.watch_grants import WatchGrants
from etcdkit.base.errors import INTERNAL, EtcdError, NoLeader, RequestTooManyRequests, unexpected
from etcdkit.base.loop.isolation import report_failure
from etcdkit.pb import rpc_pb2
from etcdkit.state.auth.open_streams import End
from etcdkit.state.auth.read_access import ListRanges
from etcdkit.state.watch.response import Item
from etcdkit.state.watch.watchable_store import WatchableStore
from etcdkit.transport.flow.budget import Budget
from etcdkit.transport.flow.pool import Account
from etcdkit.transport.grpc.call import Call

# grpc-go's text for the most common invalid message, one that ends early.
MALFORMED_TEXT: Final = "grpc: failed to unmarshal the received message unexpected EOF"
# The longest pause before a delayed watch is tried again grows by the first number, up to the second.
DELAY_SECONDS_STEP: Final = 0.25
DELAY_SECONDS_MAX: Final = 4.0


class WatchPermission(Protocol):
    """Checks permissions for watches. The range is the one the client sent, before b"\\0" is read as "no end"."""

    def check_watch(self, call: Call, key: bytes, range_end: bytes) -> str | None:
        """Return None, or the reason to refuse. Raise RequestTooManyRequests to delay the watch."""

    def guard(self, call: Call, list_ranges: ListRanges, end: End) -> int:
        """Call `end` when the user may no longer read the ranges. Return the id for `release`."""

    def release(self, guard_id: int) -> None: ...


class AllWatchesPermitted:
    """Allows everything, for ever."""

    def check_watch(self, call: Call, key: bytes, range_end: bytes) -> str | None:
        return None

    def guard(self, call: Call, list_ranges: ListRanges, end: End) -> int:
        return 0

    def release(self, guard_id: int) -> None:
        """Nothing is guarded."""


class WatchApi:
    """All watch calls of one member."""

    def __init__(
        self,
        watches: WatchableStore,
        budget: Budget,
        *,
        loop: Scheduler,
        has_leader: Callable[[], bool],
        permission: WatchPermission | None = None,
        count_events: Callable[[Call, list[Item]], None] = lambda call, items: None,
    ) -> None:
        self._count_events = count_events
        self._watches = watches
        self._loop = loop
        self._has_leader = has_leader
        self._permission = permission or AllWatchesPermitted()
        self._calls: dict[int, WatchCall] = {}  # by the store's stream id
        self._is_step_due = False
        self._backlog = Account(budget.streams, "")
        self._grants = WatchGrants(watches, budget, loop, self._resume)
        watches.limit_memory(self._grants.has_room, self._grants.find_response_limit)

    def open(self, call: Call) -> WatchCall:
        """Open a watch call; the StreamMethod of Watch."""
        requires_leader = call.metadata(b"hasleader") == b"true"
        if requires_leader and not self._has_leader():
            raise NoLeader
        call.start()
        stream_id = self._watches.open_stream()
        handler = self._calls[stream_id] = WatchCall(self, call, stream_id, requires_leader=requires_leader)
        self._grants.on_open(handler)
        return handler

    # -- called by the member

    def cut_leaderless(self) -> None:
        """There has been no leader for too long: end the calls that require one."""
        for handler in list(self._calls.values()):
            if handler.requires_leader:
                self._fail(handler, NoLeader.code, NoLeader.text)

    # -- called by the calls

    def handle(self, handler: WatchCall, message: bytes) -> None:
        if handler.stream_id not in self._calls:
            return
        try:
            request = rpc_pb2.WatchRequest.FromString(message)
        except DecodeError:
            self._fail(handler, INTERNAL, MALFORMED_TEXT)
            return
        kind = request.WhichOneof("request_union")
        if kind is None:
            return  # an unknown kind of request: later ones are still handled
        watches, stream_id = self._watches, handler.stream_id
        if kind == "create_request":
            create = request.create_request
            try:
                reason = self._permission.check_watch(handler.call, create.key or b"\0", create.range_end)
            except RequestTooManyRequests:
                self._delay(handler, message)
                return
            if reason is None:
                if not handler.guard_id:
                    self._guard(handler)
                watches.create(stream_id, create)
            else:
                watches.refuse(stream_id, reason)
        elif kind == "cancel_request":
            watches.cancel(stream_id, request.cancel_request.watch_id)
        else:
            watches.request_progress(stream_id)
        self.flush()

    def _guard(self, handler: WatchCall) -> None:
        list_ranges = partial(self._watches.list_ranges, handler.stream_id)
        handler.guard_id = self._permission.guard(handler.call, list_ranges, partial(self._withdraw, handler))

    def _withdraw(self, handler: WatchCall, error: EtcdError) -> None:
        self._fail(handler, error.code, error.text)

    def _delay(self, handler: WatchCall, message: bytes) -> None:
        handler.delays += 1
        handler.call.pause_reading()
        seconds = random.uniform(0.2, 1.0) * min(handler.delays * DELAY_SECONDS_STEP, DELAY_SECONDS_MAX)
        self._loop.call_later(seconds, partial(self._try_again, handler, message))

    def _try_again(self, handler: WatchCall, message: bytes) -> None:
        delays = handler.delays
        if not handler.call.closed:
            self.handle(handler, message)
        if handler.delays == delays:
            handler.delays = 0
            if not handler.is_full:
                handler.call.resume_reading()
            self.finish_if_spent(handler)

    def finish_if_spent(self, handler: WatchCall) -> None:
        """End a call that will have no further request and no further response."""
        stream_id = handler.stream_id
        if handler.has_ended and not handler.delays and stream_id in self._calls and self._watches.is_spent(stream_id):
            self.closed(handler)
            handler.call.finish()

    def is_paused(self, handler: WatchCall) -> bool:
        return self._grants.is_waiting(handler.stream_id)

    def drained(self, handler: WatchCall) -> None:
        handler.is_full = False
        if handler.stream_id in self._calls:
            self._grants.on_drain(handler.stream_id)
            if not handler.delays:
                handler.call.resume_reading()
            self._watches.unblock(handler.stream_id)
            self.flush()

    def closed(self, handler: WatchCall) -> None:
        """The call is over: remove its watchers. Also called, without effect, for a call that was ended here."""
        if self._calls.pop(handler.stream_id, None) is not None:
            self._permission.release(handler.guard_id)
            self._watches.close_stream(handler.stream_id)
            self._grants.on_close(handler.stream_id)
            self._charge_backlog()

    def _fail(self, handler: WatchCall, code: int, text: str) -> None:
        self.closed(handler)
        handler.call.fail(code, text)

    # -- writing to the calls

    def flush(self) -> None:
        """Write the store's output, and schedule the next step if the store has more to do."""
        watches = self._watches
        for stream_id, items in watches.take_output():
            handler = self._calls[stream_id]
            self._count_events(handler.call, items)
            try:
                handler.write_all(items)
            except Exception as error:  # the call must end: it has missed events
                report_failure("a watch response", error)
                self._fail(handler, INTERNAL, unexpected(error).text)
                continue
            if handler.is_full:
                self._grants.on_full(stream_id)
                origin = handler.web_origin
                watches.block(stream_id, None if origin is None else origin.is_socket_full)
                handler.call.pause_reading()
            if handler.has_ended:
                self.finish_if_spent(handler)
        self._charge_backlog()
        if watches.has_work:
            self._step_soon()

    def _charge_backlog(self) -> None:
        self._backlog.add(self._watches.backlog_bytes - self._backlog.used_bytes)

    def _step_soon(self) -> None:
        if not self._is_step_due:
            self._is_step_due = True
            self._loop.call_soon(self._step)

    def _step(self) -> None:
        self._is_step_due = False
        self._watches.sync_step()
        self.flush()
        self._grants.on_step()

    def _resume(self, handler: WatchCall) -> None:
        if handler.call.closed:  # when thousands of calls end at once, `on_close` comes many turns later
            self.closed(handler)
        else:
            self._watches.resume(handler.stream_id)
            self._step_soon()
