"""Notices a former cluster: one that has this member, too, with other data.

A founding asks only the listed members, and cannot tell a late volume from an empty one. So the former cluster may
appear afterwards. Its id is another, so the transport refuses its calls. This module then asks the caller who its
members are.

    the caller's cluster has no started member with this name and URL    nothing: a wrong URL must stop no cluster
    it has no members that this cluster lacks                            warn: the two cannot both have a majority
    it has such members                                                  a founder stops; other members warn

A founder that has stopped refuses to start, too. Otherwise each restart would take writes until the next call.
"""

from __future__ import annotations

import asyncio
import logging
from collections.abc import Sequence
from dataclasses import replace
from typing import Final

from etcdkit.base.ids import format_id
from etcdkit.base.log import log_warn
from etcdkit.embed.auto_join.survey import HasData, ask_peer
from etcdkit.embed.auto_join.tickets import FILE_NAME, TicketStore
from etcdkit.embed.settings.errors import StartError
from etcdkit.server.bootstrap.version_check import Ask
from etcdkit.server.server import Server
from etcdkit.state.members import Member

# Between two questions to callers, which dial ten times a second.
ASK_PAUSE_SECONDS: Final = 0.5
# A caller can claim any number of URLs, and each may cost a timeout.
CALLER_URLS_MAX: Final = 4
TWO_CLUSTERS_ADVICE: Final = (
    "a cluster was founded while volumes were missing. Choose the data to keep; "
    "then mount the right volumes, or move the other cluster's data directories away"
)


class SecondCluster(StartError):
    """This member has founded a cluster although `former` exists."""

    def __init__(self, former: str) -> None:
        super().__init__(
            f"--auto-join: this member has founded a second cluster: it is also a member of {former}, which "
            "--initial-cluster did not list completely. To return there, move the data directory away, list all "
            "members, and start again; what was written here is not in that cluster. To keep this cluster instead, "
            f"stop the members of the other one, and delete member/{FILE_NAME} in the data directory"
        )


async def watch_for_former_cluster(server: Server, store: TicketStore, ask: Ask, log: logging.Logger) -> None:
    """Run until the member stops. See the top of the file."""
    await server.replay.wait_ended()
    warned = ""
    while True:
        urls = await server.peers.foreign_calls.get()
        replies = await asyncio.gather(*(ask_peer(url, ask) for url in urls[:CALLER_URLS_MAX]))
        former = next((each for each in replies if isinstance(each, HasData) and _is_former(each, server)), None)
        if former is not None:
            text = f"cluster {format_id(former.cluster_id)} ({describe_members(former.members)})"
            if store.load().founders and _has_other_members(former, server):
                server.end(SecondCluster(text))
                store.save(replace(store.load(), former_cluster=text))
                return
            if text != warned:
                warned = text
                log_warn(log, "auto-join: two clusters have this member", other=text, advice=TWO_CLUSTERS_ADVICE)
        await asyncio.sleep(ASK_PAUSE_SECONDS)


def _is_former(view: HasData, server: Server) -> bool:
    own = server.membership.find_member(server.member_id)
    if own is None or view.cluster_id == server.cluster_id:
        return False
    # Client URLs show that the member has run there. A typing error in a list of that cluster gives it none.
    started = [member for member in view.members if member.client_urls and member.name == server.settings.name]
    return any(set(member.peer_urls) & set(own.peer_urls) for member in started)


def _has_other_members(view: HasData, server: Server) -> bool:
    urls = {url for member in server.membership.get_members() for url in member.peer_urls}
    return any(urls.isdisjoint(member.peer_urls) for member in view.members)


def describe_members(members: Sequence[Member]) -> str:
    """Return the members in the form of --initial-cluster."""
    return ",".join(sorted(f"{member.name}={url}" for member in members for url in member.peer_urls))
