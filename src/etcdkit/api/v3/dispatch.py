"""Dispatcher: maps the service's call ids to gRPC calls, and sends each answer to its call.

A call whose client has disconnected stays in the map until its answer comes; the transport then drops the answer.

A call's permission is checked again when its task starts, before a task proposes, and before a task answers a read (see
`server.requests.recheck`).
"""

from collections.abc import Callable, Coroutine, Sequence
from functools import partial
from typing import Any, Final

from google.protobuf.message import DecodeError

from etcdkit.api.v3.header import HeaderEncoder
from etcdkit.api.v3.interceptors.slow_calls import SlowCalls
from etcdkit.api.v3.local import LocalCall
from etcdkit.base.errors import INTERNAL, RESOURCE_EXHAUSTED, EtcdError, unexpected
from etcdkit.base.loop.isolation import report_failure
from etcdkit.base.loop.tasks import TaskOwner
from etcdkit.pb.rpc_table import READ, RPC_BY_PATH
from etcdkit.server.requests.recheck import Recheck
from etcdkit.server.requests.service import Service
from etcdkit.state.apply.applier import Result
from etcdkit.state.mvcc.answer import ANSWER_BYTES_MAX, Answer
from etcdkit.state.request.auth_info import AuthInfo
from etcdkit.transport.flow.budget import Accounts
from etcdkit.transport.grpc.call import Call

# A larger answer is sent in two pieces: joining them would copy it once more.
JOINED_BYTES_MAX: Final = 8192


