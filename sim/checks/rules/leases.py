"""Leases, at the leader. An early expiry needs a client that stops renewing; a wrong deadline shows at once.

Rules
  * A lessor is primary only on a leader that has applied an entry of its term. It first gives each lease its TTL, or
    that of its checkpoint, and an election timeout more.
  * A leader renews or expires a lease only within an election timeout of a round that has confirmed it. Beyond that,
    the client gets a TTL that is shorter by the excess.
  * A renewal needs a lease that has not expired, and never shortens it. One that was quick is not refused afterwards.
  * A leader refuses a keep-alive only if it was deposed, was slow, or may have failed to reset a checkpoint.
  * No request goes on waiting for a deposed leader. With fast failover, each goes to the next leader at once.
  * Each TTL that a client gets comes from a renewal after its request, and each "not found" from a round after it.
  * A revocation is acknowledged only an election timeout after the last confirmation of a leader that lacks it,
    unless that one has left its term.
  * No deadline and no checkpoint ends before a promise. A restart finds no checkpoint that was reset.
  * Expiries and checkpoints enter the log only in the term that has decided them.
"""

import math
from collections.abc import Iterator
from contextlib import contextmanager

from etcdkit.base.errors import EtcdError, LeaseNotFound
from etcdkit.pb.raft_values import Entry
from etcdkit.raft.constants import LEADER
from etcdkit.state.lease.lease import decode_lease, encode_lease_key
from etcdkit.state.lease.lessor import NotPrimary
from etcdkit.state.request import proposal as kinds
from etcdkit.state.request.proposal import Proposal
from etcdkit.storage.schema import buckets
from sim.checks.lease_check import find_shortest_life
from sim.checks.rules.expiry import TOLERANCE_SECONDS, ExpiryRules, LeaseClockRules
from sim.checks.rules.member import ObservedMember
from sim.checks.rules.promises import BackedRenewal
from sim.checks.rules.reads import ReadRules
from sim.faults.cues import MemberAction, Rare
from sim.workloads.requests import ClientOperation, LeaseCall, Renew


