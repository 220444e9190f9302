"""What a member asks its peers before it starts Raft: who the members are, and how far each of them is.

GET /self-repair    a Status as JSON; 404 from upstream, from earlier releases, and with the feature gate off
"""

from __future__ import annotations

import asyncio
import json
from collections.abc import Sequence
from dataclasses import asdict, dataclass, fields
from typing import Final

from etcdkit.embed.auto_join.survey import ASK_SECONDS_MAX, HasData, ask_peer
from etcdkit.embed.self_repair.place import Place
from etcdkit.embed.self_repair.rules import Unusable
from etcdkit.server.bootstrap.version_check import Ask
from etcdkit.state.members import Member

STATUS_PATH: Final = "/self-repair"
UNCONFIRMED: Final = "its store is an unconfirmed copy; its log says how to accept that"


class Unsupported(Unusable):
    """The peer runs, but has no self-repair."""


@dataclass(frozen=True, slots=True, kw_only=True)
class Status:
    cluster_id: int
    member_id: int
    last_index: int  # of its log; 0 if it is empty
    is_running: bool = False  # otherwise it waits, because it has lost entries
    is_leader: bool = False
    has_corrupt_alarm: bool = False
    applied_index: int = 0
    applied_term: int = 0
    revision: int = 0
    sending_to: int = 0  # the ID of the member that gets its snapshot now
    is_unconfirmed_copy: bool = False  # then it is neither a donor nor a witness


async def find_others(place: Place, listed_urls: Sequence[str], ask: Ask) -> list[Member]:
    """Return each other member that a peer lists: our own list may be old. If no peer answers, it must do."""
    if place.members and not place.others:
        return []
    urls = sorted({*listed_urls, *(url for member in place.others for url in member.peer_urls)})
    replies = await asyncio.gather(*(ask_peer(url, ask) for url in urls))
    views = [reply for reply in replies if isinstance(reply, HasData) and reply.cluster_id == place.cluster_id]
    found: dict[int, Member] = {}
    for member in [member for view in views for member in view.members] or place.members:
        if member.id not in found or found[member.id].is_learner:  # a peer may not know of a promotion yet
            found[member.id] = member
    return [found[member_id] for member_id in sorted(found) if member_id != place.member_id]


async def ask_status(member: Member, cluster_id: int, ask: Ask) -> tuple[str, Status]:
    """Return the member's first URL that answers, and its status. Raise Unusable."""
    why = "it has no peer URL"
    for url in member.peer_urls:
        try:
            answer = await ask(url + STATUS_PATH, timeout_seconds=ASK_SECONDS_MAX)
        except OSError as error:
            why = str(error) or "no answer in time"
            continue
        if answer.status == 404:
            raise Unsupported("it does not support self-repair")
        if answer.status != 200:
            raise Unusable(f"it does not serve (HTTP status {answer.status})")
        status = _parse_status(answer.body)
        if (status.cluster_id, status.member_id) != (cluster_id, member.id):
            raise Unusable(f"another member answers at {url}")
        return url, status
    raise Unusable(why)


def _parse_status(body: bytes) -> Status:
    try:
        record = json.loads(body)
        status = Status(**{field.name: record[field.name] for field in fields(Status) if field.name in record})
        if all(isinstance(value, int) for value in asdict(status).values()):
            return status
    except (ValueError, TypeError, RecursionError):
        pass
    raise Unusable("its answer is not that of a member")


def name_of(member: Member) -> str:
    return member.name or ",".join(member.peer_urls)
