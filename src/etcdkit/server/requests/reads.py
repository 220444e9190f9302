"""Reads: answers ranges and read-only transactions from the applied state. They never enter the log.

    linearizable -> ReadIndex round (read_index.py) -.
    serializable ------------------------------------+-> permissions -> store -> response, or slices (sliced_reads.py)

Upstream: EtcdServer.Range, linearizableReadLoop.
"""

import asyncio
from collections.abc import Callable
from functools import partial
from typing import Final

from etcdkit.base.errors import Canceled, EtcdError, InvalidAuthToken, Stopped, Timeout, unexpected
from etcdkit.base.loop.allowance import get_allowance
from etcdkit.base.loop.isolation import report_failure
from etcdkit.base.loop.tracebacks import without_frames
from etcdkit.base.request_ids import RequestIdGenerator
from etcdkit.pb import rpc_pb2
from etcdkit.server.consensus.loop import RaftLoop
from etcdkit.server.metrics.histogram import observe_child
from etcdkit.server.metrics.source import APPLY_BUCKETS, Histograms
from etcdkit.server.requests.read_index import QUORUM_ONLY, Read, ReadQueue
from etcdkit.server.requests.recheck import always_permitted
from etcdkit.server.requests.request_times import RANGE, READONLY_TXN
from etcdkit.server.requests.response_limit import ResponseLimit
from etcdkit.server.requests.responses import Responses
from etcdkit.server.requests.sliced_reads import CANCELLED_AT_ONCE_MAX, LargeRead, SlicedReads
from etcdkit.server.requests.slow_reads import SlowReads
from etcdkit.server.requests.write_admission import CHECK_SECONDS
from etcdkit.state.apply.applier import Result
from etcdkit.state.auth.checks import Permissions
from etcdkit.state.mvcc.answer import SLICE_BYTES, SLICE_KVS, Answer, Steps
from etcdkit.state.mvcc.range_estimate import estimate_response_bytes, estimate_walked_keys
from etcdkit.state.mvcc.store import Store
from etcdkit.state.mvcc.txn_plan import TxnPlan
from etcdkit.state.request import proposal as kinds
from etcdkit.state.request.auth_info import NO_AUTH_INFO, AuthInfo
from etcdkit.transport.flow.pool import Claim
from etcdkit.transport.flow.scheduler import FairQueue
from etcdkit.transport.flow.sizes import CALL_BYTES

# Upstream's readIndexRetryTime: a ReadIndex round without a response is started again after this time.
READ_RETRY_SECONDS: Final = 0.5
# The kind of a read that returns no keys: it waits until all entries committed before it are applied.
READ_INDEX: Final = 0
# If the answers to reads become larger than this in one turn, the other reads wait for the next turn.
ANSWERED_BYTES_MAX: Final = 1 << 20
# To look at a key takes as long as to copy so many bytes.
KEY_COST_BYTES: Final = SLICE_BYTES // SLICE_KVS


