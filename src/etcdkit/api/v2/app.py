"""The v2 API's routes for the client port's application.

    /v2/keys[/...]   /v2/members[/...]   /v2/machines   /v2/stats/{self,store,leader}   /v2/auth/{users,roles,enable}

Each route converts the request to a value, and sends the value that the handler returns. A waiting client takes one
task.

Upstream: etcdserver/api/v2http/client.go (handleV2).
"""

import asyncio
from collections.abc import Awaitable, Callable, Iterator, Sequence
from contextlib import ExitStack, suppress
from urllib.parse import unquote_to_bytes

from starlette.routing import BaseRoute, Match
from starlette.types import Receive, Scope, Send

from etcdkit.api.gateway.exchange import Gone, Header, HttpExchange
from etcdkit.api.ops.middleware import COMMON_NAME
from etcdkit.api.traffic.traffic import Traffic
from etcdkit.api.v2.auth import AUTH_PATH, AuthHandler
from etcdkit.api.v2.exchange import HttpResponse, message_response
from etcdkit.api.v2.form import FORM_METHODS
from etcdkit.api.v2.key_request import PREFIX
from etcdkit.api.v2.keys import KeysHandler, LargeList, Outcome, Proposed, Waiting
from etcdkit.api.v2.members import MACHINES_PATH, MEMBERS_PATH, MembersHandler
from etcdkit.api.v2.stats import STATS_PATH, StatsHandler
from etcdkit.api.v2.traffic import V2Visit
from etcdkit.base.errors import RequestTooManyRequests
from etcdkit.base.loop.tasks import wait_for_turn
from etcdkit.transport.flow.waiting import wait_granted
from etcdkit.transport.http1.plain import HttpRequest

type Answer = Callable[[HttpRequest], Awaitable[Outcome]]


def v2_routes(
    keys: KeysHandler, members: MembersHandler, stats: StatsHandler, auth: AuthHandler, traffic: Traffic
) -> Sequence[BaseRoute]:
    """Return the routes for an application of Starlette."""
    too_many = message_response(429, RequestTooManyRequests.text)
    of_keys = keys.refuse(RequestTooManyRequests())
    return [
        V2Route(PREFIX, keys.log_in_and_handle, traffic, HttpResponse(429, of_keys.fields, of_keys.body)),
        V2Route(MEMBERS_PATH, members.handle_members, traffic, too_many),
        V2Route(MACHINES_PATH, members.handle_machines, traffic, too_many),
        V2Route(STATS_PATH, stats.handle, traffic, too_many),
        V2Route(AUTH_PATH, auth.handle, traffic, too_many),
    ]


class V2Route(BaseRoute):
    """A path and everything below it."""

    def __init__(self, path: str, answer: Answer, traffic: Traffic, too_many: HttpResponse) -> None:
        """`too_many` is the response to a client above its limits."""
        self._path = path
        self._below = path.rstrip("/") + "/"
        self._answer = answer
        self._traffic = traffic
        self._too_many = too_many

    def matches(self, scope: Scope) -> tuple[Match, Scope]:
        path = scope["path"]
        is_ours = scope["type"] == "http" and (path == self._path or path.startswith(self._below))
        return (Match.FULL if is_ours else Match.NONE), {}

    async def handle(self, scope: Scope, receive: Receive, send: Send) -> None:
        exchange = HttpExchange(scope, receive, send)
        with suppress(Gone), ExitStack() as claims:
            outcome = await self._observe(exchange, await read_request(scope, exchange), claims)
            if isinstance(outcome, Waiting):
                await _tell_events(exchange, outcome)
            elif outcome.pieces is not None:
                await _send_pieces(exchange, outcome, outcome.pieces)
            else:
                await respond(exchange, outcome)

    async def _observe(self, exchange: HttpExchange, request: HttpRequest, claims: ExitStack) -> HttpResponse | Waiting:
        """Return the answer, if the client is within its limits, and tell `Traffic` of it."""
        traffic = self._traffic
        visit = V2Visit(traffic, request, exchange.peer, request.common_name, traffic.sampler.take_weight())
        if not visit.maybe_admit():
            assert traffic.limits is not None
            visit.note_end(self._too_many, True)
            is_due = asyncio.Event()
            traffic.limits.hold(None, is_due.set)
            await is_due.wait()
            return self._too_many
        gone = asyncio.ensure_future(exchange.wait_gone()) if visit.is_write else None
        response = None
        try:
            outcome = await self._answer(request)
            if isinstance(outcome, LargeList):
                if exchange.flow is not None:
                    claims.callback((await wait_granted(exchange.flow.accounts.lists, outcome.size)).release)
                outcome = outcome.begin()
            if isinstance(outcome, Proposed):
                outcome = await _wait_response(outcome, gone)
            response = outcome.head if isinstance(outcome, Waiting) else outcome
            return outcome
        finally:
            visit.note_end(response, response is not None and not (gone is not None and gone.done()))
            if gone is not None:
                gone.cancel()


async def _wait_response(proposed: Proposed, gone: asyncio.Future[None] | None) -> HttpResponse:
    if gone is not None:
        gone.add_done_callback(lambda _: proposed.abandon())
    future: asyncio.Future[HttpResponse] = asyncio.get_running_loop().create_future()
    proposed.respond = lambda response: None if future.done() else future.set_result(response)
    return await future


async def read_request(scope: Scope, exchange: HttpExchange) -> HttpRequest:
    """Return the request, with its body if the method has one that matters. Raise Gone."""
    body = b""
    if scope["method"] in FORM_METHODS:
        while (piece := await exchange.read()) is not None:
            body += piece
    return HttpRequest(
        method=scope["method"],
        path=unquote_to_bytes(scope["raw_path"]).decode("utf-8", "surrogateescape"),
        query=scope["query_string"],
        headers={name: value for name, value in reversed(scope["headers"])},  # the first header of a name counts
        body=body,
        common_name=scope.get("state", {}).get(COMMON_NAME),
    )


async def respond(exchange: HttpExchange, response: HttpResponse) -> None:
    headers = _split(response.fields)
    if response.status != 204:
        headers.append((b"content-length", str(len(response.body)).encode()))
    await exchange.start(response.status, headers)
    await exchange.write(response.body)
    await exchange.finish()


async def _send_pieces(exchange: HttpExchange, response: HttpResponse, pieces: Iterator[bytes]) -> None:
    """Encode a large list as fast as its client reads."""
    gone = asyncio.ensure_future(exchange.wait_gone())
    try:
        await exchange.start(response.status, _split(response.fields))
        for piece in pieces:
            await exchange.write(piece)
            await wait_for_turn("long reads")
            if gone.done():
                return
        await exchange.finish()
    finally:
        gone.cancel()


async def _tell_events(exchange: HttpExchange, waiting: Waiting) -> None:
    """Send the events of a wait as they happen, until it ends or the client disconnects."""
    changed = asyncio.Event()
    watcher = waiting.watcher
    watcher.wake = changed.set
    gone = asyncio.ensure_future(exchange.wait_gone())
    gone.add_done_callback(lambda _: changed.set())
    try:
        await exchange.start(waiting.head.status, _split(waiting.head.fields))
        await exchange.write(waiting.take_body())
        while not (watcher.is_over or gone.done()):
            await changed.wait()
            changed.clear()
            await exchange.write(waiting.take_body())
        await exchange.finish()
    finally:
        waiting.forget()
        gone.cancel()


def _split(fields: bytes) -> list[Header]:
    pairs = [line.partition(b": ") for line in fields.split(b"\r\n") if line]
    return [(name.lower(), value) for name, _, value in pairs]
