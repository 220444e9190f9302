"""/v2/keys: turns a request into a response, a proposal, or a wait for events.

    GET HEAD              reads this member's tree           -> HttpResponse
    GET ?wait=true        the next event, or a stream        -> Waiting
    PUT POST DELETE, GET ?quorum=true    through the log     -> Proposed
    a GET of more than 2 MiB             waits for memory    -> LargeList, and then one of the others

A wait whose access is withdrawn ends without an event, because its status is sent. The client asks again, and gets 401.

This module has no sockets and no tasks: `app` sends the outcome to the client.

Upstream: etcdserver/api/v2http/client.go (keysHandler).
"""

from collections.abc import Callable
from functools import partial
from typing import Final

from etcdkit.api.v2.access import V2Access
from etcdkit.api.v2.auth_records import User
from etcdkit.api.v2.exchange import JSON_FIELD, HttpResponse, method_refusal
from etcdkit.api.v2.key_request import parse_key_request
from etcdkit.api.v2.unauthorized import Unauthorized
from etcdkit.base.errors import DEADLINE_EXCEEDED, EtcdError, Timeout, unexpected
from etcdkit.base.ids import format_id
from etcdkit.server.requests.recheck import Recheck
from etcdkit.server.requests.v2_keys import V2Keys
from etcdkit.state.apply.applier import Result
from etcdkit.state.apply.v2_requests import V2Answer
from etcdkit.state.auth.open_streams import OpenStreams
from etcdkit.state.v2store import V2Error, V2Event, V2Watcher
from etcdkit.state.v2store import errors as codes
from etcdkit.state.v2store.codec import encode_answer, encode_listing, encode_string
from etcdkit.state.v2store.event import COMPARE_AND_SWAP, CREATE, SET, UPDATE
from etcdkit.state.v2store.requests import RequestV2
from etcdkit.state.v2store.store import KEYS_NAMESPACE
from etcdkit.state.v2store.watchers import WatcherHub
from etcdkit.transport.http1.plain import HttpRequest

METHODS: Final = ("HEAD", "GET", "PUT", "POST", "DELETE")
_HIDING_ACTIONS: Final = frozenset((SET, COMPARE_AND_SWAP, CREATE, UPDATE))
_STATUSES: Final = {
    codes.KEY_NOT_FOUND: 404,
    codes.NOT_FILE: 403,
    codes.DIR_NOT_EMPTY: 403,
    codes.UNAUTHORIZED: 401,
    codes.TEST_FAILED: 412,
    codes.NODE_EXIST: 412,
    codes.RAFT_INTERNAL: 500,
}


class Proposed:
    """A request that was proposed to raft. Set `respond` at once: it is called with the response in a later turn."""

    __slots__ = ("respond", "_is_abandoned", "_handler", "_hides_nodes", "_list_bytes")

    def __init__(self, handler: KeysHandler, hides_nodes: bool, list_bytes: int = 0) -> None:
        self.respond: Callable[[HttpResponse], None] = _is_not_set
        self._is_abandoned = False
        self._handler = handler
        self._hides_nodes = hides_nodes
        self._list_bytes = list_bytes

    def abandon(self) -> None:
        """The client has disconnected."""
        self._is_abandoned = True

    def is_wanted(self) -> bool:
        return not self._is_abandoned

    def finish(self, result: Result) -> None:
        """The request was applied, or refused."""
        try:
            response = self._make_response(result)
        except Exception as error:  # a bug of ours: this client gets an error, and the caller logs it
            self.respond(self._handler.refuse(unexpected(error)))
            raise
        self.respond(response)

    def _make_response(self, result: Result) -> HttpResponse:
        if isinstance(result, EtcdError):
            return self._handler.refuse(result)
        assert isinstance(result, V2Answer) and result.outcome is not None
        if isinstance(result.outcome, V2Error):
            return self._handler.refuse(result.outcome)
        return self._handler.show(result.outcome, hides_nodes=self._hides_nodes, list_bytes=self._list_bytes)


class Waiting:
    """A client that waits for events. Send `head` at once; `watcher.wake` is called when there are events."""

    __slots__ = ("watcher", "head", "_handler", "_guard_id")

    def __init__(self, watcher: V2Watcher, head: HttpResponse, handler: KeysHandler, guard_id: int) -> None:
        self.watcher = watcher
        self.head = head
        self._guard_id = guard_id
        self._handler = handler

    def take_body(self) -> bytes:
        """Return the events that have arrived."""
        events = self.watcher.take_events()
        if self.watcher.is_over:
            self.forget()
        return self._handler.tell(events[0]) if len(events) == 1 else b"".join(map(self._handler.tell, events))

    def forget(self) -> None:
        """The wait is over, or its client has disconnected."""
        self._handler.forget(self.watcher, self._guard_id)


class LargeList:
    """A read that has not begun. Claim `size` bytes until its response is sent, and then call `begin`."""

    __slots__ = ("size", "begin")

    def __init__(self, size: int, begin: Callable[[], HttpResponse | Proposed]) -> None:
        self.size = size
        self.begin = begin


type Outcome = HttpResponse | Proposed | Waiting | LargeList


