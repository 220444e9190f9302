"""The service: proposes requests, and returns each result with the call id of its request (see `responses`).

    submit(call_id, kind, request, body)  ...  deliver([(call_id, Answer | EtcdError), ...])

While authentication is on, client requests have auth info. Their permissions are checked when they are applied,
and their tokens again after a wait and before a retry (see `recheck`).

The writes of clients wait for their admission (see `write_admission`). The member's own requests never wait: they are
refused if too many committed entries are not applied yet. Any request is refused if it is too large, or if
the space quota is reached and no room can be made. A proposal that is not applied within the timeout gets a timeout
error: its outcome is unknown. If it still waits for a leader by then, it is withdrawn. Until then, the raft loop
retries a proposal that is known to be lost (see `consensus.inflight_proposals`). After a change of the leader, the
results of revocations wait (see `leases.revocation_delay`).
"""

import asyncio
from collections.abc import Callable
from functools import partial
from typing import Any, Final

from etcdkit.base.errors import EtcdError, InvalidAuthToken, NoSpace, RequestTooLarge, RequestTooManyRequests, Stopped
from etcdkit.base.loop.tracebacks import without_frames
from etcdkit.base.request_ids import RequestIdGenerator
from etcdkit.pb import rpc_pb2
from etcdkit.pb.raft_values import ENTRY_NORMAL, Entry
from etcdkit.server.consensus.loop import RaftLoop
from etcdkit.server.consensus.raft_node import RaftNode
from etcdkit.server.leases.revocation_delay import RevocationDelay
from etcdkit.server.requests.apply_times import OPERATIONS
from etcdkit.server.requests.quota import Quota, cost_of
from etcdkit.server.requests.reads import Reads
from etcdkit.server.requests.recheck import Recheck, always_permitted
from etcdkit.server.requests.responses import NO_CALL, IsWanted, Responses, always_wanted
from etcdkit.server.requests.timeout_reasons import NeverProposed, TimeoutReasons
from etcdkit.server.requests.write_admission import UNAPPLIED_ENTRIES_MAX, WriteAdmission
from etcdkit.state.apply.applier import Result
from etcdkit.state.auth.checks import Permissions
from etcdkit.state.mvcc.answer import Answer
from etcdkit.state.request import proposal as kinds
from etcdkit.state.request.auth_info import AuthInfo
from etcdkit.state.request.proposal import InternalEncoder, Proposal
from etcdkit.state.v2store.requests import RequestV2

# The limit of unapplied entries for LeaseRevoke with the gate PriorityRequest, so that leases expire under overload.
UNAPPLIED_ENTRIES_PREFERRED_MAX: Final = 10_000
UNKNOWN_BYTES: Final = -1


