"""The service: proposes requests, answers reads, and returns each result with the call id of its request.

    submit(call_id, kind, request, body)  ...  deliver([(call_id, Answer | EtcdError), ...])

The API chooses the call id, and it comes back once, with the answer. The answers of one turn are sent together.
Requests and answers contain no transport objects, so the API could run in another process. Negative call ids belong to
the service's own calls, see `call`.

While authentication is on, client requests have auth info. Permissions are checked for proposals when they are applied,
and for reads here, when they are answered.

A request is refused before it is proposed if it is too large, if too many committed entries are not applied yet, or if
the space quota is reached. A proposal that is not applied within the timeout gets a timeout error: its outcome is
unknown. If it still waits for a leader by then, it is withdrawn.
"""

from __future__ import annotations

import asyncio
from collections.abc import Callable
from functools import partial
from typing import Any, Final

from etcdkit.base.errors import (
    AuthOldRevision,
    EtcdError,
    InvalidAuthToken,
    NoSpace,
    RequestTooLarge,
    RequestTooManyRequests,
    Stopped,
    Timeout,
    unexpected,
)
from etcdkit.base.ids import RequestIdGenerator
from etcdkit.base.isolation import report_failure
from etcdkit.pb import rpc_pb2
from etcdkit.pb.raft_values import ENTRY_NORMAL, Entry
from etcdkit.server.consensus.loop import RaftLoop
from etcdkit.server.consensus.raft_node import RaftNode
from etcdkit.server.requests.listener import ApiListener
from etcdkit.server.requests.quota import Quota
from etcdkit.server.requests.read_index import Read, ReadQueue
from etcdkit.server.requests.sliced_reads import SlicedReads, Steps
from etcdkit.server.requests.slow_reads import SlowReads
from etcdkit.server.requests.timeout_reasons import NeverProposed, TimeoutReasons
from etcdkit.state.alarm import NOSPACE, AlarmStore
from etcdkit.state.apply.applier import Result
from etcdkit.state.auth.checks import Permissions
from etcdkit.state.mvcc.answer import Answer
from etcdkit.state.mvcc.range_query import SLICE_BYTES
from etcdkit.state.mvcc.store import Store
from etcdkit.state.mvcc.txn_plan import TxnPlan
from etcdkit.state.request import proposal as kinds
from etcdkit.state.request.auth_info import NO_AUTH_INFO, AuthInfo
from etcdkit.state.request.proposal import InternalEncoder, Proposal
from etcdkit.state.v2store.requests import RequestV2

# Upstream's maxGapBetweenApplyAndCommitIndex: committed entries that wait to be applied.
UNAPPLIED_ENTRIES_MAX: Final = 5000
# The same for LeaseRevoke with the gate PriorityRequest, so that leases still expire under overload.
UNAPPLIED_ENTRIES_PREFERRED_MAX: Final = 10_000
# Upstream's readIndexRetryTime: a ReadIndex round without a response is started again after this time.
READ_RETRY_SECONDS: Final = 0.5
# The kind of a read that returns no keys: it waits until all entries committed before it are applied.
READ_INDEX: Final = 0
# If the answers to reads become larger than this in one turn, the other reads wait for the next turn.
ANSWERED_BYTES_MAX: Final = 1 << 20
# The call id of the server's own proposals that need no answer (lease checkpoints, CORRUPT alarms).
NO_CALL: Final = 0


