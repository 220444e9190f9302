"""KV/RangeStream: sends a range as a stream of messages; the member has only one of them in memory at a time.

    RangeStreamResponse{range_response{kvs}} ...      as many as it takes
    RangeStreamResponse{range_response{header, kvs, more, count}}     the last

Merged they are the response of KV/Range. The next message is built when the client has taken the previous one.

Rules
  * Requests that need the complete range in memory are refused: sort orders other than by key, and revision filters.
  * The header's revision is the one at which the stream began; everything is read at it, despite later writes.
  * If the user's access is withdrawn during the stream, it ends with an error.
  * A message is built only when the memory budget has room for it.
  * Clients that require a leader (metadata `hasleader: true`) get an error when it is lost, also during the stream.

Source: etcdserverpb.KV of 3.7, where the JSON gateway has no path for it.
"""

from collections.abc import Callable
from contextlib import closing
from typing import Final, Protocol

from etcdkit.api.v3.header import HeaderEncoder
from etcdkit.api.v3.interceptors.stream_permission import StreamPermission
from etcdkit.api.v3.waiting_call import WaitingCall, server_stream
from etcdkit.base.errors import UNIMPLEMENTED, EtcdError, NoLeader
from etcdkit.base.loop.tasks import TaskOwner, wait_for_turn
from etcdkit.base.varint import encode_varint
from etcdkit.pb.rpc_pb2 import RangeRequest
from etcdkit.state.mvcc.range_chunks import CHUNK_BYTES, ChunkSteps, chunk_steps
from etcdkit.state.mvcc.store import Store
from etcdkit.state.mvcc.validate import check_range_request
from etcdkit.transport.flow.budget import Budget
from etcdkit.transport.flow.waiting import wait_granted
from etcdkit.transport.grpc.call import Call

SORT_TEXT: Final = "RangeStream does not support custom sort orders"
FILTER_TEXT: Final = "RangeStream does not support revision filters"
_RANGE_RESPONSE_TAG: Final = b"\x0a"


class ReadService(Protocol):
    """The part of the service that confirms linearizable reads."""

    async def wait_linearizable(self) -> object: ...


class RangeStreamApi:
    """The handler of etcdserverpb.KV/RangeStream."""

    def __init__(
        self,
        reader: ReadService,
        store: Store,
        header: HeaderEncoder,
        permission: StreamPermission,
        budget: Budget,
        *,
        has_leader: Callable[[], bool],
        tasks: TaskOwner,
    ) -> None:
        self._reader = reader
        self._store = store
        self._header = header
        self._permission = permission
        self._has_leader = has_leader
        self._budget = budget
        self.open = server_stream(tasks, RangeRequest.FromString, self._send)

    async def _send(self, waiting: WaitingCall, request: RangeRequest) -> None:
        check_stream_request(request)
        call = waiting.call
        self._check_leader(call)
        if not request.serializable or self._permission.is_pending(call):
            await self._reader.wait_linearizable()
        self._permission.check_range(call, request.key, request.range_end)
        guard_id = self._permission.guard(call, lambda: [(request.key, request.range_end)], waiting.abort)
        try:
            await self._send_messages(waiting, request)
        finally:
            self._permission.release(guard_id)

    async def _send_messages(self, waiting: WaitingCall, request: RangeRequest) -> None:
        call = waiting.call
        with closing(chunk_steps(self._store, request)) as steps:
            while True:
                await self._wait_budget(call)
                if not self._queue_next(waiting, steps):
                    return
                await waiting.wait_room()
                await wait_for_turn("range streams")
                self._check_leader(call)

    async def _wait_budget(self, call: Call) -> None:
        claim = await wait_granted((call.accounts or self._budget.common).streams, CHUNK_BYTES)
        claim.release()  # the transport counts the message, in this same turn

    def _queue_next(self, waiting: WaitingCall, steps: ChunkSteps) -> bool:
        """Build and send the next message; return whether there was one."""
        message = self._next_message(steps)
        if message:
            waiting.queue(message)
        return message is not None

    def _next_message(self, steps: ChunkSteps) -> bytes | None:
        """Return the next message, b"" if it is not complete yet, None after the last."""
        try:
            chunk = next(steps)
        except StopIteration as done:
            if done.value is None:  # it had ended before
                return None
            return _wrap(self._header.complete(done.value))
        return b"" if chunk is None else _wrap(chunk)

    def _check_leader(self, call: Call) -> None:
        if not self._has_leader() and call.metadata(b"hasleader") == b"true":
            raise NoLeader


def check_stream_request(request: RangeRequest) -> None:
    """Raise EtcdError if the request is invalid, or cannot be streamed."""
    check_range_request(request, checks_order=True)  # as the only version that has this method
    if request.sort_target == RangeRequest.KEY:
        in_order = request.sort_order != RangeRequest.DESCEND
    else:
        # Another target without an order means ascending. etcd accepts that, and sorts each message on its own.
        in_order = request.sort_order == RangeRequest.NONE and (request.count_only or not request.range_end)
    if not in_order:
        raise EtcdError(SORT_TEXT, UNIMPLEMENTED)
    if (
        request.min_mod_revision
        or request.max_mod_revision
        or request.min_create_revision
        or request.max_create_revision
    ):
        raise EtcdError(FILTER_TEXT, UNIMPLEMENTED)


def _wrap(range_response: bytes) -> bytes:
    return _RANGE_RESPONSE_TAG + encode_varint(len(range_response)) + range_response
