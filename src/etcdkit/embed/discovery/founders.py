"""The wait of a founder: a member without a log, with --initial-cluster-state=new, that has listed peers.

Its flags give it the same ids after a lost volume as at its first start. Only its peers can tell the two apart, and
silence tells nothing: the silent peer may have the only copy of the data. So it asks them all for /members:

    a peer lists it with client URLs                               refuse: it has served, and lost its data
    a peer lists it as never started, after a linearizable read    start
    a peer is silent, or its cluster does not have this member     wait
    the cluster has served, and the peers with data are a quorum   wait for that read
    otherwise                                                      start

A member acknowledges entries a moment before its client URLs are committed. If it loses its disk just then, it counts
as never started, and its vote could elect a peer that lacks those entries. After the read, a quorum has them.

No answer is remembered, because a peer's volume may return. Upstream does not wait, and answers as a member with
data. The same code runs in `etcd` and in the simulator.
"""

from __future__ import annotations

import asyncio
import logging
from collections.abc import Callable, Sequence
from dataclasses import dataclass
from typing import Final

from starlette.requests import Request
from starlette.responses import Response
from starlette.routing import Route

from etcdkit.api.ops.app import ANY_METHOD, application
from etcdkit.api.ops.responses import error_response
from etcdkit.base.ids import format_id
from etcdkit.embed.auto_join.steps import MustWait, repeat
from etcdkit.embed.auto_join.survey import ASK_SECONDS_MAX, NO_DATA_TEXT
from etcdkit.embed.settings.errors import AlreadyBootstrapped, StartError
from etcdkit.server.bootstrap.join_cluster import CLUSTER_ID_HEADER, MEMBERS_PATH, RemoteCluster, read_members
from etcdkit.server.bootstrap.new_cluster import NewCluster
from etcdkit.server.bootstrap.version_check import DOWNGRADE_PATH, Ask
from etcdkit.state.members import Member

# As often as Raft dials a peer that is down. The cluster's first start is later by up to this time.
ASK_PAUSE_SECONDS: Final = 0.1
WAITING_TEXT: Final = "this member has no data, and waits for its peers before it bootstraps the cluster"
RESTORED_TEXT: Final = "this member was restored without --initial-cluster, and waits for its peers"
ADVICE: Final = (
    "Start every member of --initial-cluster. To begin with fewer, list only those, and use `etcdctl member add` later"
)
VOLUME_APPEARED: Final = "the data directory has got a log during the start, as after a late mount; start again"


@dataclass(frozen=True, slots=True, kw_only=True)
class _Reply:
    peer: Member
    url: str = ""
    cluster: RemoteCluster | None = None  # None without `error`: the peer has no data, or only what this member has
    error: str = ""