class LeaseRules:
    """See the top of the file. It wraps the methods with which the member's lessor decides."""

    def __init__(self, member: ObservedMember, reads: ReadRules) -> None:
        self._member = member
        self._reads = reads
        self._expiry, self._clock_rules = ExpiryRules(member), LeaseClockRules(member)
        self._schedule = member.context.schedule
        self._promises = member.context.history.promises
        self._promises.nodes[member.raft.id] = member.raft
        self._timeout_seconds = member.server.settings.election_timeout_seconds
        self._expired: set[tuple[int, int]] = set()  # term and lease
        lessor = self._lessor = member.server.state.lessor
        self._promote, self._renew, self._take_expired = lessor.promote, lessor.renew, lessor.expired
        vars(lessor).update(promote=self._on_promote, renew=self._on_renew, expired=self._on_expired)
        self._checkpoint = lessor.checkpoint
        vars(lessor).update(checkpoint=self._on_checkpoint)
        primary = member.server.leases.primary
        self._keep_alive, self._renewed_in_event = primary.renew, 0
        vars(primary).update(renew=self._on_keep_alive)

    # -- the lessor

    def _on_promote(self, now: float, extend_seconds: float) -> None:
        member, raft = self._member, self._member.raft
        self._promote(now, extend_seconds)
        self._expiry.check_promoted(now)
        if raft.role != LEADER or raft.log.term_or_zero(member.server.raft.applied_index) != raft.term:
            member.fail("counts the time of leases before it has applied an entry of its term")
        for lease in self._lessor:
            if lease.deadline - now + TOLERANCE_SECONDS < self._timeout_seconds + (lease.remaining_ttl or lease.ttl):
                member.fail(f"begins by giving lease {lease.lease_id} only {lease.deadline - now:.3f} s")
            if lease.remaining_ttl:
                member.give(Rare.INHERITED_CHECKPOINT)

    def _on_renew(self, lease_id: int, now: float) -> int:
        member, lease = self._member, self._lessor.find(lease_id)
        deadline = math.inf if lease is None else lease.deadline
        if deadline <= now:
            member.give(Rare.RENEWAL_AFTER_EXPIRY)
        ttl = self._renew(lease_id, now)
        if lease is None or deadline <= now:
            member.fail(f"renews lease {lease_id}, whose revocation may be on its way")
        elif lease.deadline < max(deadline, now + ttl):
            member.fail(f"renews lease {lease_id} to {lease.deadline - now:.3f} s; it had {deadline - now:.3f} s")
        late_seconds, self._renewed_in_event = self._find_lateness(), self._schedule.number
        self._promises.renewals[lease_id].append(
            BackedRenewal(self._schedule.now, member.raft.term, ttl - late_seconds)
        )
        member.give(MemberAction.KEEP_ALIVE)
        if member.is_replaced:
            member.give(Rare.RENEWAL_AT_OLD_LEADER)
        if late_seconds:
            member.give(Rare.LATE_RENEWAL)
        return ttl

    def _on_checkpoint(self, lease_id: int, remaining_ttl: int) -> None:
        self._checkpoint(lease_id, remaining_ttl)
        stored = self._member.server.backend.get(buckets.LEASE, encode_lease_key(lease_id))
        assert stored is not None
        if not remaining_ttl and decode_lease(stored).remaining_ttl:
            self._member.fail(f"resets the checkpoint of lease {lease_id}, and keeps it in its store")

    async def _on_keep_alive(self, lease_id: int) -> int:
        """Its caller would try again, and so hide the refusal, unless all links are slow."""
        arrived_at, term = self._schedule.now, self._find_serving_term()
        try:
            return await self._keep_alive(lease_id)
        except NotPrimary:
            is_quick = (self._schedule.now - arrived_at) * self._member.clock_rate < self._timeout_seconds
            if is_quick and self._renewed_in_event == self._schedule.number:
                self._member.fail(f"renews lease {lease_id} in time, and then refuses the keep-alive")
            elif is_quick and 0 < term == self._find_serving_term() and not self._lessor._are_checkpoints_on:
                self._member.fail(f"leads, and refuses a keep-alive of lease {lease_id} at once")
            raise

    def _find_serving_term(self) -> int:
        """Return the term in which it renews leases; 0 if it does not."""
        member = self._member
        is_serving = self._lessor.is_primary and member.raft.role == LEADER and not member.server.service.is_stopped
        return member.raft.term if is_serving else 0

    @contextmanager
    def changing_leader(self, leader_id: int) -> Iterator[None]:
        server = self._member.server
        was_leader = self._lessor.is_primary or server.leases.waits_for_term
        yield
        if (was_leader and leader_id != server.member_id) or (leader_id and server.settings.fast_failover):
            if any(attempt.when() is None for attempt in server.leases._forwarding._attempts):
                self._member.fail("lets a lease request wait for the former leader")

    def _on_expired(self, now: float, limit: int) -> list[int]:
        expired = self._take_expired(now, limit)
        self._expiry.check_expired(expired, now, limit)
        for lease_id in expired:
            self._expired.add((self._member.raft.term, lease_id))
            lease = self._lessor.find(lease_id)
            if lease is None or lease.deadline > now or self._find_lateness() > TOLERANCE_SECONDS:
                self._member.fail(f"ends lease {lease_id} before its deadline, or without a recent confirmation")
        return expired

    def _find_lateness(self) -> float:
        """Return by how many of its seconds the last confirmation is too old."""
        member, (term, began_at) = self._member, self._reads.confirmed
        if (member.raft.role, member.raft.term) != (LEADER, term):
            member.fail("decides about a lease, and no quorum has confirmed it in this term")
        return max(0.0, (self._schedule.now - began_at) * member.clock_rate - self._timeout_seconds)

    # -- the log

    def check_proposed(self, entry: Entry, proposal: Proposal, *, is_forwarded: bool) -> None:
        """Check a request that no client has made."""
        if proposal.kind not in (kinds.LEASE_REVOKE, kinds.LEASE_CHECKPOINT):
            return
        if is_forwarded or (
            proposal.kind == kinds.LEASE_REVOKE and (entry.term, proposal.request.ID) not in self._expired
        ):
            self._member.fail("proposes an expiry or a checkpoint of an earlier term")
        self._member.give(MemberAction.LEASE_DECISION)
        if proposal.kind == kinds.LEASE_CHECKPOINT and not proposal.request.checkpoints[0].remaining_TTL:
            self._member.give(Rare.CHECKPOINT_RESET)

    # -- clients

    def note_granted(self, operation: ClientOperation, lease: int, ttl: int) -> None:
        self._promise(operation, lease, 0, ttl)

    def check_revoked(self, operation: ClientOperation, committed_term: int) -> None:
        """`committed_term`: that of the last committed entry when the request arrived."""
        member, find_leader = self._member, self._member.context.history.find_leader
        began_at = self._promises.find_last_round(
            lambda term: term < committed_term and find_leader(term) != member.raft.id
        )
        active_at = self._promises.find_last_round(
            lambda term: term < committed_term and self._promises.still_leads(find_leader(term), term)
        )
        if (self._schedule.now - active_at) * member.clock_rate + TOLERANCE_SECONDS < self._timeout_seconds:
            member.fail(f"acknowledges a revocation while a replaced leader may renew the lease: {operation}")
        if (operation.asked_at - began_at) * member.clock_rate < self._timeout_seconds:
            member.give(Rare.REVOCATION_AFTER_ELECTION)

    def check_answer(self, operation: ClientOperation, request: LeaseCall, answer: int | EtcdError) -> None:
        lease = request.lease
        if isinstance(answer, LeaseNotFound) and self._promises.find_last_round() < operation.asked_at:
            self._member.fail(f"finds no lease, and no leader was confirmed after the request: {operation}")
        if isinstance(request, Renew) and isinstance(answer, int):
            terms = [
                renewal.term
                for renewal in self._promises.renewals[lease]
                if renewal.time >= operation.asked_at and renewal.ttl + TOLERANCE_SECONDS >= answer > 0
            ]
            if not terms:
                self._member.fail(f"promises {answer} s, which no confirmed leader has given: {operation}")
            self._promise(operation, lease, max(terms, default=0), answer)

    def _promise(self, operation: ClientOperation, lease: int, term: int, ttl: int) -> None:
        settings = self._member.context.settings
        life = find_shortest_life(ttl, settings.clock_skew, settings.election_seconds)
        self._promises.add(lease, term, operation.asked_at + life)

    # -- time

    def check_turn(self) -> None:
        if self._lessor.is_primary and self._member.raft.role != LEADER:
            self._member.fail("does not lead, and still counts the time of leases")

    def check_deadlines(self) -> None:
        self._clock_rules.check_pause()
        if self._lessor.is_primary and self._member.raft.role != LEADER:
            return  # it was deposed just now, and its next turn drops the deadlines
        self._expiry.check_deadlines()
        member, history, now = self._member, self._member.context.history, self._schedule.now + TOLERANCE_SECONDS
        slowest_rate = 1 - member.context.settings.clock_skew
        # Such a follower may be the next leader, with the checkpoints that it has now.
        is_current = member.server.raft.applied_index == history.committed_index
        if not (self._lessor.is_primary or is_current):
            return
        for lease in self._lessor:
            promised = self._promises.find_end(lease.lease_id, member.raft.term)
            if now + (lease.deadline - member.server.leases.clock()) / member.clock_rate < promised:
                member.fail(f"would end lease {lease.lease_id} before {promised:.3f}, which was promised")
            if lease.remaining_ttl and now + lease.remaining_ttl / slowest_rate < promised:
                member.fail(f"has a checkpoint that would end lease {lease.lease_id} before {promised:.3f}")