class Dispatcher:
    """Turns unary calls into requests to the service, and its answers into responses."""

    def __init__(
        self,
        service: Service,
        header: HeaderEncoder,
        tasks: TaskOwner,
        slow_calls: SlowCalls | None = None,
        *,
        recheck: Callable[[Call], None],
    ) -> None:
        """Without `slow_calls` the duration of calls is not measured."""
        self._service = service
        self._slow_calls = slow_calls
        self._is_marked = slow_calls is None  # whether the next call id needs no time mark
        self._header = header
        self._tasks = tasks
        self._calls: dict[int, Call] = {}
        self._next_call_id = 1
        # Gets each call whose answer is not small, with the size, before it is sent.
        self.on_large_answer: Callable[[Call, int], None] = lambda call, size: None
        # Gets each call with its request before the proposal, if tracing is on.
        self.on_proposal: Callable[[Call, object], None] | None = None
        # Raises EtcdError if a call has lost its permission while it waited.
        self.recheck = recheck

    def propose(self, call: Call, kind: int, request: Any, body: bytes) -> None:
        """Propose `request` and answer `call` with the result."""
        self.note_proposal(call, request)
        self._service.submit(self.take_call_id(call), kind, request, body, auth_info_of(call))

    async def propose_and_wait(self, call: Call, kind: int, request: Any) -> Answer:
        """Propose `request` from the task of `call`, and return the result. Raise EtcdError."""
        self.recheck(call)
        self.note_proposal(call, request)
        is_wanted = partial(_is_open, call)
        return await self._service.call_for_client(kind, request, auth_info_of(call), is_wanted, self.recheck_of(call))

    def recheck_of(self, call: Call) -> Recheck:
        return partial(self.recheck, call)

    def recheck_by_id(self, call_id: int) -> None:
        call = self._calls.get(call_id)
        if call is not None:
            self.recheck(call)

    def note_proposal(self, call: Call, request: object) -> None:
        if self.on_proposal is not None:
            self.on_proposal(call, request)

    def take_call_id(self, call: Call) -> int:
        call_id = self._next_call_id
        self._next_call_id = call_id + 1
        self._calls[call_id] = call
        if not self._is_marked:
            self._mark(call_id)
        return call_id

    def _mark(self, call_id: int) -> None:
        assert self._slow_calls is not None
        self._is_marked = True
        self._slow_calls.mark(call_id, self._want_mark)

    def _want_mark(self) -> None:
        self._is_marked = False

    def deliver(self, answers: Sequence[tuple[int, Result]]) -> None:
        """Send the answers of one turn. The sessions flush at the end of the turn."""
        pop = self._calls.pop
        slow = self._slow_calls
        slow_below = 0 if slow is None or not slow.has_old_marks() else self._find_slow(slow)
        for call_id, result in answers:
            call = pop(call_id)
            if call_id < slow_below:
                assert slow is not None
                slow.tell(call, result, slow.seconds_of(call_id))
            try:
                self._respond(call, result)
            except Exception as error:
                report_failure("a response", error)
                refuse(call, unexpected(error))

    def _respond(self, call: Call, result: Result) -> None:
        if isinstance(result, EtcdError):
            call.fail(result.code, result.text)
            return
        header, body = self._header.encode(result.revision), result.content
        if isinstance(body, bytes) and len(body) < JOINED_BYTES_MAX:
            call.respond(header + body)
            return
        size = len(header) + result.size
        if size > ANSWER_BYTES_MAX:
            refusal = f"grpc: trying to send message larger than max ({size} vs. {ANSWER_BYTES_MAX})"
            call.fail(RESOURCE_EXHAUSTED, refusal)
        else:
            self.on_large_answer(call, size)
            call.respond([header, body] if isinstance(body, bytes) else [header, *body])

    def _find_slow(self, slow: SlowCalls) -> int:
        newest = self._next_call_id - 1
        return slow.find_slow(oldest=next(iter(self._calls), newest + 1), newest=newest)

    def is_wanted(self, call_id: int) -> bool:
        """Return whether the client still waits: the call is not cancelled, and its deadline has not passed."""
        call = self._calls.get(call_id)
        if isinstance(call, LocalCall) and getattr(call.origin, "closed", False):
            return False  # the clean-up of a cancelled Lock or Campaign call
        return call is None or not call.closed

    def is_cancelled(self, call_id: int) -> bool:
        call = self._calls.get(call_id)
        return call is not None and call.closed

    def find_accounts(self, call_id: int) -> Accounts | None:
        call = self._calls.get(call_id)
        return None if call is None else call.accounts

    def answer_later(self, call: Call, work: Coroutine[object, object, bytes]) -> None:
        """Answer `call` with the message that `work` returns, or with the EtcdError that it raises."""
        began = 0.0 if self._slow_calls is None else self._slow_calls.clock()
        self.start(call, self._wait_and_answer(call, work, began))

    async def _wait_and_answer(self, call: Call, work: Coroutine[object, object, bytes], began: float) -> None:
        # Not a nested function: mypyc compiles those into reference cycles, which would keep the call's connection.
        try:
            self.recheck(call)
        except EtcdError:
            work.close()
            raise
        try:
            message = await work
            if RPC_BY_PATH[call.path].effect == READ:
                self.recheck(call)
        except EtcdError:
            self._tell_if_slow(call, began)
            raise
        self._tell_if_slow(call, began)
        self.on_large_answer(call, len(message))
        call.respond(message)

    def _tell_if_slow(self, call: Call, began: float) -> None:
        slow = self._slow_calls
        if slow is not None and slow.is_slow(slow.clock() - began):
            slow.tell(call, None, slow.clock() - began)

    def start(self, call: Call, work: Coroutine[object, object, None]) -> None:
        """Run `work` as a task; `call` fails with the EtcdError that it raises."""
        self._tasks.start_request(work, lambda error: call.fail(error.code, error.text))


def _is_open(call: Call) -> bool:
    return not call.closed


def auth_info_of(call: Call) -> AuthInfo | None:
    """Return the user of the call; None while authentication is off (see api.v3.interceptors.auth)."""
    user = call.user
    return user if isinstance(user, AuthInfo) else None


def known_bytes(request: Any) -> bytes:
    """Encode a client's request again, for the log.

    Our parser takes a field of the wrong type for an unknown one. A Go member would skip the entry, or end.
    """
    request.DiscardUnknownFields()
    body: bytes = request.SerializeToString()
    return body


def refuse(call: Call, error: EtcdError | DecodeError) -> None:
    """Answer a request that is refused before it reaches the service."""
    if isinstance(error, EtcdError):
        call.fail(error.code, error.text)
    else:
        call.fail(INTERNAL, f"grpc: error unmarshalling request: {error}")


def unary(parse: Callable[[bytes], Any], handle: Callable[[Call, Any], None]) -> Callable[[Call], None]:
    """Return a unary handler: `parse` is a message class's FromString; `handle` may raise EtcdError."""

    def handle_call(call: Call) -> None:
        try:
            request = parse(call.message)
            request.DiscardUnknownFields()
            handle(call, request)
        except (EtcdError, DecodeError) as error:
            refuse(call, error)

    return handle_call
