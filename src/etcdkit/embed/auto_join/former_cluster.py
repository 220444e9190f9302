"""Notices a former cluster: one that has this member, too, with other data.

A founding asks only the listed members, and cannot tell a late volume from an empty one. So the former cluster may
appear afterwards. Its id is another, so the transport refuses its calls. This module then asks the caller who its
members are.

    the caller's cluster has no started member with this name and URL    nothing: a wrong URL must stop no cluster
    it has no members that this cluster lacks                            warn: the two cannot both have a majority
    it has another token                                                 warn: this cluster was made on purpose
    it has no quorum without machines that are in this cluster now       warn: it takes no writes
    otherwise                                                            a founder stops; other members warn

A founder that has stopped refuses to start, too. Otherwise each restart would take writes until the next call.
"""

import asyncio
import logging
from collections.abc import Sequence
from dataclasses import replace
from typing import Final

from etcdkit.base.ids import compute_member_id, format_id
from etcdkit.base.log import log_warn
from etcdkit.embed.auto_join.survey import HasData, hash_token, survey_peer
from etcdkit.embed.start.peers import CALLER_PAUSE_SECONDS, CALLER_URLS_MAX
from etcdkit.embed.start.tickets import SecondCluster, TicketStore
from etcdkit.server.bootstrap.version_check import Ask
from etcdkit.server.server import Server
from etcdkit.state.members import Member

TWO_CLUSTERS_ADVICE: Final = (
    "if the other cluster was given up, stop its members. If a cluster was bootstrapped while volumes were missing, "
    "choose the data to keep; then mount the right volumes, or move the other cluster's data directories away"
)


async def watch_for_former_cluster(
    server: Server, token: str, store: TicketStore, ask: Ask, log: logging.Logger
) -> None:
    """Run until the member stops. See the top of the file."""
    await server.replay.wait_ended()
    warned = ""
    while True:
        urls = await server.peers.foreign_calls.get()
        replies = await asyncio.gather(*(survey_peer(url, ask) for url in urls[:CALLER_URLS_MAX]))
        former = next((each for each in replies if isinstance(each, HasData) and _is_former(each, server)), None)
        if former is not None:
            text = f"cluster {format_id(former.cluster_id)} ({describe_members(former.members)})"
            is_rival = _has_other_members(former, server) and not _has_other_token(former, server, token)
            if is_rival and store.load().founders and await _can_have_quorum(former, server, ask):
                server.end(SecondCluster(text))
                store.save(replace(store.load(), former_cluster=text))
                return
            if text != warned:
                warned = text
                log_warn(log, "auto-join: two clusters have this member", other=text, advice=TWO_CLUSTERS_ADVICE)
        await asyncio.sleep(CALLER_PAUSE_SECONDS)


def _is_former(view: HasData, server: Server) -> bool:
    own = server.membership.find_member(server.member_id)
    if own is None or view.cluster_id == server.cluster_id:
        return False
    # Client URLs show that the member has run there. A typing error in a list of that cluster gives it none.
    started = [member for member in view.members if member.client_urls and member.name == server.settings.name]
    return any(set(member.peer_urls) & set(own.peer_urls) for member in started)


def _has_other_members(view: HasData, server: Server) -> bool:
    return not all(_is_shared(member, server) for member in view.members)


def _is_shared(member: Member, server: Server) -> bool:
    """Return whether this cluster has the machine of the other cluster's `member`, too."""
    return any(set(member.peer_urls) & set(own.peer_urls) for own in server.membership.get_members())


def _has_other_token(view: HasData, server: Server, token: str) -> bool:
    """Return False if that is not known. A founder's id is a hash of the token, and outweighs the flag of a restart."""
    if any(member.id in (server.member_id, compute_member_id(member.peer_urls, token)) for member in view.members):
        return False
    return view.token not in ("", hash_token(token))


async def _can_have_quorum(view: HasData, server: Server, ask: Ask) -> bool:
    """Count its voters on other machines, running or not, and those on ours that have returned to it.

    Each call of that cluster leads here again, so a volume that returns later is noticed.
    """
    # The view may be outdated, so a learner on another machine may be a voter by now.
    voters = [member for member in view.members if not (member.is_learner and _is_shared(member, server))]
    count = sum(not _is_shared(member, server) for member in voters)
    voter_urls = {url for member in voters for url in member.peer_urls}
    for own in server.membership.get_members():
        if 2 * count <= len(voters) and own.id != server.member_id:
            replies = await asyncio.gather(*(survey_peer(url, ask) for url in own.peer_urls if url in voter_urls))
            count += any(isinstance(each, HasData) and each.cluster_id == view.cluster_id for each in replies)
    return 2 * count > len(voters)


def describe_members(members: Sequence[Member]) -> str:
    """Return the members in the form of --initial-cluster."""
    return ",".join(sorted(f"{member.name}={url}" for member in members for url in member.peer_urls))