class KeysHandler:
    """The handler of one member."""

    def __init__(
        self, keys: V2Keys, access: V2Access, cluster_id: int, watchers: WatcherHub, open_streams: OpenStreams
    ) -> None:
        self._watchers = watchers
        self._open_streams = open_streams
        self._keys = keys
        self._access = access
        self._told: tuple[V2Event, bytes] | None = None  # the last event that clients waited for, and its JSON
        self._fields = JSON_FIELD + f"X-Etcd-Cluster-Id: {format_id(cluster_id)}\r\n".encode()

    @property
    def needs_check(self) -> bool:
        """Return whether a request may be denied: then only `log_in_and_handle` accepts a password."""
        return self._access.is_checked

    async def log_in_and_handle(self, request: HttpRequest) -> Outcome:
        try:
            login = await self._access.log_in(request)
        except EtcdError as error:
            return self.refuse(error)
        return self.handle(request, login)

    def handle(self, request: HttpRequest, login: User | None = None) -> Outcome:
        """Start to execute a request."""
        if request.method not in METHODS:
            return method_refusal(",".join(METHODS))
        try:
            parsed, hides_nodes = parse_key_request(request, self._keys.wall_ns)
            check = partial(self._access.check_key, request, login, parsed.is_recursive)
            check()
            return self._carry_out(parsed, hides_nodes, check)
        except (V2Error, EtcdError) as error:
            return self.refuse(error)

    def _carry_out(self, request: RequestV2, hides_nodes: bool, recheck: Recheck) -> Outcome:
        if request.method == "GET" and request.is_quorum:
            request.method = "QGET"
        if request.method in ("GET", "HEAD") and request.is_wait:
            return self._wait(request, recheck)
        if request.method in ("GET", "HEAD", "QGET"):
            size = self._keys.find_large_listing(request.path, recursive=request.is_recursive)
            if size:
                return LargeList(size, partial(self._begin_list, request, recheck, size))
        return self._get_or_propose(request, hides_nodes, recheck, 0)

    def _begin_list(self, request: RequestV2, recheck: Recheck, size: int) -> HttpResponse | Proposed:
        try:
            recheck()  # access may have been withdrawn while it waited
            return self._get_or_propose(request, False, recheck, size)
        except (V2Error, EtcdError) as error:
            return self.refuse(error)

    def _get_or_propose(
        self, request: RequestV2, hides_nodes: bool, recheck: Recheck, list_bytes: int
    ) -> HttpResponse | Proposed:
        if request.method in ("GET", "HEAD"):
            return self.show(self._keys.get(request.path, recursive=request.is_recursive), list_bytes=list_bytes)
        proposed = Proposed(self, hides_nodes, list_bytes)
        self._keys.propose(request, proposed.finish, proposed.is_wanted, recheck=recheck)
        return proposed

    def _wait(self, request: RequestV2, recheck: Recheck) -> Waiting:
        watcher = self._keys.watch(
            request.path,
            is_recursive=request.is_recursive,
            is_stream=request.is_stream,
            since_index=request.since_index,
        )
        guard_id = self._open_streams.add(recheck, partial(self._withdraw, watcher))
        return Waiting(watcher, HttpResponse(200, self._head(watcher.start_index)), self, guard_id)

    def _withdraw(self, watcher: V2Watcher, error: EtcdError) -> None:
        self._watchers.end(watcher)

    def raft_state(self) -> tuple[int, int]:
        """Return the log's index and term for the response headers."""
        return self._keys.raft_index, self._keys.raft_term

    def tell(self, event: V2Event) -> bytes:
        """Return an event as JSON. The last one is kept, because usually many clients wait for the same event."""
        if self._told is None or self._told[0] is not event:
            self._told = event, encode_answer(event)
        return self._told[1]

    def forget(self, watcher: V2Watcher, guard_id: int) -> None:
        self._keys.forget(watcher)
        self._open_streams.remove(guard_id)

    def show(self, event: V2Event, *, hides_nodes: bool = False, list_bytes: int = 0) -> HttpResponse:
        """Return the response to a successful request. `list_bytes`: it is a large list of that size."""
        if list_bytes:
            response = HttpResponse(200, self._head(event.etcd_index))
            response.pieces, response.size = encode_listing(event), list_bytes
            return response
        is_created = event.action == CREATE or (event.action == SET and event.prev_node is None)
        are_nodes_shown = not (hides_nodes and event.action in _HIDING_ACTIONS)
        body = encode_answer(event, are_nodes_shown=are_nodes_shown)
        return HttpResponse(201 if is_created else 200, self._head(event.etcd_index), body)

    def refuse(self, error: V2Error | EtcdError) -> HttpResponse:
        """Return the response to a failed request. Errors without a v2 code are internal errors there."""
        if isinstance(error, EtcdError):
            text = Timeout.text if error.code == DEADLINE_EXCEEDED else error.text  # v2 has only one kind of timeout
            error = V2Error(codes.UNAUTHORIZED if isinstance(error, Unauthorized) else codes.RAFT_INTERNAL, text, 0)
        cause = error.cause.removeprefix(KEYS_NAMESPACE)
        shown = f',"cause":{encode_string(cause)}' if cause else ""
        body = f'{{"errorCode":{error.code},"message":{encode_string(error.message)}{shown},"index":{error.index}}}\n'
        fields = self._fields + b"X-Etcd-Index: %d\r\n" % error.index
        return HttpResponse(_STATUSES.get(error.code, 400), fields, body.encode())

    def _head(self, etcd_index: int) -> bytes:
        return b"%sX-Etcd-Index: %d\r\nX-Raft-Index: %d\r\nX-Raft-Term: %d\r\n" % (
            self._fields,
            etcd_index,
            self._keys.raft_index,
            self._keys.raft_term,
        )


def _is_not_set(response: HttpResponse) -> None:
    """The default of `Proposed.respond`."""
