"""Takes the calls of the v3 API to `Traffic`. Only tracing runs before it, so it sees other interceptors' refusals.

    unary methods                      the handler gets an `ObservedCall`, which notes the answer
    streams with one request           the same, from that request on (locks, elections, snapshots, streamed ranges)
    Watch, LeaseKeepAlive              each watch and renewal is a request: see `ObservedPermission`

The calls that a lock or an election makes inside the member have their own audit lines, but are neither counted nor
limited: the client has made one request, and a refusal in the middle would leave its key behind.
"""

from collections.abc import Callable
from functools import partial
from typing import Any, Final

from etcdkit.api.traffic.audit import AuditLog, text_field
from etcdkit.api.traffic.limits import SMALL_BYTES_MAX
from etcdkit.api.traffic.load import LARGE_BYTES
from etcdkit.api.traffic.traffic import Traffic
from etcdkit.api.traffic.visit import DONE, UNCERTAIN, LoadRow, Visit
from etcdkit.api.v3.interceptors.authentication import Authenticator
from etcdkit.api.v3.interceptors.traffic_fields import MethodFacts
from etcdkit.api.v3.interceptors.traffic_results import find_result, show_error
from etcdkit.api.v3.interceptors.traffic_txn import show_ops_steps
from etcdkit.api.v3.interceptors.traffic_wire import find_event_key, find_revision
from etcdkit.api.v3.local import LocalCall, WebOrigin
from etcdkit.base.errors import CANCELED, INTERNAL, RESOURCE_EXHAUSTED, EtcdError, RequestTooManyRequests
from etcdkit.base.loop.isolation import report_failure
from etcdkit.pb import rpc_pb2
from etcdkit.pb.rpc_table import BIDI_STREAM, READ, RPC_BY_PATH, UNARY
from etcdkit.state.auth import AuthStore
from etcdkit.state.request.auth_info import AuthInfo
from etcdkit.state.watch.response import Item
from etcdkit.transport.flow.budget import Accounts
from etcdkit.transport.grpc.call import Call, StreamHandler

type Handler = Callable[[Call], Any]

# The requests of `etcdctl endpoint health` and `endpoint status`, Kubernetes' health check, and renewals.
# None stands for any message.
EXEMPT: Final[frozendict[str, tuple[bytes, ...] | None]] = frozendict({
    "KV/Range": tuple(
        rpc_pb2.RangeRequest(key=key, serializable=each).SerializeToString()
        for key in (b"health", b"/registry/health")
        for each in (False, True)
    ),
    "Maintenance/Alarm": (b"",),
    "Maintenance/Status": (b"",),
    "Lease/LeaseKeepAlive": None,
})  # fmt: skip
# These bytes of a watch response have as much of its first key as `top` needs.
EVENT_START_BYTES: Final = 256
# A larger response is not parsed for the audit log: that would hold up the member.
PARSED_BYTES_MAX: Final = 4 << 20


class TrafficInterceptor:
    """Wraps the handlers of the methods."""

    def __init__(self, traffic: Traffic, auth: AuthStore, authenticator: Authenticator) -> None:
        self.traffic = traffic
        self._auth = auth
        self._authenticator = authenticator
        self._facts: dict[bytes, MethodFacts] = {}

    def wrap(self, path: bytes, handler: Handler) -> Handler:
        spec = RPC_BY_PATH[path]
        if spec.form == BIDI_STREAM or spec.service == "Health":
            return handler
        method = ObservedMethod(self, self.get_facts(path), handler)
        return method.handle if spec.form == UNARY else method.open_stream

    def get_facts(self, path: bytes) -> MethodFacts:
        if path not in self._facts:
            self._facts[path] = MethodFacts(RPC_BY_PATH[path])
        return self._facts[path]

    def count_large_answer(self, call: Call, size: int) -> None:
        """Count the answer of a call that may not have been picked as a sample."""
        if size >= LARGE_BYTES and not isinstance(call, ObservedCall):
            observed = ObservedCall(self, self.get_facts(call.path), call, 0)
            observed.message = call.message
            self.traffic.count_answer(observed, size)

    def count_events(self, call: Call, items: list[Item]) -> None:
        """Count what a watch stream gets in one turn. Each response counts for the key of its first event."""
        sampled = self.traffic.event_sampler.take_weight()
        for item in items:
            size = len(item) if isinstance(item, bytes) else item.message_bytes * len(item.id_fields)
            if sampled or size >= LARGE_BYTES:
                visit = ObservedCall(self, self.get_facts(call.path), call, 1 if size >= LARGE_BYTES else sampled)
                if visit.weight:
                    sent = LoadRow()
                    sent.bytes_sent = size
                    self.traffic.load.count((visit.address, visit.name), "", _first_key(item), sent, visit.weight)

    def note_refusal(self, path: bytes, origin: WebOrigin, result: str, error: str) -> None:
        """Write the audit line of a request that the gateway has refused itself. `error` is a fixed text."""
        audit, spec = self.traffic.audit, RPC_BY_PATH[path]
        if audit is not None and audit.wants(result, spec.effect != READ):
            visit = Visit(spec.name, 0)
            visit.api, visit.peer, visit.certificate = origin.api, origin.peer, (origin.common_name or "").encode()
            audit.write(visit, text_field("error", error.encode()), result, True)

    def find_username(self, call: Call) -> bytes:
        found = self._authenticator.find(call) if self._auth.is_enabled else None
        return b"" if found is None else found.username


