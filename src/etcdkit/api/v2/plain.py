"""A fast path for plain requests to /v2/keys: without the ASGI application, but with the same handler.

Some requests are left to the application: with authentication on, those of browsers, and streams and large lists,
since only a task can wait for a slow client; and all of them while clients have limits or reads are audited.
"""

from collections.abc import Callable
from functools import partial
from typing import Final
from urllib.parse import unquote_to_bytes

from etcdkit.api.ops.host_name import is_loopback
from etcdkit.api.ops.middleware import HttpMiddleware
from etcdkit.api.ops.web_guard import is_browser_without_tls
from etcdkit.api.traffic.load import LARGE_BYTES
from etcdkit.api.traffic.traffic import Traffic
from etcdkit.api.v2.exchange import HttpResponse
from etcdkit.api.v2.key_request import PREFIX
from etcdkit.api.v2.keys import KeysHandler, LargeList, Proposed, Waiting
from etcdkit.api.v2.traffic import V2Visit
from etcdkit.state.v2store import V2Store
from etcdkit.transport.http1.plain import HttpRequest, PlainAnswer, PlainReply, date_line

# Size limit of a cached response. At most a thousand are kept.
REMEMBERED_BYTES_MAX: Final = 4096


class PlainKeys:
    """The service of one member."""

    def __init__(
        self,
        keys: KeysHandler,
        middleware: HttpMiddleware,
        v2store: V2Store,
        is_stopped: Callable[[], bool],
        traffic: Traffic,
    ) -> None:
        """`is_stopped` returns whether the member has failed or stopped: then it repeats no answers."""
        self._keys = keys
        self._v2store = v2store
        self._guard = middleware.guard
        self._is_stopped = is_stopped
        self._traffic = traffic
        self._is_off = traffic.limits is not None or (traffic.audit is not None and traffic.audit.has_reads)
        self._fields = b"".join([b"%s: %s\r\n" % (name.title(), value) for name, value in self._guard.cors_headers("")])

    def serve(self, request: HttpRequest, reply: PlainReply) -> bool:
        """Start to answer a request to a key; see `PlainService`."""
        if request.answer is not None:
            if request.answer.state == self._state() and not self._is_stopped():
                self._v2store.stats.gets_success += 1
                visit = self._begin(request, reply)
                if visit is not None:
                    self._traffic.count_answer(visit, len(request.answer.sent.partition(b"\r\n\r\n")[2]))
                reply.open()
                reply.send_again(request.answer.sent)
                return True
            request.answer = None
        path, headers = request.path, request.headers
        if not path.startswith(PREFIX) or path[len(PREFIX) : len(PREFIX) + 1] not in ("", "/"):
            return False
        if self._is_off or self._keys.needs_check or b"origin" in headers or is_browser_without_tls(headers):
            return False
        if request.query and b"stream" in unquote_to_bytes(request.query):
            return False
        host = headers[b"host"].decode()
        is_host_allowed = self._guard.allows_host(host, is_local=True)
        if not (is_host_allowed or reply.is_secure or self._guard.allows_host(host, is_local=_is_local(reply))):
            return False
        outcome = self._keys.handle(request)
        if isinstance(outcome, LargeList):
            return False
        reply.open()
        visit = self._begin(request, reply)
        if isinstance(outcome, Proposed):
            outcome.respond = partial(self._send, reply, visit)
            reply.on_gone = outcome.abandon
        elif isinstance(outcome, Waiting):
            self._tell_events(reply, outcome)
        else:
            if visit is None and len(outcome.body) >= LARGE_BYTES:
                visit = V2Visit(self._traffic, request, reply.peer, reply.common_name, 0)
            if visit is not None:
                visit.note_end(outcome, True)
            sent = reply.send(outcome.status, self._fields + outcome.fields, outcome.body)
            # Not cached: responses with a `ttl`, which counts down, and those whose Host is allowed only on this
            # connection.
            is_small_get = request.method == "GET" and not request.query and len(sent) <= REMEMBERED_BYTES_MAX
            if is_small_get and outcome.status == 200 and is_host_allowed and b'"ttl":' not in sent:
                request.answer = PlainAnswer(self._state(), sent)
        return True

    def _begin(self, request: HttpRequest, reply: PlainReply) -> V2Visit | None:
        """Return a visit if the request is counted or audited. No read is denied here, so none is audited."""
        traffic = self._traffic
        weight = traffic.sampler.take_weight()
        if not weight and len(request.body) < LARGE_BYTES and (traffic.audit is None or request.method == "GET"):
            return None
        visit = V2Visit(traffic, request, reply.peer, reply.common_name, weight)
        is_admitted = visit.maybe_admit()
        assert is_admitted, "there are no limits on this path"
        return visit

    def _state(self) -> tuple[object, ...]:
        """Return everything that the response to a read depends on: the tree, access, and the headers' values."""
        return self._v2store.current_index, self._keys.needs_check, self._keys.raft_state(), date_line()

    def _send(self, reply: PlainReply, visit: V2Visit | None, response: HttpResponse) -> None:
        if visit is not None:
            visit.note_end(response, reply.is_open)
        reply.send(response.status, self._fields + response.fields, response.body)

    def _tell_events(self, reply: PlainReply, waiting: Waiting) -> None:
        client = _WaitingClient(reply, waiting)
        reply.on_gone = client.forget
        reply.start(waiting.head.status, self._fields + waiting.head.fields)
        waiting.watcher.wake = client.tell
        client.tell()  # events that happened before


def _is_local(reply: PlainReply) -> bool:
    return is_loopback(reply.peer.rpartition(":")[0])


class _WaitingClient:
    """A client that waits for one event."""

    def __init__(self, reply: PlainReply, waiting: Waiting) -> None:
        self._reply = reply
        self._waiting: Waiting | None = waiting

    def tell(self) -> None:
        """Send the event, if it is there."""
        waiting = self._waiting
        if waiting is not None and waiting.watcher.is_over:
            self._waiting = None  # its watcher refers to this object: only the garbage collector would free them
            self._reply.end(waiting.take_body())

    def forget(self) -> None:
        """The client has disconnected."""
        waiting, self._waiting = self._waiting, None
        if waiting is not None:
            waiting.forget()
