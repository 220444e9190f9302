"""Interceptors for the member's state: replaying, learner, no leader, authentication on, failed.

    voter with a leader    all methods; none of these interceptors in front of the handlers
    replaying its log      no method; only the peer port is open by then
    closed                 the same, while a new cluster turns authentication on
    learner                only serializable ranges, Status, Top, and snapshots
    no leader              calls that require a leader (metadata `hasleader: true`) get an error
    authentication on      the user of each call is found first (`auth`)
    failed                 no method any more: the state in memory may be ahead of the log

These states are rare or not used by all clusters, so the interceptors are installed only while they are needed:
`refresh` installs and removes them, `shut` replaces all handlers. That of `traffic` is always there, before them.

Upstream: api/v3rpc/interceptor.go.
"""

from collections.abc import Callable, Mapping
from typing import Any

from google.protobuf.message import DecodeError

from etcdkit.api.v3.interceptors.auth import AuthInterceptor
from etcdkit.api.v3.interceptors.traffic import TrafficInterceptor
from etcdkit.base.errors import NoLeader, NotCapable, NotSupportedForLearner, Stopped
from etcdkit.pb import rpc_pb2
from etcdkit.pb.rpc_table import RPC_BY_PATH
from etcdkit.server.consensus.raft_node import RaftNode
from etcdkit.server.replay import LogReplay
from etcdkit.transport.grpc.call import Call
from etcdkit.transport.http2.server import StreamMethod, UnaryMethod

type Handler = Callable[[Call], Any]


class Interceptors:
    """The methods of one member, each with or without interceptors."""

    def __init__(
        self,
        methods: Mapping[bytes, UnaryMethod | StreamMethod],
        raft: RaftNode,
        auth: AuthInterceptor | None = None,
        replay: LogReplay | None = None,
        not_capable_code: int = NotCapable.code,
        traffic: TrafficInterceptor | None = None,
    ) -> None:
        self._not_capable_code = not_capable_code
        self._replay = replay
        self._raft = raft
        self._auth = auth
        self._methods = methods
        self._open: dict[bytes, Handler] = {path: method.handler for path, method in methods.items()}
        self._traffic = traffic
        self._wrap_first: Callable[[Handler], Handler] = lambda handler: handler
        for path, method in methods.items():
            method.handler = self._observe(path, method.handler)
        self._unguarded = {path: method.handler for path, method in methods.items()}
        self._guards = (False, False)  # for the member's state, for authentication
        self._is_shut = False
        self._is_closed = False

    @property
    def _is_starting(self) -> bool:
        return self._is_closed or (self._replay is not None and self._replay.is_running)

    def set_closed(self, *, is_closed: bool) -> None:
        self._is_closed = is_closed
        self.refresh()

    def put_first(self, wrap: Callable[[Handler], Handler]) -> None:
        """Install an interceptor before all others. Call it at most once."""
        self._wrap_first = wrap
        for method in self._methods.values():
            method.handler = wrap(method.handler)

    def refresh(self) -> None:
        """Install or remove interceptors. Call it when the leader, this member's role or authentication may change."""
        has_fault = self._is_starting or self._raft.is_learner or not self._raft.leader_id
        guards = has_fault, self._auth is not None and self._auth.is_needed
        if guards == self._guards or self._is_shut:
            return
        self._guards = guards
        for path, method in self._methods.items():
            handler = self._open[path]
            if guards[1]:
                handler = self._guard_by_user(path, method, handler)
            if has_fault:
                handler = self._guard(path, method, handler)
            method.handler = self._wrap_first(self._observe(path, handler) if any(guards) else self._unguarded[path])

    def shut(self) -> None:
        """The member has failed: from now on every call gets the error that it has stopped."""
        self._is_shut = True
        for method in self._methods.values():
            method.handler = _refuse_stream if isinstance(method, StreamMethod) else _refuse

    def _observe(self, path: bytes, handler: Handler) -> Handler:
        return handler if self._traffic is None else self._traffic.wrap(path, handler)

    def _guard_by_user(self, path: bytes, method: UnaryMethod | StreamMethod, handler: Handler) -> Handler:
        assert self._auth is not None
        is_stream = isinstance(method, StreamMethod)
        return self._auth.guard_stream(path, handler) if is_stream else self._auth.guard_unary(path, handler)

    def _guard(self, path: bytes, method: UnaryMethod | StreamMethod, handler: Handler) -> Handler:
        if isinstance(method, StreamMethod):
            return lambda call: self._open_stream(path, handler, call)
        return lambda call: self._handle(path, handler, call)

    def _handle(self, path: bytes, handler: Handler, call: Call) -> None:
        if self._is_starting:
            call.fail(self._not_capable_code, NotCapable.text)
        elif self._raft.is_learner and not _is_for_learners(path, call):
            call.fail(self._not_capable_code, NotSupportedForLearner.text)
        elif self._lacks_required_leader(call):
            call.fail(NoLeader.code, NoLeader.text)
        else:
            handler(call)

    def _open_stream(self, path: bytes, handler: Handler, call: Call) -> Any:
        if self._is_starting:
            raise NotCapable(code=self._not_capable_code)
        if self._raft.is_learner and not _is_for_learners(path, call):
            raise NotSupportedForLearner(code=self._not_capable_code)
        if RPC_BY_PATH[path].service in ("Lock", "Election") and self._lacks_required_leader(call):
            raise NoLeader
        return handler(call)  # other streams check for a leader themselves, also later

    def _lacks_required_leader(self, call: Call) -> bool:
        return not self._raft.leader_id and call.metadata(b"hasleader") == b"true"


def _refuse(call: Call) -> None:
    call.fail(Stopped.code, Stopped.text)


def _refuse_stream(call: Call) -> Any:
    raise Stopped


def _is_for_learners(path: bytes, call: Call) -> bool:
    spec = RPC_BY_PATH[path]
    if spec.name != "KV/Range":
        return spec.is_for_learners
    try:
        return bool(rpc_pb2.RangeRequest.FromString(call.message).serializable)
    except DecodeError:
        return True  # an invalid request: its handler reports the error