class ObservedMethod:
    """One method with its handler. Performance-critical."""

    def __init__(self, interceptor: TrafficInterceptor, facts: MethodFacts, handler: Handler) -> None:
        self._interceptor = interceptor
        self._sampler = interceptor.traffic.sampler
        self._sees_all = interceptor.traffic.sees_all
        self._facts = facts
        self._handler = handler

    def handle(self, call: Call) -> None:
        weight = self._sampler.take_weight() if len(call.message) < LARGE_BYTES else 1
        if not weight and not self._sees_all:
            self._handler(call)
            return
        observed = ObservedCall(self._interceptor, self._facts, call, weight)
        if observed.maybe_admit(call.message):
            self._run(observed)
        else:
            observed.refuse_later()

    def open_stream(self, call: Call) -> StreamHandler:
        observed = ObservedCall(self._interceptor, self._facts, call, 1)
        return ObservedStream(observed, self._run(observed))

    def _run(self, observed: ObservedCall) -> Any:
        try:
            return self._handler(observed)
        except EtcdError as error:
            observed.note_end(error.code, error.text)
            raise
        except Exception:
            observed.note_end(INTERNAL, "")
            raise


class ObservedCall(Visit):
    """A call whose answer is noted. Implements `Call`."""

    def __init__(self, interceptor: TrafficInterceptor, facts: MethodFacts, call: Call, weight: int) -> None:
        super().__init__(facts.name, weight)
        self.user: object = None
        self.message = b""
        self.peer = call.peer
        self._interceptor = interceptor
        self._traffic = interceptor.traffic
        self._facts = facts
        self._call = call
        self._answer: bytes | list[bytes] = b""
        self._outer = ""  # the method of the lock or election that makes this call
        self._is_identified = False
        self._is_noted = False
        self._is_refused = False
        # Most ranges get no audit line. They are so cheap that finding their sender would count.
        if not facts.is_range or weight or self._traffic.limits is not None:
            self._identify()

    def _identify(self) -> None:
        call = self._call
        self._is_identified = True
        if not self._facts.is_login:  # a token that is sent with a login may be one that has expired
            self.username = self._interceptor.find_username(call)
        local = call.connection  # a LocalCall is its own connection, also behind the wrapper of a traced call
        if not isinstance(local, LocalCall):
            self.certificate = call.peer_common_name() or b""
            return
        origin = local.origin
        if isinstance(origin, ObservedCall):
            self.api, self.certificate, self._outer, self.weight = origin.api, origin.certificate, origin.method, 0
        elif isinstance(origin, WebOrigin):
            self.api, self.certificate = origin.api, (origin.common_name or "").encode()

    def maybe_admit(self, message: bytes) -> bool:
        """Count the request, and return whether it is within its client's limits."""
        self.message = message
        traffic, facts = self._traffic, self._facts
        if traffic.limits is not None and not self._outer:
            exempt = EXEMPT.get(facts.name, ())
            self.is_small = len(message) <= SMALL_BYTES_MAX and not facts.is_list(message)
            self._is_refused = not traffic.maybe_admit(self, len(message), exempt is None or message in exempt)
        if self.weight:
            self.count()
        if traffic.audit is not None and not facts.is_always_answered:
            request = facts.request.parse(message)
            if facts.is_write(request):
                traffic.audit.unfinished[self] = facts.request.show(request)
            if facts.is_revoke and request is not None:
                traffic.audit.expect_lease_end(request.ID)
        return not self._is_refused

    def count(self) -> None:
        if not self._is_identified:
            self._identify()
        if not self._outer:
            request = self._facts.request.parse(self.message)
            key, is_write = self._facts.key_of(request), self._facts.is_write(request)
            self._traffic.count(self, "", key, len(self.message), is_write=is_write, is_refused=self._is_refused)

    def refuse_later(self) -> None:
        limits, call, error = self._traffic.limits, self._call, RequestTooManyRequests
        assert limits is not None
        self.note_end(error.code, error.text)
        code = error.code if self.api == "grpc" else RESOURCE_EXHAUSTED  # which is 429 in HTTP
        limits.hold(call.deadline, partial(call.fail, code, error.text))

    def note_end(self, code: int, text: str) -> None:
        """Write the audit line, once. Call it before the answer is sent."""
        audit = self._traffic.audit
        if audit is None or self._is_noted:
            return
        self._is_noted = True
        result = find_result(code, text) if code else DONE
        if audit.wants(result, self._facts.kind != READ):
            try:
                self._write_lines(audit, result, show_error(code, text) if code else "")
            except Exception as error:
                report_failure("an audit line", error)

    def _write_lines(self, audit: AuditLog, result: str, error: str) -> None:
        facts, answer, user = self._facts, self._answer, self.user
        if not facts.is_always_answered:
            audit.unfinished.pop(self, None)
        request = facts.request.parse(self.message)
        if not audit.wants(result, facts.is_write(request)):
            return
        if not self._is_identified:
            self._identify()
        if isinstance(user, AuthInfo) and user.username:  # also if its token came before the entry that made it
            self.username = user.username
        response = None
        if result == DONE and _size_of(answer) <= PARSED_BYTES_MAX:
            response = facts.response.parse(answer)
        fields = facts.request.show(request) + facts.response.show(response)
        if facts.is_revoke and request is not None:
            fields += audit.take_lease_keys(request.ID, result == DONE)
        revision = find_revision(answer if isinstance(answer, bytes) else answer[0])
        fields = f'{fields},"revision":{revision}' if revision and not error else fields + error
        if self._outer:
            fields += text_field("for", self._outer.encode())
        is_answered = not self._call.closed
        if facts.is_txn and request is not None:
            parts = show_ops_steps(request, response, has_failed=result != DONE and result != UNCERTAIN)
            audit.write_parts(self, fields, parts, result, is_answered)
        else:
            audit.write(self, fields, result, is_answered)

    # -- Call: the answers

    def respond(self, message: bytes | list[bytes]) -> None:
        self._answer = message
        self._traffic.count_answer(self, _size_of(message))
        self.note_end(0, "")
        self._call.respond(message)

    def write(self, message: bytes | list[bytes]) -> bool:
        if self._facts.name == "Maintenance/Snapshot":
            self.allowance = None  # a backup must not lock its client out for as long as all its bytes would take
        elif self._facts.kind != READ:
            self._answer = message
        self._traffic.count_answer(self, _size_of(message))
        return self._call.write(message)

    def fail(self, code: int, text: str) -> None:
        self.note_end(code, text)
        self._call.fail(code, text)

    def finish(self, code: int = 0, text: str = "") -> None:
        self.note_end(code, text)
        self._call.finish(code, text)

    # -- Call: the rest is passed on

    @property
    def path(self) -> bytes:
        return self._call.path

    @property
    def connection(self) -> object:
        return self._call.connection

    @property
    def accounts(self) -> Accounts | None:
        return self._call.accounts

    @property
    def deadline(self) -> float | None:
        return self._call.deadline

    @property
    def closed(self) -> bool:
        return self._call.closed

    def metadata(self, name: bytes) -> bytes | None:
        return self._call.metadata(name)

    def peer_common_name(self) -> bytes | None:
        return self._call.peer_common_name()

    def start(self) -> None:
        self._call.start()

    def pause_reading(self) -> None:
        self._call.pause_reading()

    def resume_reading(self) -> None:
        self._call.resume_reading()


class ObservedStream:
    """The StreamHandler of a call with one request. The real one gets nothing of a request that is refused."""

    def __init__(self, call: ObservedCall, handler: StreamHandler) -> None:
        self._call = call
        self._handler = handler
        self._has_request = False
        self._is_refused = False

    def on_message(self, message: bytes, /) -> None:
        if self._has_request:
            return
        self._has_request = True
        if self._call.maybe_admit(message):
            self._handler.on_message(message)
        else:
            self._is_refused = True
            self._call.refuse_later()

    def on_end(self) -> None:
        if not self._is_refused:
            self._handler.on_end()

    def on_close(self, error: int, /) -> None:
        if self._has_request:
            self._call.note_end(CANCELED, "")
        self._handler.on_close(error)

    def on_drain(self) -> None:
        self._handler.on_drain()


def _first_key(item: Item) -> bytes:
    content = item if isinstance(item, bytes) else item.tail
    if isinstance(content, bytes):
        return find_event_key(content[:EVENT_START_BYTES])
    return find_event_key(b"".join([piece[:EVENT_START_BYTES] for piece in content[:4]]))


def _size_of(message: bytes | list[bytes]) -> int:
    return len(message) if isinstance(message, bytes) else sum([len(piece) for piece in message])
