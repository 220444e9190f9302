"""A restored member asks its peers until agreement_rules.py gives it an outcome."""

import asyncio
from collections.abc import Callable, Collection, Mapping
from dataclasses import replace
from math import inf
from typing import Final

from etcdkit.embed.start import agreement_rules as rules
from etcdkit.embed.start.agreement_rules import Stand, Stands
from etcdkit.embed.start.host import StartHost
from etcdkit.embed.start.peers import ask_member, ask_peer, read_through
from etcdkit.embed.start.restore_notice import show_outcome
from etcdkit.embed.start.restore_rules import describe_absent, has_same_restore
from etcdkit.embed.start.states import Notice, PeerAnswer, PeerState, QuorumRead
from etcdkit.embed.start.waiter import MustWait
from etcdkit.server.bootstrap.new_cluster import NewCluster
from etcdkit.server.bootstrap.restore_record import RestoreOutcome, RestoreRecord, Vote
from etcdkit.server.bootstrap.revision_bump import read_clock

# A quorum waits so long for the other members. One of them may be etcd or 2.0, which cannot take a new cluster ID.
GRACE_SECONDS: Final = 3.0


class Agreement:
    """The peer port must show `describe` while `attempt` is repeated, and until the files have the outcome.

    `cluster` has the members that agree, and the ID that follows from the restore. Without a record, the member only
    waits, and keeps that ID.
    """

    def __init__(
        self,
        host: StartHost[object],
        cluster: NewCluster,
        record: RestoreRecord | None,
        *,
        save: Callable[[RestoreRecord], None],
        waits_for_all: bool,
    ) -> None:
        self._host, self._cluster, self._save = host, cluster, save
        self._others = [member for member in cluster.members if member.id != cluster.member_id]
        self._quorum = len(cluster.members) // 2 + 1
        self._unseen = {member.id for member in self._others} if waits_for_all else set()
        self._unchanging: list[
            PeerAnswer
        ] = []  # seen during the wait for all: they are silent while they write their files
        self._quorum_since = inf
        self.record = record
        if record and not (record.vote and record.vote.base_id == cluster.cluster_id):
            vote = Vote(base_id=cluster.cluster_id, ticket=host.rng.randbytes(16).hex())
            self._update(replace(record, vote=vote, outcome=None, is_applied=False))

    @property
    def cluster(self) -> NewCluster:
        """The cluster with the ID that it has now."""
        outcome = self.record.outcome if self.record else None
        return replace(self._cluster, cluster_id=outcome.cluster_id) if outcome else self._cluster

    def describe(self) -> Notice:
        record, fields = self.record, {}
        if record and record.outcome:
            fields = show_outcome(record.outcome)
        elif record:
            fields = rules.show_stand(None if self._unseen else self._stand(record))
        return Notice(PeerState.RESTORED, self.cluster.cluster_id, fields)

    async def attempt(self) -> None:
        """Return once the record has an outcome. Raise MustWait."""
        if self.record and self.record.outcome:
            return
        answers = await asyncio.gather(*(ask_member(member, self._host.ask) for member in self._others))
        peers = {member.id: peer for member, peer in zip(self._others, answers, strict=True)}
        for member_id in sorted(self._unseen):
            if has_same_restore(peer := peers[member_id], self._cluster.cluster_id):
                self._unseen.remove(member_id)
                self._unchanging += [peer] if peer.state == PeerState.RESTORED and not peer.fields else []
        if self._unseen:
            raise MustWait(self._describe(peers, self._unseen))
        if self.record is None:
            return
        stands = {each: stand for each in peers if (stand := rules.read_stand(peers[each], self._cluster.cluster_id))}
        outcome = await self._find_offer(self.record, [*answers, *self._unchanging], stands)
        if not (outcome := outcome or self._vote(self.record, peers, stands)):
            absent = self._describe(peers, peers.keys() - stands.keys()) if len(stands) + 1 < self._quorum else ""
            raise MustWait(absent or "the restored members are agreeing on the revision and the cluster ID")
        self._update(replace(self.record, outcome=outcome, moved_to=(*self.record.moved_to, outcome.revision)))

    async def _find_offer(
        self, record: RestoreRecord, peers: Collection[PeerAnswer], others: Stands
    ) -> RestoreOutcome | None:
        own_id, base_id = self._cluster.member_id, self._cluster.cluster_id
        unchanged = RestoreOutcome(base_id=base_id, cluster_id=base_id, revision=record.revision)
        offers = rules.list_offers(own_id, unchanged, peers)
        for _, outcome in offers:
            if rules.may_take_at_once(outcome, own_id, {**others, own_id: self._stand(record)}):
                return outcome
        if len(others) + 1 >= self._quorum:  # then no offer has a quorum, and each read would only delay the vote
            return None
        for peer, outcome in offers:
            if peer.members and await read_through(peer.url, self._host.ask) == QuorumRead.CONFIRMED:
                current = await ask_peer(peer.url, self._host.ask)
                if current.members and rules.list_offers(own_id, unchanged, [current]) == [(current, outcome)]:
                    return outcome
        return None

    def _vote(self, record: RestoreRecord, peers: Mapping[int, PeerAnswer], others: Stands) -> RestoreOutcome | None:
        """Take all steps that the peers' stands allow. Return the outcome once it is chosen."""
        own_id, now = self._cluster.member_id, asyncio.get_running_loop().time()
        self._quorum_since = min(self._quorum_since, now) if len(others) + 1 >= self._quorum else inf
        are_all_known = all(each in others or peer.members for each, peer in peers.items())
        may_lead = are_all_known or now - self._quorum_since >= GRACE_SECONDS
        own = self._stand(record)
        while not (chosen := rules.find_chosen(stands := {**others, own_id: own}, self._quorum)):
            vote = rules.take_step(own_id, stands, self._quorum, may_lead=may_lead)
            if vote == own.vote:
                break
            own = replace(own, vote=vote)
        if own.vote != record.vote:
            self._update(replace(record, vote=own.vote))
        return chosen

    def _stand(self, record: RestoreRecord) -> Stand:
        assert record.vote is not None
        time = read_clock(self._host.wall_ns())
        return Stand(vote=record.vote, restored_at=record.time, time=time, revision=record.propose(time))

    def _update(self, record: RestoreRecord) -> None:
        self._save(record)
        self.record = record

    def _describe(self, peers: Mapping[int, PeerAnswer], absent: Collection[int]) -> str:
        members = sorted((each for each in self._others if each.id in absent), key=lambda each: each.name)
        return "; ".join(describe_absent(each.name, peers[each.id], self._cluster) for each in members)
