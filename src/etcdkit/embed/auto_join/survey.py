"""The survey: what a member without data asks the others on their peer ports, and what they answer.

    GET /auto-join   without data   {"name", "ticket", "plan", "called", "token", "proposal"}: see NoData
                     with data      {"founders", "token"}
                     Go's etcd      404
    GET /members     with data      the members, and the cluster's id in a header

Only a ticket means "no data". Silence, an error or any other answer never does.
"""

from __future__ import annotations

import hashlib
import json
from collections.abc import Callable, Sequence
from dataclasses import dataclass
from typing import Final

from starlette.requests import Request
from starlette.responses import JSONResponse, Response
from starlette.routing import BaseRoute, Route
from starlette.types import ASGIApp

from etcdkit.api.ops.app import ANY_METHOD, application
from etcdkit.api.ops.responses import error_response
from etcdkit.server.bootstrap.join_cluster import CLUSTER_ID_HEADER, MEMBERS_PATH
from etcdkit.server.bootstrap.version_check import Ask
from etcdkit.state.members import Member

SURVEY_PATH: Final = "/auto-join"
# Enough for a TLS handshake with a busy member. Each round of questions waits so long for a host that is off.
ASK_SECONDS_MAX: Final = 3.0
NO_DATA_TEXT: Final = "this member has no data yet"


@dataclass(frozen=True, slots=True, kw_only=True)
class NoData:
    name: str
    ticket: str
    plan: str  # a hash of the cluster that it would found; empty if it would found none
    is_called: bool  # a member with data has just tried to reach it
    token: str  # see `hash_token`; empty if it is not known
    proposal: str  # the id of the cluster that it is ready to found; empty if there is none yet


@dataclass(frozen=True, slots=True, kw_only=True)
class HasData:
    cluster_id: int
    members: tuple[Member, ...]  # as far as it has applied the log: maybe outdated
    founders: tuple[str, ...]
    token: str  # as above


@dataclass(frozen=True, slots=True)
class NoReply:
    why: str


PeerReply = NoData | HasData | NoReply


def hash_token(token: str) -> str:
    """Return what a member shows of its --initial-cluster-token."""
    return hashlib.sha256(token.encode(errors="surrogateescape")).hexdigest()[:16]


async def ask_peer(url: str, ask: Ask) -> PeerReply:
    """Return what the process at a peer URL says about itself."""
    try:
        answer = await ask(url + SURVEY_PATH, timeout_seconds=ASK_SECONDS_MAX)
        record = json.loads(answer.body) if answer.status == 200 else {}
        token, proposal = (str(record.get(key, "")) for key in ("token", "proposal"))
        if record.get("ticket"):
            name, ticket, plan = (str(record[key]) for key in ("name", "ticket", "plan"))
            is_called = bool(record["called"])
            return NoData(name=name, ticket=ticket, plan=plan, is_called=is_called, token=token, proposal=proposal)
        if answer.status in (200, 404):
            answer = await ask(url + MEMBERS_PATH, timeout_seconds=ASK_SECONDS_MAX)
        if answer.status != 200:
            return NoReply(f"HTTP status {answer.status}")
        return HasData(
            cluster_id=int(answer.headers[CLUSTER_ID_HEADER], 16),
            members=tuple(Member.from_json(json.dumps(each)) for each in json.loads(answer.body)),
            founders=tuple(record.get("founders", ())),
            token=token,
        )
    except OSError as error:
        return NoReply(str(error) or "no answer in time")
    except ValueError, KeyError, TypeError, AttributeError, RecursionError:
        return NoReply("the answer is not that of a member")


def build_waiting_app(describe: Callable[[], NoData | None], on_called: Callable[[], None]) -> ASGIApp:
    """Return the peer port of a member without data. `describe` returns None once the member has decided to start."""

    async def respond(request: Request) -> Response:
        path, own = request.scope["path"], describe()
        if path == SURVEY_PATH and own is not None:
            record = {"name": own.name, "ticket": own.ticket, "plan": own.plan, "called": own.is_called}
            return JSONResponse({**record, "token": own.token, "proposal": own.proposal})
        if path.startswith("/raft"):
            on_called()
        return error_response(NO_DATA_TEXT, 503)

    return application([Route("/{path:path}", respond, methods=ANY_METHOD)])


def survey_route(founders: Sequence[str], token: str | None) -> BaseRoute:
    """Return the route of a member with data. Only a founder has `founders`; `token` is None if it is not known."""

    async def respond(request: Request) -> Response:
        return JSONResponse({"founders": list(founders), "token": "" if token is None else hash_token(token)})

    return Route(SURVEY_PATH, respond)
