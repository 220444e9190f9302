"""Holds back a member that has lost log entries and keeps its ID.

It may have been one of the quorum that has a write. With its vote, a peer that lacks the write could become leader. So
it stays out of Raft until every other voter answers, and has applied all that is committed:

  * Each voter shows that by a linearizable read. Reported commit indexes would not do: they fall at a crash.
  * The others cannot read if they are no quorum, as in a cluster of two. Then their logs must end at the same index.
    An empty one does not count, because its member cannot be elected.

This narrows the risk, and does not end it: the member has also forgotten its vote, and entries that are not committed
yet. Only a new ID is safe.
"""

from __future__ import annotations

import asyncio
from collections.abc import Sequence
from dataclasses import asdict
from typing import Final

from starlette.requests import Request
from starlette.responses import JSONResponse, Response
from starlette.routing import Route
from starlette.types import ASGIApp

from etcdkit.api.ops.app import ANY_METHOD, application
from etcdkit.api.ops.responses import error_response
from etcdkit.embed.auto_join.steps import MustWait
from etcdkit.embed.auto_join.survey import ASK_SECONDS_MAX, HasData, ask_peer
from etcdkit.embed.self_repair.place import Place
from etcdkit.embed.self_repair.rules import Unusable
from etcdkit.embed.self_repair.survey import STATUS_PATH, Status, Unsupported, ask_status, name_of
from etcdkit.server.bootstrap.version_check import Ask
from etcdkit.state.members import Member

# A linearizable read on the peer port, without credentials. Upstream has it since 3.5.
READ_PATH: Final = "/downgrade/enabled"


def build_waiting_app(status: Status | None) -> ASGIApp:
    """Return the peer port of a member that has not started Raft. Others that wait need its `status`."""

    async def respond(request: Request) -> Response:
        if status is not None and request.scope["path"] == STATUS_PATH:
            return JSONResponse(asdict(status))
        return error_response("this member is not running yet", 503)

    return application([Route("/{path:path}", respond, methods=ANY_METHOD)])


async def check_others_are_current(place: Place, others: Sequence[Member], ask: Ask) -> None:
    """Raise MustWait unless the member may take part in Raft again."""
    if not others and not place.members:
        raise MustWait("no member of --initial-cluster answers")
    voters = [member for member in others if not member.is_learner]
    statuses = [await _ask_voter(member, place.cluster_id, ask) for member in voters]
    # None: it runs, and cannot tell its index.
    last_indexes = [status and status.last_index for status in statuses if status is None or status.last_index]
    running = [member for member, status in zip(voters, statuses, strict=True) if status is None or status.is_running]
    if 2 * len(running) > len(voters) + 1:
        reads = await asyncio.gather(*(_can_read(member, ask) for member in running))
        if behind := [name_of(member) for member, is_done in zip(running, reads, strict=True) if not is_done]:
            raise MustWait(f"not caught up with a leader yet: {', '.join(behind)}")
    elif len(last_indexes) > 1 and (None in last_indexes or len(set(last_indexes)) > 1):
        raise MustWait("the members with intact logs are no quorum, and the logs may differ: recover from quorum loss")


async def _ask_voter(member: Member, cluster_id: int, ask: Ask) -> Status | None:
    try:
        return (await ask_status(member, cluster_id, ask))[1]
    except Unsupported:
        replies = [await ask_peer(url, ask) for url in member.peer_urls]
        if any(isinstance(reply, HasData) and reply.cluster_id == cluster_id for reply in replies):
            return None
        why = "its URL does not lead to this cluster"
    except Unusable as error:
        why = str(error)
    raise MustWait(f"no answer from {name_of(member)}, which may have the only copy of a write: {why}")


async def _can_read(member: Member, ask: Ask) -> bool:
    for url in member.peer_urls:
        try:
            answer = await ask(url + READ_PATH, timeout_seconds=ASK_SECONDS_MAX)
        except OSError:
            continue
        return answer.status in (200, 404)  # of etcd 3.4 we can know only that it answers
    return False
