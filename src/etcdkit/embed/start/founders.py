"""The start of a founder: it asks its listed peers until founder_rules.py lets it write the first entries."""

import asyncio
from collections.abc import Callable
from dataclasses import replace
from typing import Final

from etcdkit.base.go.urls import is_local
from etcdkit.base.ids import format_id
from etcdkit.embed.settings.errors import StartError
from etcdkit.embed.start import founder_rules as rules
from etcdkit.embed.start.host import StartHost
from etcdkit.embed.start.identity import identify_founder, with_restored_content
from etcdkit.embed.start.peers import ask_member, ask_peer, read_through
from etcdkit.embed.start.states import Notice, PeerAnswer, PeerState, QuorumRead
from etcdkit.embed.start.tickets import draw_ticket
from etcdkit.embed.start.waiter import MustWait, Waiter
from etcdkit.server.bootstrap.new_cluster import NewCluster
from etcdkit.server.bootstrap.recover import Identity
from etcdkit.server.bootstrap.version_check import Ask
from etcdkit.server.datadir.decide import refuse_missing_log
from etcdkit.server.datadir.plan import Plan

# As often as Raft dials a peer that is down. The cluster's first start is later by up to this time.
ASK_PAUSE_SECONDS: Final = 0.1
WAITING_TEXT: Final = "this member has no data, and waits for its peers before it bootstraps the cluster"
ADVICE: Final = (
    "Start every member of --initial-cluster. If a silent host has never had data, you can instead restart the others "
    "with --found-with-majority"
)
VOLUME_APPEARED: Final = "the data directory has got a log during the start, as after a late mount; start again"


async def found_cluster(host: StartHost[object], plan: Plan) -> Identity:
    """Return the founder's identity once it may start. Raise AlreadyBootstrapped, StartError or StorageError."""
    identity = with_restored_content(host, plan, await identify_founder(host.config, host.log))
    planned = identity.new_cluster()
    ticket = "" if host.config.found_with_majority else draw_ticket(host.rng)
    if len(planned.members) == 1:
        # No peer can reach a member on loopback. It keeps upstream's ID, which examples and tests know.
        if not ticket or all(map(is_local, planned.members[0].peer_urls)):
            return identity
        return replace(identity, cluster_id=rules.draw_cluster_id(planned, [ticket]))
    if plan.applied_index > len(planned.members):
        raise refuse_missing_log(plan.facts)  # now, or it would tell its peers that it has no data
    founder = Founder(planned, ticket, has_log=host.has_log, ask=host.ask)
    async with host.answering(founder.describe):
        return replace(identity, cluster_id=await founder.wait(host.waiter))


class Founder:
    """The peer port must show `describe` while `wait` runs. The ticket is empty with --found-with-majority."""

    def __init__(self, planned: NewCluster, ticket: str, *, has_log: Callable[[], bool], ask: Ask) -> None:
        self._planned = planned
        self._ticket = ticket
        self._has_log = has_log
        self._ask = ask
        self._proposal = 0

    def describe(self) -> Notice:
        if self._has_log():
            return Notice(PeerState.STARTING)
        fields = {rules.PLAN: format_id(self._planned.cluster_id), rules.PROPOSAL: format_id(self._proposal)}
        return Notice(PeerState.NO_DATA, fields={**fields, rules.TICKET: self._ticket})

    async def wait(self, waiter: Waiter) -> int:
        """Return the cluster's ID once the member may write the first entries. Raise StartError."""
        return await waiter.repeat(self.attempt, WAITING_TEXT, pause_seconds_max=ASK_PAUSE_SECONDS, advice=ADVICE)

    async def attempt(self) -> int:
        planned = self._planned
        for _ in range(2):  # a new proposal needs answers that come after it
            peers, reads = await self._ask_all()
            if cluster_id := rules.find_cluster_id(planned, peers, reads, needs_all=bool(self._ticket)):
                return cluster_id
            founders = rules.list_founders(planned, peers)
            tickets = [self._ticket, *(fields.get(rules.TICKET, "") for fields in founders.values())]
            if not all(tickets):
                return planned.cluster_id
            proposed, self._proposal = self._proposal, rules.draw_cluster_id(planned, tickets)
            if proposed == self._proposal:
                rules.check_proposals(founders, proposed)
                return proposed
        raise MustWait("a member has started again")

    async def _ask_all(self) -> tuple[dict[str, PeerAnswer], dict[str, QuorumRead]]:
        planned = self._planned
        others = sorted((each for each in planned.members if each.id != planned.member_id), key=lambda each: each.name)
        answers = await asyncio.gather(*(ask_member(member, self._ask) for member in others))
        self._check_never_started(*answers)
        peers = {member.name: peer for member, peer in zip(others, answers, strict=True)}
        names = rules.list_to_read(planned, peers)
        return peers, dict(zip(names, await asyncio.gather(*(self._read(peers[name]) for name in names)), strict=True))

    def _check_never_started(self, *peers: PeerAnswer) -> None:
        if self._has_log():
            raise StartError(VOLUME_APPEARED)
        rules.check_never_started(self._planned, peers)

    async def _read(self, peer: PeerAnswer) -> QuorumRead:
        """Do a linearizable read, and check the peer's list again after it."""
        read = await read_through(peer.url, self._ask)
        if read != QuorumRead.CONFIRMED:
            return read
        current = await ask_peer(peer.url, self._ask)
        self._check_never_started(current)
        is_listed = current.cluster_id == peer.cluster_id and current.find_member(self._planned.member_id)
        return read if is_listed else QuorumRead.FAILED