class Service:
    """The waiting requests of one member. Implements `server.consensus.interfaces.Requests`."""

    def __init__(
        self,
        responses: Responses,
        reads: Reads,
        *,
        loop: asyncio.AbstractEventLoop,
        raft_loop: RaftLoop,
        raft: RaftNode,
        quota: Quota,
        request_ids: RequestIdGenerator,
        member_id: int,
        request_bytes_max: int,
        timeout_seconds: float,
        prefers_revocations: bool = False,
        permissions: Permissions,
        waiting: dict[int, int],
        timeout_reasons: TimeoutReasons,
        revocations: RevocationDelay,
    ) -> None:
        """`waiting` gets the call id of each waiting request by its request id, oldest first."""
        self._responses = responses
        self._reads = reads
        self._loop = loop
        self._raft_loop = raft_loop
        self._raft = raft
        self._quota = quota
        # So much may be proposed before the quota must check each request. The first proposal after `expire` asks.
        self._free_bytes = UNKNOWN_BYTES
        # Gets the cost of a write that does not fit, and returns whether it should wait. The space guard sets it.
        self.on_full: Callable[[int], bool] = lambda cost_bytes: False
        self._ids = request_ids
        self._member_id = member_id
        self._request_bytes_max = request_bytes_max
        self._timeout_seconds = timeout_seconds
        self._prefers_revocations = prefers_revocations
        self._permissions = permissions
        self._encoder = InternalEncoder()
        self._waiting = waiting
        # For the requests between two calls of `expire`: (earliest arrival, deadline, newest request id), oldest first.
        self._deadlines: list[tuple[float, float, int]] = []
        self._looked_at = loop.time()  # the last call of `expire`
        self._rising: set[int] = set()  # this member's alarms that are proposed and have no result yet
        self._timeout_reasons = timeout_reasons
        self._revocations = revocations
        self._admission = WriteAdmission(responses, raft, timeout_seconds=timeout_seconds, now=self._looked_at)
        self.proposals_failed = 0

    # -- requests

    def submit(self, call_id: int, kind: int, request: Any, body: bytes, auth_info: AuthInfo | None = None) -> None:
        """Propose a request; `body` is its serialized form. The answer, or an error, is delivered with `call_id`."""
        if call_id <= NO_CALL or self._is_preferred(kind):
            self._submit_now(call_id, kind, request, body, auth_info)
        else:
            self._submit_in_turn(call_id, kind, request, body, auth_info)

    def _submit_in_turn(self, call_id: int, kind: int, request: Any, body: bytes, auth_info: AuthInfo | None) -> None:
        if self._responses.is_stopped or self._admission.maybe_admit(call_id, len(body)):
            self._submit_now(call_id, kind, request, body, auth_info)
        else:
            submit = partial(self._submit_now, call_id, kind, request, body, auth_info)
            self._admission.wait(call_id, len(body), self._loop.time(), submit)

    def _is_preferred(self, kind: int) -> bool:
        return self._prefers_revocations and kind == kinds.LEASE_REVOKE

    def _submit_now(self, call_id: int, kind: int, request: Any, body: bytes, auth_info: AuthInfo | None) -> None:
        try:
            self._propose(call_id, kind, request, body, auth_info)
            if kind == kinds.LEASE_REVOKE:
                self._revocations.proposed.add(call_id)
        except EtcdError as error:
            if isinstance(error, NoSpace) and self.on_full(cost_of(kind, request)):
                submit = partial(self._submit_now, call_id, kind, request, body, auth_info)
                self._admission.hold(call_id, self._loop.time(), submit)
            else:
                self._admission.release(call_id)
                self._responses.deliver([(call_id, without_frames(error))])

    def retry_held_writes(self) -> None:
        """Propose, hold or refuse the writes that have waited for room."""
        self._admission.retry_held()

    def _propose(
        self, call_id: int, kind: int, request: Any, body: bytes, auth_info: AuthInfo | None, *, as_leader: bool = False
    ) -> None:
        raft = self._raft
        if self._responses.is_stopped:
            raise Stopped
        unapplied = raft.committed_index - raft.applied_index
        if unapplied > UNAPPLIED_ENTRIES_MAX:
            if not self._is_preferred(kind) or unapplied > UNAPPLIED_ENTRIES_PREFERRED_MAX:
                raise RequestTooManyRequests
        request_id = self._ids.next_id()
        size = len(body)
        if self._free_bytes == UNKNOWN_BYTES:
            self._free_bytes = self._quota.free_bytes()
        if size < self._free_bytes:
            self._free_bytes -= size
        elif not self._quota.has_room_for(kind, request, request_id, self._waiting):
            raise NoSpace
        if auth_info is None:
            data, proposal = self._encoder.encode(kind, request_id, body), Proposal(kind, request_id, request)
        else:
            if not auth_info.is_valid:
                raise InvalidAuthToken
            data = self._encoder.encode_for(auth_info, kind, request_id, body)
            proposal = Proposal(kind, request_id, request, auth_info)
        if len(data) > self._request_bytes_max:
            raise RequestTooLarge
        if call_id != NO_CALL:
            self._waiting[request_id] = call_id
            if self._responses.times is not None:
                self._responses.times.begin(call_id, OPERATIONS.get(kind, "Unknown"))
        entry = Entry(0, 0, ENTRY_NORMAL, data, proposal)
        if as_leader:
            self._raft_loop.propose_as_leader(entry)
        else:
            self._raft_loop.propose(entry)

    def propose_v2_put(self, path: str, value: str, *, may_retry: bool = False) -> asyncio.Future[Answer]:
        """Propose member attributes or the cluster version as a 3.5 member does: as a v2 request."""
        call_id, future = self._responses.own_future(recheck=always_permitted)
        request_id = self._ids.next_id()
        self._waiting[request_id] = call_id
        entry = _make_v2_entry(request_id, RequestV2("PUT", path, value))
        self._raft_loop.propose(entry if may_retry else Entry(data=entry.data))
        return future

    def propose_v2(
        self, request: RequestV2, on_result: Callable[[Result], None], is_wanted: IsWanted, recheck: Recheck
    ) -> None:
        """Propose a request of a v2 client. `on_result` gets a V2Answer, or an EtcdError.

        An exception in `on_result` stops the member.
        """
        self.submit_v2(self._responses.own_call_id(on_result, is_wanted, recheck=recheck), request)

    def submit_v2(self, call_id: int, request: RequestV2) -> None:
        """As `submit`, for a request of a v2 client."""
        size = len(request.path) + len(request.value)
        if self._responses.is_stopped or self._admission.maybe_admit(call_id, size):
            self._submit_v2_now(call_id, request)
        else:
            self._admission.wait(call_id, size, self._loop.time(), partial(self._submit_v2_now, call_id, request))

    def _submit_v2_now(self, call_id: int, request: RequestV2) -> None:
        if self._responses.is_stopped:
            self._admission.release(call_id)
            self._responses.deliver([(call_id, Stopped())])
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
        # Never retried: by then an operator may have freed space and disarmed the alarm.
        call_id, future = self._responses.own_future(is_wanted=lambda: False, recheck=always_permitted)

        def over(_: asyncio.Future[Answer]) -> None:
            self._rising.discard(alarm)
            if not future.cancelled():
                future.exception()  # not an error to log: the next refused request raises the alarm again

        future.add_done_callback(over)
        self.submit(call_id, kinds.ALARM, request, request.SerializeToString(), self._own_auth_info())

    # -- the async facade

    async def call(
        self, kind: int, request: Any, auth_info: AuthInfo | None = None, is_wanted: IsWanted = always_wanted
    ) -> Answer:
        """Propose `request` and wait for its answer. Raise EtcdError."""
        call_id, future = self._responses.own_future(is_wanted, recheck=always_permitted)
        self.submit(call_id, kind, request, request.SerializeToString(), auth_info)
        return await future

    async def call_once(self, kind: int, request: Any) -> Answer:
        """As `call`, for a decision of the member itself. It is not retried, because its reason may be gone by then."""
        return await self.call(kind, request, self._own_auth_info(), lambda: False)

    async def call_for_client(
        self, kind: int, request: Any, auth_info: AuthInfo | None, is_wanted: IsWanted, recheck: Recheck
    ) -> Answer:
        """As `call`, but wait for admission. Go's client ends its watches if a login gets `too many requests`."""
        call_id, future = self._responses.own_future(is_wanted, recheck=recheck)
        self._submit_in_turn(call_id, kind, request, request.SerializeToString(), auth_info)
        return await future

    async def call_as_leader(self, kind: int, request: Any) -> Answer:
        """As `call`, for a request that only the leader may propose. It is dropped if the term changes first."""
        call_id, future = self._responses.own_future(recheck=always_permitted)
        try:
            self._propose(call_id, kind, request, request.SerializeToString(), self._own_auth_info(), as_leader=True)
        except EtcdError as error:
            self._responses.deliver([(call_id, error)])
        return await future

    async def wait_linearizable(self) -> Answer:
        """Wait until everything committed before this call is applied here. Raise EtcdError."""
        return await self._reads.wait_linearizable()

    async def wait_quorum(self) -> None:
        """Wait until a quorum confirms the leader. That needs no disk. Raise EtcdError."""
        await self._reads.wait_quorum()

    def _own_auth_info(self) -> AuthInfo | None:
        """Return the auth info for the member's own proposals: root. None while authentication is off."""
        return self._permissions.auth.own_auth_info

    # -- called by the raft loop

    def on_results(self, results: list[tuple[int, Result | None]]) -> None:
        self._responses.cork()
        pop = self._waiting.pop
        answers: list[tuple[int, Result]] = []
        for request_id, result in results:
            call_id = pop(request_id, NO_CALL)
            if call_id == NO_CALL:
                continue
            self._admission.release(call_id)
            if result is not None:
                answers.append((call_id, result))
        if answers:
            self._admission.note_success()
            self._responses.deliver(self._revocations.hold(answers) if self._revocations.proposed else answers)

    def is_wanted(self, request_id: int) -> bool:
        call_id = self._waiting.get(request_id, NO_CALL)
        if call_id == NO_CALL or not self._responses.is_wanted(call_id):
            return False
        return self._responses.find_refusal(call_id) is None

    # -- called by the server

    def on_leader_change(self, leader_id: int) -> None:
        self._timeout_reasons.on_leader_change(leader_id, self._loop.time())

    def refuse_all(self) -> None:
        """Refuse new requests. Waiting ones get no result, only an error later, because their outcome is unknown."""
        self._responses.is_stopped = True

    # -- time

    def expire(self, now: float) -> None:
        """Answer requests that have timed out, and forget the store's size. Called a few times a second."""
        self._free_bytes = UNKNOWN_BYTES
        expired: list[tuple[int, Result]] = []
        while self._deadlines and self._deadlines[0][1] <= now:
            began, deadline, newest = self._deadlines.pop(0)
            error = self._timeout_reasons.find(began, deadline - self._timeout_seconds)
            late = {known for known in self._waiting if known <= newest}
            never_proposed = self._raft_loop.withdraw(late)
            for request_id in sorted(late):
                why = NeverProposed() if request_id in never_proposed else error
                self._admission.release(self._waiting[request_id])
                self._revocations.proposed.discard(self._waiting[request_id])
                expired.append((self._waiting.pop(request_id), why))
        if self._waiting:
            self._deadlines.append((self._looked_at, now + self._timeout_seconds, next(reversed(self._waiting))))
        self._looked_at = now
        self.proposals_failed += len(expired)
        if expired:
            self._responses.deliver(expired)
        if self._revocations.idle_term != self._raft.term:
            due = self._revocations.take_due(now)
            if due:
                self._responses.deliver(due)
        self._admission.tick(now, self._find_oldest_seconds(now))

    def _find_oldest_seconds(self, now: float) -> float:
        """Return how long the oldest proposal has been waiting for its result, at least."""
        if self._waiting:
            oldest = next(iter(self._waiting))
            for _, deadline, newest in self._deadlines:
                if oldest <= newest:
                    return now - (deadline - self._timeout_seconds)
        return 0.0

    @property
    def is_stopped(self) -> bool:
        """Whether new requests are refused."""
        return self._responses.is_stopped

    @property
    def is_leader(self) -> bool:
        return self._raft.is_leader

    @property
    def proposals_pending(self) -> int:
        return len(self._waiting)

    def stop(self) -> None:
        """Refuse new requests, and answer all waiting ones with `server stopped`."""
        self._responses.is_stopped = True
        waiting = list(self._waiting.values()) + self._admission.take_waiting() + self._revocations.take_waiting()
        self._raft_loop.withdraw(set(self._waiting))
        self._waiting.clear()
        self._responses.deliver([(call_id, Stopped()) for call_id in waiting])
        self._reads.stop()


def _make_v2_entry(request_id: int, request: RequestV2) -> Entry:
    return Entry(0, 0, ENTRY_NORMAL, request.encode(request_id), Proposal(kinds.V2, request_id, request))