class Founder:
    """See the top of the file. `application` must be served on the peer port while `wait` runs."""

    def __init__(self, planned: NewCluster, *, has_log: Callable[[], bool], ask: Ask, log: logging.Logger) -> None:
        self._planned = planned
        self._has_log = has_log
        self._ask = ask
        self._log = log
        self.application = application([Route("/{path:path}", self._respond, methods=ANY_METHOD)])

    async def wait(self) -> None:
        """Return once the member may write the cluster's first entries. Raise AlreadyBootstrapped or StartError."""
        await repeat(self._attempt, self._log, WAITING_TEXT, pause_seconds_max=ASK_PAUSE_SECONDS, advice=ADVICE)

    async def _respond(self, request: Request) -> Response:
        return error_response(VOLUME_APPEARED if self._has_log() else NO_DATA_TEXT, 503)

    async def _attempt(self) -> None:
        peers = [member for member in self._planned.members if member.id != self._planned.member_id]
        replies = await asyncio.gather(*map(self._ask_peer, sorted(peers, key=lambda peer: peer.name)))
        self._check_never_started(replies)
        own = [reply for reply in replies if self._is_own_cluster(reply)]
        has_served = any(member.client_urls for reply in own for member in _members_of(reply))
        statuses = await asyncio.gather(*map(self._read, own)) if has_served else []
        if 200 in statuses:
            return
        self._check_all_answer(replies)
        # etcd 3.4 has no such read, so its answer to /members must do.
        if has_served and 2 * len(own) > len(self._planned.members) and 404 not in statuses:
            raise MustWait(f"the cluster exists, but has no leader yet: {', '.join(each.peer.name for each in own)}")

    def _check_never_started(self, replies: Sequence[_Reply]) -> None:
        if self._has_log():
            raise StartError(VOLUME_APPEARED)
        # In any cluster: after a restore or with --auto-join, the cluster's id is not that of the flags.
        own_id = self._planned.member_id
        if any(member.id == own_id and member.client_urls for reply in replies for member in _members_of(reply)):
            raise AlreadyBootstrapped(own_id)

    def _check_all_answer(self, replies: Sequence[_Reply]) -> None:
        for reply in replies:
            if reply.cluster is not None and not self._is_own_cluster(reply):
                raise MustWait(self._describe_other(reply.peer, reply.cluster))
        if silent := [f"{reply.peer.name} ({reply.error})" for reply in replies if reply.error]:
            raise MustWait(f"no answer from {', '.join(silent)}, which may have the cluster's data")

    def _describe_other(self, peer: Member, cluster: RemoteCluster) -> str:
        place = f"{peer.name} is in cluster {format_id(cluster.cluster_id)}"
        if any(member.id == self._planned.member_id for member in cluster.members):
            return (
                f"{place}, which lists this member, but began with other data or flags, as after a restore. Restore "
                "the same snapshot here, or start without data and with --initial-cluster-state=existing"
            )
        return (
            f"{place}, which was not founded with this member's flags, or has removed it. Compare --initial-cluster "
            "and its token; to join that cluster, use `etcdctl member add` and --initial-cluster-state=existing"
        )

    def _is_own_cluster(self, reply: _Reply) -> bool:
        if reply.cluster is None or reply.cluster.cluster_id != self._planned.cluster_id:
            return False
        return any(member.id == self._planned.member_id for member in reply.cluster.members)

    async def _read(self, reply: _Reply) -> int:
        """Return the status of a linearizable read, or 0. 200 means that the peer's list was checked again after it."""
        try:
            answer = await self._ask(reply.url + DOWNGRADE_PATH, timeout_seconds=ASK_SECONDS_MAX)
        except OSError:
            return 0
        if answer.status != 200:
            return answer.status
        current = await self._ask_url(reply.peer, reply.url)
        self._check_never_started([current])
        return 200 if self._is_own_cluster(current) else 0

    async def _ask_peer(self, peer: Member) -> _Reply:
        replies = await asyncio.gather(*(self._ask_url(peer, url) for url in peer.peer_urls))
        return min(replies, key=lambda reply: (reply.cluster is None, bool(reply.error)))

    async def _ask_url(self, peer: Member, url: str) -> _Reply:
        try:
            answer = await self._ask(url + MEMBERS_PATH, timeout_seconds=ASK_SECONDS_MAX)
            # Any other 503 may come from a member that has a log, and repairs its store.
            if answer.status == 503 and answer.body.strip() == NO_DATA_TEXT.encode():
                return _Reply(peer=peer)
            if answer.status == 503 and answer.body.strip() == RESTORED_TEXT.encode():
                # It has had no election. The ids are equal if this member has the `db` of the same restore.
                is_same = answer.headers.get(CLUSTER_ID_HEADER) == format_id(self._planned.cluster_id)
                return _Reply(peer=peer, error="" if is_same else f"{url}: it was restored with other data or flags")
            if answer.status != 200:
                return _Reply(peer=peer, error=f"{url}: HTTP status {answer.status}")
            members, cluster_id = read_members(answer.body), int(answer.headers[CLUSTER_ID_HEADER], 16)
        except OSError as error:
            return _Reply(peer=peer, error=f"{url}: {str(error) or 'no answer in time'}")
        except ValueError, KeyError, TypeError, AttributeError, RecursionError:
            return _Reply(peer=peer, error=f"{url}: the answer is not that of a member")
        if not members:
            return _Reply(peer=peer, error=f"{url}: it has joined a cluster, and has no log entries yet")
        return _Reply(peer=peer, url=url, cluster=RemoteCluster(cluster_id=cluster_id, members=members))


def _members_of(reply: _Reply) -> Sequence[Member]:
    return reply.cluster.members if reply.cluster else ()
