"""Refuses --force-new-cluster beside a working cluster, whose other members would exit and lose their later writes.

    the stored peers have no quorum in this cluster      a real recovery: start
    they no longer list this member                      start
    another process serves at this member's listed URL   this is a copy: start
    this member has that URL, or the peers call it       refuse
    otherwise                                            this is a copy on another host: start

A call counts because the flags of a restart need not have the URL, or may have an address for its name.

The refusal is recorded: a service manager retries, and would pass on the day when the peers are down. It cannot help if
they are down at the first attempt, as when all hosts reboot together.
"""

import asyncio
from contextlib import suppress
from typing import Final

from etcdkit.embed.start.force_refusal import refuse_force
from etcdkit.embed.start.host import StartHost
from etcdkit.embed.start.peers import ask_member, read_through
from etcdkit.embed.start.states import Notice, PeerAnswer, PeerState, QuorumRead
from etcdkit.server.datadir.facts import Facts
from etcdkit.server.datadir.local_member import read_local_member
from etcdkit.server.datadir.peers import LocalMember

# For all questions after the first round. Peers dial a missing member ten times a second.
DECIDE_SECONDS_MAX: Final = 3.0


async def refuse_beside_quorum(host: StartHost[object], facts: Facts) -> None:
    """Return if the member may drop its peers. Raise StartError or StorageError."""
    local = read_local_member(facts)
    if not local.others:
        return
    called = asyncio.Event()
    async with host.answering(lambda: Notice(PeerState.STARTING), called.set):
        answers = await asyncio.gather(*(ask_member(member, host.ask) for member in local.members))
        running = {
            member.id: peer
            for member, peer in zip(local.members, answers, strict=True)
            if peer.state == PeerState.HAS_DATA and peer.cluster_id == local.cluster_id
        }
        if local.member_id in running:
            return
        witness = await _find_witness(host, local, running, called)
    if witness:
        cause = f"its peers have a quorum, and {witness} lists this member"
        host.force_refusal.save(cause)
        raise refuse_force(cause, host.force_refusal.path)


async def _find_witness(
    host: StartHost[object], local: LocalMember, running: dict[int, PeerAnswer], called: asyncio.Event
) -> str:
    """Return the URL of a peer that has a quorum and lists this process, or nothing."""
    own_urls = {*host.config.initial_advertise_peer_urls, *host.config.listen_peer_urls}

    async def examine(peer: PeerAnswer) -> str:
        listed = peer.find_member(local.member_id)
        with suppress(TimeoutError):
            async with asyncio.timeout(DECIDE_SECONDS_MAX):
                if listed and await _has_quorum(host, peer, running):
                    if own_urls.isdisjoint(listed.peer_urls):
                        await called.wait()
                    return peer.url
        return ""

    return max(await asyncio.gather(*map(examine, running.values())), default="")


async def _has_quorum(host: StartHost[object], peer: PeerAnswer, running: dict[int, PeerAnswer]) -> bool:
    """The count covers an election that is under way; the read covers members that this log does not know."""
    voters = [member.id for member in peer.members if not member.is_learner]
    if 2 * len(running.keys() & voters) > len(voters):
        return True
    return await read_through(peer.url, host.ask) == QuorumRead.CONFIRMED
