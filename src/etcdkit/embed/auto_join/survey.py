"""The survey: what a member without data asks the others on their peer ports, and what they answer.

    GET /auto-join   without data   {"name", "ticket", "plan", "called", "token", "proposal"}: see NoData
                     with data      {"founders", "token"}
                     Go's etcd      404
    GET /members     with data      see start/peers.py

Only a ticket means "no data". Silence, an error or any other answer never does.
"""

import hashlib
import json
from collections.abc import Sequence
from dataclasses import dataclass
from typing import Final

from starlette.requests import Request
from starlette.responses import JSONResponse, Response
from starlette.routing import BaseRoute, Route

from etcdkit.embed.start.peers import ASK_SECONDS_MAX, NOT_A_MEMBER, PARSE_ERRORS, ask_peer
from etcdkit.embed.start.states import Notice, PeerState
from etcdkit.server.bootstrap.version_check import Ask
from etcdkit.state.members import Member

SURVEY_PATH: Final = "/auto-join"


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


type PeerReply = NoData | HasData | NoReply


def hash_token(token: str) -> str:
    """Return what a member shows of its --initial-cluster-token."""
    return hashlib.sha256(token.encode(errors="surrogateescape")).hexdigest()[:16]


async def survey_peer(url: str, ask: Ask) -> PeerReply:
    """Return what the process at a peer URL says about itself."""
    try:
        answer = await ask(url + SURVEY_PATH, timeout_seconds=ASK_SECONDS_MAX)
        record = json.loads(answer.body) if answer.status == 200 else {}
        token, proposal = (str(record.get(key, "")) for key in ("token", "proposal"))
        if record.get("ticket"):
            name, ticket, plan = (str(record[key]) for key in ("name", "ticket", "plan"))
            is_called = bool(record["called"])
            return NoData(name=name, ticket=ticket, plan=plan, is_called=is_called, token=token, proposal=proposal)
        if answer.status not in (200, 404):
            return NoReply(f"HTTP status {answer.status}")
        founders = tuple(record.get("founders", ()))
    except OSError as error:
        return NoReply(str(error) or "no answer in time")
    except PARSE_ERRORS:
        return NoReply(NOT_A_MEMBER)
    peer = await ask_peer(url, ask)
    if peer.state != PeerState.HAS_DATA:
        return NoReply(peer.why)
    return HasData(cluster_id=peer.cluster_id, members=peer.members, founders=founders, token=token)


def make_notice(own: NoData) -> Notice:
    record = {"name": own.name, "ticket": own.ticket, "plan": own.plan, "called": own.is_called}
    return Notice(PeerState.NO_DATA, pages={SURVEY_PATH: {**record, "token": own.token, "proposal": own.proposal}})


def survey_route(founders: Sequence[str], token: str | None) -> BaseRoute:
    """Return the route of a member with data. Only a founder has `founders`; `token` is None if it is not known."""

    async def respond(request: Request) -> Response:
        return JSONResponse({"founders": list(founders), "token": "" if token is None else hash_token(token)})

    return Route(SURVEY_PATH, respond)
