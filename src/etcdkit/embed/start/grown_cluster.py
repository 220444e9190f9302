"""Stops the first member of a grown cluster, if it has lost its data and has begun again alone.

Its flags list only itself, so its start has asked no peer. But the former cluster still dials it, and the transport
refuses those calls, since the new founding has drawn another ID. This module asks the caller who its members are.
With the ID of the flags, the calls arrive, and `server.membership.peers` notices them.
"""

import asyncio
from typing import Final

from etcdkit.base.ids import compute_cluster_id, format_id
from etcdkit.base.invariant import StorageError
from etcdkit.embed.start.peers import CALLER_PAUSE_SECONDS, CALLER_URLS_MAX, ask_peer, read_through
from etcdkit.embed.start.states import QuorumRead
from etcdkit.server.bootstrap.new_cluster import NewCluster
from etcdkit.server.bootstrap.version_check import Ask
from etcdkit.server.membership.peers import LOST_DATA_ADVICE
from etcdkit.server.server import Server

FORMER_CLUSTER_TEXT: Final = "this member has no peers, but cluster %s has a quorum, and calls it as a member"


async def watch_for_grown_cluster(server: Server, ask: Ask) -> None:
    """Run until the member stops. A restored member has another kind of ID, and was started on purpose."""
    alone = NewCluster(member_id=server.member_id, cluster_id=compute_cluster_id([server.member_id]), members=())
    if not alone.may_have_id(server.cluster_id):
        return
    await server.replay.wait_ended()
    while True:
        urls = await server.peers.foreign_calls.get()
        for url in urls[:CALLER_URLS_MAX] if len(server.membership.get_members()) == 1 else ():
            peer = await ask_peer(url, ask)
            is_former = peer.cluster_id != server.cluster_id and alone.may_have_id(peer.cluster_id)
            if (
                is_former
                and peer.find_member(server.member_id)
                and await read_through(url, ask) == QuorumRead.CONFIRMED
            ):
                server.end(StorageError(f"{FORMER_CLUSTER_TEXT % format_id(peer.cluster_id)}: {LOST_DATA_ADVICE}"))
                return
        await asyncio.sleep(CALLER_PAUSE_SECONDS)