class Service:
    """The waiting requests of one member. Implements `server.consensus.interfaces.Requests`."""

    def __init__(
        self,
        *,
        loop: asyncio.AbstractEventLoop,
        raft_loop: RaftLoop,
        raft: RaftNode,
        store: Store,
        quota: Quota,
        alarms: AlarmStore,
        request_ids: RequestIdGenerator,
        member_id: int,
        request_bytes_max: int,
        timeout_seconds: float,
        prefers_revocations: bool = False,
        permissions: Permissions | None = None,
        waiting: dict[int, int] | None = None,
        stopwatch: Callable[[], float],
        slow_reads: SlowReads | None = None,
        timeout_reasons: TimeoutReasons | None = None,
    ) -> None:
        """`waiting` gets the call id of each waiting request by its request id, oldest first.

        Without `permissions`, reads are not checked; without `slow_reads`, slow ones are not logged; without
        `timeout_reasons`, all timeouts get the same error.
        """
        self._loop = loop
        self._raft_loop = raft_loop
        self._raft = raft
        self._store = store
        self._quota = quota
        self._free_bytes = quota.free_bytes()  # may be proposed before the quota must check each request
        self._alarms = alarms
        self._ids = request_ids
        self._member_id = member_id
        self._request_bytes_max = request_bytes_max
        self._timeout_seconds = timeout_seconds
        self._prefers_revocations = prefers_revocations
        self._permissions = permissions
        self._encoder = InternalEncoder()
        self._encode = self._encoder.encode
        self._stopwatch = stopwatch
        self._waiting: dict[int, int] = {} if waiting is None else waiting
        # For the requests between two calls of `expire`: (earliest arrival, deadline, newest request id), oldest first.
        self._deadlines: list[tuple[float, float, int]] = []
        self._looked_at = loop.time()  # the last call of `expire`
        self._reads = ReadQueue()
        self._unserved: list[Read] = []  # reads to answer in the next turn
        self._sliced = SlicedReads(
            lambda step: loop.call_soon(raft_loop.guard, step),
            lambda call_id, result: self._hand_out([(call_id, result)]),
            lambda call_id: self._is_wanted(call_id),
            lambda call_id: self._is_deferred(call_id),
        )
        self._own_waiters: dict[int, Callable[[Result], None]] = {}
        self._next_own_call_id = -1
        self._rising: set[int] = set()  # this member's alarms that are proposed and have no result yet
        self._is_stopped = False
        self._slow_reads = slow_reads
        self._timeout_reasons = timeout_reasons
        self.connect(ApiListener())
        self.proposals_failed = 0
        self.read_indexes_failed = 0

    def connect(self, listener: ApiListener) -> None:
        """Set the API that gets the answers."""
        self._deliver, self._cork = listener.deliver, listener.cork
        self._is_wanted, self._is_deferred = listener.is_wanted, listener.is_deferred

    # -- requests

    def submit(self, call_id: int, kind: int, request: Any, body: bytes, auth_info: AuthInfo | None = None) -> None:
        """Propose a request; `body` is its serialized form. The answer, or an error, is delivered with `call_id`."""
        try:
            self._propose(call_id, kind, request, body, auth_info)
        except EtcdError as error:
            self._hand_out([(call_id, error)])

    def _propose(
        self, call_id: int, kind: int, request: Any, body: bytes, auth_info: AuthInfo | None, *, as_leader: bool = False
    ) -> None:
        raft = self._raft
        if self._is_stopped:
            raise Stopped
        unapplied = raft.committed_index - raft.applied_index
        if unapplied > UNAPPLIED_ENTRIES_MAX:
            is_preferred = self._prefers_revocations and kind == kinds.LEASE_REVOKE
            if not is_preferred or unapplied > UNAPPLIED_ENTRIES_PREFERRED_MAX:
                raise RequestTooManyRequests
        request_id = self._ids.next_id()
        size = len(body)
        if size < self._free_bytes:
            self._free_bytes -= size
        elif not self._quota.has_room_for(kind, request, request_id, self._waiting):
            if not self._alarms.is_raised(NOSPACE):
                self.raise_alarm(NOSPACE)
            raise NoSpace
        if auth_info is None:
            data, proposal = self._encode(kind, request_id, body), Proposal(kind, request_id, request)
        else:
            if not auth_info.is_valid:
                raise InvalidAuthToken
            data = self._encoder.encode_for(auth_info, kind, request_id, body)
            proposal = Proposal(kind, request_id, request, auth_info)
        if len(data) > self._request_bytes_max:
            raise RequestTooLarge
        if call_id != NO_CALL:
            self._waiting[request_id] = call_id
        entry = Entry(0, 0, ENTRY_NORMAL, data, proposal)
        if as_leader:
            self._raft_loop.propose_as_leader(entry)
        else:
            self._raft_loop.propose(entry)

    def submit_range(self, call_id: int, request: rpc_pb2.RangeRequest, auth_info: AuthInfo | None = None) -> None:
        """Read keys; linearizable unless the request says serializable."""
        if request.serializable and not self._is_stopped:  # after a failure, memory may be ahead of the disk
            self._serve([Read(call_id, kinds.RANGE, request, auth_info)])
        else:
            self._read(Read(call_id, kinds.RANGE, request, auth_info))

    def submit_readonly_txn(
        self, call_id: int, plan: TxnPlan, *, serializable: bool, auth_info: AuthInfo | None = None
    ) -> None:
        """Run a transaction that writes nothing; it never enters the log."""
        if serializable and not self._is_stopped:
            self._serve([Read(call_id, kinds.TXN, plan, auth_info)])
        else:
            self._read(Read(call_id, kinds.TXN, plan, auth_info))

    def range_now(self, request: rpc_pb2.RangeRequest) -> Answer:
        """Answer a read of the server itself from this member's data, which may be stale. Raise EtcdError."""
        return self._store.range(request)

    def propose_v2_put(self, path: str, value: str) -> asyncio.Future[Answer]:
        """Propose member attributes or the cluster version as a 3.5 member does: as a v2 request."""
        call_id, future = self._own_future()
        request_id = self._ids.next_id()
        self._waiting[request_id] = call_id
        self._raft_loop.propose(Entry(0, 0, ENTRY_NORMAL, RequestV2("PUT", path, value).encode(request_id)))
        return future

    def propose_v2(self, request: RequestV2, on_result: Callable[[Result], None]) -> None:
        """Propose a request of a v2 client. `on_result` gets a V2Answer, or an EtcdError.

        An exception in `on_result` stops the member.
        """
        self.submit_v2(self._own_call_id(on_result), request)

    def submit_v2(self, call_id: int, request: RequestV2) -> None:
        """As `submit`, for a request of a v2 client."""
        if self._is_stopped:
            self._hand_out([(call_id, Stopped())])
        elif self._raft.committed_index - self._raft.applied_index > UNAPPLIED_ENTRIES_MAX:
            self._hand_out([(call_id, RequestTooManyRequests())])
        else:
            request_id = self._ids.next_id()
            self._waiting[request_id] = call_id
            self._raft_loop.propose(_make_v2_entry(request_id, request))

    def propose_v2_sync(self, wall_ns: int) -> None:
        """Propose that all members remove the v2 keys that have expired by this member's clock. Leader only."""
        request = RequestV2("SYNC")
        request.time_ns = wall_ns
        self._raft_loop.propose_as_leader(_make_v2_entry(self._ids.next_id(), request))

    def propose_unattended(self, kind: int, request: Any) -> None:
        """Propose a request of the server itself that needs no answer."""
        self.submit(NO_CALL, kind, request, request.SerializeToString(), self._own_auth_info())

    def raise_alarm(self, alarm: int) -> None:
        """Propose an alarm for this member, unless the same alarm is proposed already and has no result yet."""
        if alarm in self._rising:
            return
        self._rising.add(alarm)
        request = rpc_pb2.AlarmRequest(
            action=rpc_pb2.AlarmRequest.ACTIVATE,
            memberID=self._member_id,
            alarm=alarm,  # type: ignore[arg-type]
        )
        call_id, future = self._own_future()

        def over(_: asyncio.Future[Answer]) -> None:
            self._rising.discard(alarm)
            if not future.cancelled():
                future.exception()  # not an error to log: the next refused request raises the alarm again

        future.add_done_callback(over)
        self.submit(call_id, kinds.ALARM, request, request.SerializeToString(), self._own_auth_info())

    # -- the async facade

    async def call(self, kind: int, request: Any, auth_info: AuthInfo | None = None) -> Answer:
        """Propose `request` and wait for its answer. Raise EtcdError."""
        call_id, future = self._own_future()
        self.submit(call_id, kind, request, request.SerializeToString(), auth_info)
        return await future

    async def call_as_leader(self, kind: int, request: Any) -> Answer:
        """As `call`, for a request that only the leader may propose. It is dropped if the term changes first."""
        call_id, future = self._own_future()
        try:
            self._propose(call_id, kind, request, request.SerializeToString(), self._own_auth_info(), as_leader=True)
        except EtcdError as error:
            self._hand_out([(call_id, error)])
        return await future

    async def wait_linearizable(self) -> Answer:
        """Wait until everything committed before this call is applied here. Raise EtcdError."""
        call_id, future = self._own_future()
        self._read(Read(call_id, READ_INDEX, None, None))
        return await future

    def _own_auth_info(self) -> AuthInfo | None:
        """Return the auth info for the member's own proposals: root. None while authentication is off."""
        return None if self._permissions is None else self._permissions.auth.own_auth_info

    def _own_call_id(self, on_result: Callable[[Result], None]) -> int:
        call_id = self._next_own_call_id
        self._next_own_call_id -= 1
        self._own_waiters[call_id] = on_result
        return call_id

    def _own_future(self) -> tuple[int, asyncio.Future[Answer]]:
        future: asyncio.Future[Answer] = self._loop.create_future()
        return self._own_call_id(partial(settle, future)), future

    # -- reads

    def _read(self, read: Read) -> None:
        if self._is_stopped:
            self._hand_out([(read.call_id, Stopped())])
        elif self._reads.add(read):
            self._raft_loop.schedule()

    def _serve(self, reads: list[Read]) -> list[tuple[int, Result]]:
        """Answer reads from the applied state, and return the answers. Large reads continue in slices.

        If the answers of a turn become too large, the other reads wait for the next turn. So they do not delay other
        requests, and a client that does not read its responses gets no further ones.
        """
        answers: list[tuple[int, Result]] = []
        size = 0
        for at, read in enumerate(reads):
            if self._is_deferred(read.call_id):
                continue
            result = self._answer_read(read)
            if result is None:
                size += SLICE_BYTES  # at most this much was read before the read was found to be large
            else:
                answers.append((read.call_id, result))
                if not isinstance(result, EtcdError):
                    size += result.size
            if size > ANSWERED_BYTES_MAX:
                self._serve_later(reads[at + 1 :])
                break
        if answers:
            self._hand_out(answers)
        return answers

    def _serve_ready(self, reads: list[Read], slow: SlowReads) -> None:
        """Answer reads whose ReadIndex round is complete, and log slow ones. Their time is measured together."""
        waited = self._loop.time() - self._reads.ready_since
        began = self._stopwatch()
        answers = self._serve(reads)
        seconds = waited + self._stopwatch() - began
        if seconds > slow.slow_seconds:
            slow.tell(reads, dict(answers), seconds)

    def _serve_later(self, reads: list[Read]) -> None:
        if reads and not self._unserved:
            self._loop.call_soon(self._raft_loop.guard, self._serve_rest)
        self._unserved += reads

    def _serve_rest(self) -> None:
        reads, self._unserved = self._unserved, []
        self._serve(reads)

    def _answer_read(self, read: Read) -> Result | None:
        store, request = self._store, read.request
        try:
            if self._permissions is not None and self._permissions.auth.is_enabled and read.kind != READ_INDEX:
                self._check_read(read)
            if read.kind == kinds.RANGE:
                if not request.range_end:
                    return store.range(request)
                answer = None if store.is_large(request) else store.range_if_small(request)
                if answer is None:
                    self._sliced.start(read.call_id, self._watch_large(self._read_large(read), read))
                return answer
            if read.kind == kinds.TXN:
                answer = store.apply_small_txn(request)
                if answer is None:
                    self._sliced.start(read.call_id, self._watch_large(self._read_large(read), read))
                return answer
            return Answer(store.current_revision, b"")
        except EtcdError as error:
            return error
        except Exception as error:
            return self._refuse_read(error)

    def _refuse_read(self, error: Exception) -> EtcdError:
        """Return the error for a read that failed because of a bug. It changed nothing, so the member continues."""
        report_failure("a read", error)
        return unexpected(error)

    def _check_read(self, read: Read) -> None:
        assert self._permissions is not None
        auth_info = NO_AUTH_INFO if read.auth_info is None else read.auth_info
        if not auth_info.is_valid:
            raise InvalidAuthToken
        self._permissions.check_request(read.kind, read.request, auth_info)

    def _watch_large(self, steps: Steps, read: Read) -> Steps:
        """Run a large read, and log it if all its slices together took too long."""
        slow, began = self._slow_reads, self._loop.time()
        try:
            result: Result = yield from steps
        except EtcdError as error:
            result = error
        except Exception as error:
            result = self._refuse_read(error)
        if slow is not None and self._loop.time() - began > slow.slow_seconds:
            slow.tell_one(read, result, self._loop.time() - began)
        if isinstance(result, EtcdError):
            raise result
        return result

    def _read_large(self, read: Read) -> Steps:
        """Run a large read. Raise AuthOldRevision if permissions may have changed before its end."""
        store, request = self._store, read.request
        answer = yield from store.range_steps(request) if read.kind == kinds.RANGE else store.txn_steps(request)
        auth_info = read.auth_info
        if self._permissions is not None and auth_info is not None and auth_info.revision:
            if auth_info.revision != self._permissions.auth.revision:
                raise AuthOldRevision
        return answer

    # -- called by the raft loop

    def close_read_round(self) -> bytes | None:
        if not self._reads.wants_round:
            return None
        context, now = self._ids.next_id().to_bytes(8, "big"), self._loop.time()
        self._reads.start_round(context, now, now + self._timeout_seconds)
        return context

    @property
    def slow_read_indexes(self) -> int:
        return self._reads.late_answers

    def on_reads_confirmed(self, context: bytes, index: int) -> None:
        self._reads.confirm(context, index)
        if self._reads.wants_round:
            self._raft_loop.schedule()

    def on_results(self, results: list[tuple[int, Result | None]]) -> None:
        self._cork()
        pop = self._waiting.pop
        answers: list[tuple[int, Result]] = []
        for request_id, result in results:
            call_id = pop(request_id, NO_CALL)
            if call_id != NO_CALL and result is not None:
                answers.append((call_id, result))
        if answers:
            self._hand_out(answers)

    # -- called by the server

    def answer_reads(self, applied_index: int) -> None:
        """Answer the linearizable reads that need no entry after `applied_index`."""
        reads = self._reads.take_ready(applied_index)
        if reads:
            self._cork()
            if self._slow_reads is None:
                self._serve(reads)
            else:
                self._serve_ready(reads, self._slow_reads)

    def on_leader_change(self, leader_id: int) -> None:
        now = self._loop.time()
        if self._timeout_reasons is not None:
            self._timeout_reasons.on_leader_change(leader_id, now)
        if leader_id:  # requests to the old leader are lost: ask the new one
            self._reads.give_up_unanswered(now)

    def refuse_all(self) -> None:
        """Refuse new requests. Waiting ones get no result, only an error later, because their outcome is unknown."""
        self._is_stopped = True

    # -- time

    def expire(self, now: float) -> None:
        """Answer requests that have timed out, and check the store's size. Called a few times a second."""
        self._free_bytes = self._quota.free_bytes()
        expired: list[tuple[int, Result]] = []
        while self._deadlines and self._deadlines[0][1] <= now:
            began, deadline, newest = self._deadlines.pop(0)
            error = self._timeout_error(began, deadline - self._timeout_seconds)
            late = {known for known in self._waiting if known <= newest}
            never_proposed = self._raft_loop.withdraw(late)
            for request_id in sorted(late):
                why = NeverProposed() if request_id in never_proposed else error
                expired.append((self._waiting.pop(request_id), why))
        if self._waiting:
            self._deadlines.append((self._looked_at, now + self._timeout_seconds, next(reversed(self._waiting))))
        self._looked_at = now
        self.proposals_failed += len(expired)
        self._reads.give_up_unanswered(now - READ_RETRY_SECONDS)
        if self._reads.wants_round:
            self._raft_loop.schedule()
        reads = self._reads.take_expired(now, self._timeout_seconds)
        if reads:
            self.read_indexes_failed += 1
            expired += [(read.call_id, Timeout()) for read in reads]
        if expired:
            self._hand_out(expired)

    def _timeout_error(self, began: float, noticed: float) -> EtcdError:
        return Timeout() if self._timeout_reasons is None else self._timeout_reasons.find(began, noticed)

    @property
    def is_stopped(self) -> bool:
        """Whether new requests are refused."""
        return self._is_stopped

    @property
    def is_leader(self) -> bool:
        return self._raft.is_leader

    @property
    def proposals_pending(self) -> int:
        return len(self._waiting)

    def stop(self) -> None:
        """Refuse new requests, and answer all waiting ones with `server stopped`."""
        self._is_stopped = True
        waiting = list(self._waiting.values()) + [read.call_id for read in self._reads.take_all()]
        waiting += self._sliced.take_all() + [read.call_id for read in self._unserved]
        self._unserved = []
        self._waiting.clear()
        self._hand_out([(call_id, Stopped()) for call_id in waiting])

    # -- answers

    def _hand_out(self, answers: list[tuple[int, Result]]) -> None:
        if self._own_waiters:
            answers = [answer for answer in answers if answer[0] > 0 or not self._resolve(*answer)]
        if answers:
            self._deliver(answers)

    def _resolve(self, call_id: int, result: Result) -> bool:
        """Deliver a result for which the service itself waits; return False if it is for a client."""
        on_result = self._own_waiters.pop(call_id, None)
        if on_result is not None:
            on_result(result)
        return call_id <= NO_CALL


def _make_v2_entry(request_id: int, request: RequestV2) -> Entry:
    return Entry(0, 0, ENTRY_NORMAL, request.encode(request_id), Proposal(kinds.V2, request_id, request))


def settle(future: asyncio.Future[Answer], result: Result) -> None:
    """Complete `future` with a result or an error, unless it is done."""
    if future.done():
        return
    if isinstance(result, EtcdError):
        future.set_exception(result)
    else:
        future.set_result(result)