class Reads:
    """The waiting reads of one member. Implements `server.consensus.interfaces.ReadRounds`."""

    def __init__(
        self,
        responses: Responses,
        *,
        loop: asyncio.AbstractEventLoop,
        raft_loop: RaftLoop,
        store: Store,
        request_ids: RequestIdGenerator,
        timeout_seconds: float,
        permissions: Permissions,
        stopwatch: Callable[[], float],
        slow_reads: SlowReads,
        limit: ResponseLimit,
        range_seconds: Histograms | None = None,
    ) -> None:
        self._range_seconds = range_seconds
        self._responses = responses
        self._loop = loop
        self._allowance = get_allowance(loop, stopwatch)
        self._raft_loop = raft_loop
        self._store = store
        self._ids = request_ids
        self._timeout_seconds = timeout_seconds
        self._permissions = permissions
        self._stopwatch = stopwatch
        self._slow = slow_reads
        self.limit = limit
        self._queue = ReadQueue()
        self._unserved: FairQueue[Read] = FairQueue()  # reads to answer in the next turns
        self._undelivered: list[Claim] = []
        self._checked_at = 0.0
        self._sliced = SlicedReads(
            self._run_later,
            lambda call_id, result: responses.deliver([(call_id, result)]),
            responses.is_cancelled,
            store.counters,
        )
        self.read_indexes_failed = 0

    @property
    def slow_read_indexes(self) -> int:
        return self._queue.late_answers

    # -- requests

    def submit_range(
        self, call_id: int, request: rpc_pb2.RangeRequest, auth_info: AuthInfo | None = None, bytes_max: int = 0
    ) -> None:
        """Read keys; linearizable unless the request says serializable. `bytes_max`: as for `LargeRead`."""
        self._submit(Read(call_id, kinds.RANGE, request, auth_info, bytes_max), request.serializable)

    def submit_readonly_txn(
        self, call_id: int, plan: TxnPlan, *, serializable: bool, auth_info: AuthInfo | None = None
    ) -> None:
        """Run a transaction that writes nothing."""
        self._submit(Read(call_id, kinds.TXN, plan, auth_info), serializable)

    async def wait_linearizable(self) -> Answer:
        """Wait until everything committed before this call is applied here. Raise EtcdError."""
        call_id, future = self._responses.own_future(recheck=always_permitted)
        self._submit(Read(call_id, READ_INDEX, None, None), False)
        return await future

    async def wait_quorum(self) -> None:
        """Wait until a quorum confirms the leader. That needs no disk. Raise EtcdError."""
        call_id, future = self._responses.own_future(recheck=always_permitted)
        self._submit(Read(call_id, QUORUM_ONLY, None, None), False)
        await future

    def _submit(self, read: Read, serializable: bool) -> None:
        times = self._responses.times
        if times is not None and read.request is not None:
            times.begin(read.call_id, RANGE if read.kind == kinds.RANGE else READONLY_TXN)
        if self._responses.is_stopped:  # serializable ones too: after a failure, memory may be ahead of the disk
            self._responses.deliver([(read.call_id, Stopped())])
        elif serializable:
            self._serve([read])
        elif self._queue.add(read):
            self._raft_loop.schedule()

    # -- called by the raft loop and the server

    def close_read_round(self) -> bytes | None:
        if not self._queue.wants_round:
            return None
        context, now = self._ids.next_id().to_bytes(8, "big"), self._loop.time()
        self._queue.start_round(context, now, now + self._timeout_seconds)
        return context

    def on_reads_confirmed(self, context: bytes, index: int) -> None:
        for read in self._queue.confirm(context, index):
            self._responses.deliver([(read.call_id, Answer(0, b""))])
        if self._queue.wants_round:
            self._raft_loop.schedule()

    def serve_ready(self, applied_index: int) -> None:
        """Answer the linearizable reads that need no entry after `applied_index`. Their time is measured together."""
        reads = self._queue.take_ready(applied_index)
        if not reads:
            return
        self._responses.cork()
        waited = self._loop.time() - self._queue.ready_since
        began = self._stopwatch()
        results = self._serve(reads)
        seconds = waited + self._stopwatch() - began
        if seconds > self._slow.slow_seconds:
            self._slow.tell(reads, dict(results), seconds)

    def on_leader_change(self, leader_id: int) -> None:
        if leader_id:  # requests to the old leader are lost: ask the new one
            self._queue.retry_unanswered(float("inf"))

    def expire(self, now: float) -> None:
        """Start lost rounds again, and fail the reads that have timed out. Called a few times a second."""
        self._queue.retry_unanswered(now - READ_RETRY_SECONDS)
        if self._queue.wants_round:
            self._raft_loop.schedule()
        if now >= self._checked_at + CHECK_SECONDS:
            self._checked_at = now
            self._sliced.drop_cancelled()
        reads = self._queue.take_expired(now, self._timeout_seconds)
        if reads:
            self.read_indexes_failed += 1
            self._responses.deliver([(read.call_id, Timeout()) for read in reads])

    def stop(self) -> None:
        """Answer all waiting reads with `server stopped`."""
        waiting = [read.call_id for read in self._queue.take_all()]
        waiting += self._sliced.take_all() + [read.call_id for read in self._unserved.take_all()]
        self._responses.deliver([(call_id, Stopped()) for call_id in waiting])

    # -- serving

    def _serve(self, reads: list[Read]) -> list[tuple[int, Result]]:
        """Answer reads from the applied state, and return the results. Large reads continue in slices.

        If the responses of a turn become too large, the other reads wait for the next turn. So they do not delay other
        requests.
        """
        results: list[tuple[int, Result]] = []
        size = 0
        for read in reads:
            if size > ANSWERED_BYTES_MAX:
                self._serve_later(read)
            else:
                size += self._serve_one(read, results)
        self._deliver(results)
        return results

    def _serve_one(self, read: Read, results: list[tuple[int, Result]]) -> int:
        """Add the read's result, unless it goes on in slices or waits for room. Return its work, in bytes."""
        if self._responses.is_cancelled(read.call_id):
            results.append((read.call_id, Canceled()))
            return ANSWERED_BYTES_MAX // CANCELLED_AT_ONCE_MAX
        began = 0.0 if self._range_seconds is None else self._stopwatch()
        result = self._read(read)
        if result is None:
            return SLICE_BYTES  # at most this much was read before the read was found to be large
        size = 0 if isinstance(result, EtcdError) else result.size
        if size > CALL_BYTES:
            claim = self._responses.get_accounts(read.call_id).for_response(size).try_claim(size)
            if claim is None:
                self._sliced.start(self._make_large(read, size, size))
                return size
            self._undelivered.append(claim)
        if self._range_seconds is not None:
            self._observe_range(read, result, self._stopwatch() - began)
        results.append((read.call_id, result))
        return size

    def _deliver(self, results: list[tuple[int, Result]]) -> None:
        while self._undelivered:  # from here on, the transport counts the responses
            self._undelivered.pop().release()
        self._responses.deliver(results)

    def _observe_range(self, read: Read, result: Result, seconds: float) -> None:
        if self._range_seconds is not None and read.kind == kinds.RANGE:
            success = "false" if isinstance(result, EtcdError) else "true"
            observe_child(self._range_seconds, (success,), APPLY_BUCKETS, seconds)

    def _run_later(self, kind: str, step: Callable[[], None]) -> None:
        self._allowance.call_soon(kind, partial(self._raft_loop.guard, step))

    def _serve_later(self, read: Read) -> None:
        if not self._unserved:
            self._run_later("reads", self._serve_rest)
        self._unserved.add(read, self._responses.get_accounts(read.call_id), self._estimate_keys(read))

    def _serve_rest(self) -> None:
        results: list[tuple[int, Result]] = []
        size = 0
        while self._unserved and size <= ANSWERED_BYTES_MAX:
            size += self._serve_one(self._unserved.take_next(), results)
        if self._unserved:
            self._run_later("reads", self._serve_rest)
        self._deliver(results)

    def _estimate_keys(self, read: Read) -> int:
        return estimate_walked_keys(self._store.open_view(SLICE_KVS), read.request) if read.kind == kinds.RANGE else 1

    def _read(self, read: Read) -> Result | None:
        """Return the result of a read; None if it continues in slices."""
        store, request = self._store, read.request
        try:
            if read.kind == READ_INDEX:
                return Answer(store.current_revision, b"")
            if self._permissions.auth.is_enabled:
                self._check_permissions(read)
            if read.kind == kinds.TXN:
                return store.apply_small_txn(request) or self._start(read)
            return self._start(read) if request.range_end else store.range(request)
        except Exception as error:
            return _to_refusal(error)

    def _steps_of(self, read: Read) -> Steps[Answer]:
        return (
            self._store.range_steps(read.request) if read.kind == kinds.RANGE else self._store.txn_steps(read.request)
        )

    def _start(self, read: Read) -> Answer | None:
        """Run the first slice of a read; return its answer if there is no second one."""
        steps = self._steps_of(read)
        listed_before = self._store.counters.listed_bytes
        try:
            next(steps)
        except StopIteration as done:
            answer: Answer = done.value
            return answer
        built_bytes = self._store.counters.listed_bytes - listed_before
        large = self._make_large(read, 0, max(built_bytes, self._estimate_bytes(read)))
        large.steps, large.built_bytes = self._continue(read, steps, built_bytes), built_bytes
        self._sliced.start(large)
        return None

    def _estimate_bytes(self, read: Read) -> int:
        if read.kind != kinds.RANGE:
            return SLICE_BYTES
        return estimate_response_bytes(self._store.open_view(SLICE_KVS), read.request)

    def _make_large(self, read: Read, size: int, expected_bytes: int) -> LargeRead:
        accounts = self._responses.get_accounts(read.call_id)
        cost = expected_bytes + KEY_COST_BYTES * self._estimate_keys(read)
        begin = partial(self._restart, read)
        return LargeRead(read.call_id, accounts, begin, size=size, cost=cost, bytes_max=read.bytes_max)

    def _restart(self, read: Read) -> Steps[Answer]:
        """Raise EtcdError: permissions may have changed while the read waited."""
        if self._permissions.auth.is_enabled:
            self._check_permissions(read)
        return self._continue(read, self._steps_of(read), 0)

    def _continue(self, read: Read, steps: Steps[Answer], built_bytes: int) -> Steps[Answer]:
        rest = self._finish_large(steps, read, built_bytes)
        next(rest)
        return rest

    def _check_permissions(self, read: Read) -> None:
        auth_info = NO_AUTH_INFO if read.auth_info is None else read.auth_info
        if not auth_info.is_valid:
            raise InvalidAuthToken
        self._permissions.check_request(read.kind, read.request, auth_info)

    def _finish_large(self, steps: Steps[Answer], read: Read, built_bytes: int) -> Steps[Answer]:
        """Run the rest of a large read, and log it if all its slices together took too long."""
        began = self._loop.time()
        guarded = self.limit.guard_steps(steps, read.request, built_bytes)
        try:
            yield  # `_continue` runs it up to here, so that to close it closes `steps`
            result: Result = yield from guarded
            auth = self._permissions.auth
            if auth.is_enabled:
                # Raises if authentication was turned on meanwhile, or if any permission has changed.
                auth.grants_of(read.auth_info or NO_AUTH_INFO)
        except Exception as error:
            result = _to_refusal(error)
        finally:
            guarded.close()
            steps.close()
        seconds = self._loop.time() - began
        self._observe_range(read, result, seconds)
        if seconds > self._slow.slow_seconds:
            self._slow.tell_one(read, result, seconds)
        if isinstance(result, EtcdError):
            raise result
        return result


def _to_refusal(error: Exception) -> EtcdError:
    """Return the client's error. A read that failed because of a bug changed nothing, so the member continues."""
    if isinstance(error, EtcdError):
        return without_frames(error)
    report_failure("a read", error)
    return unexpected(error)
