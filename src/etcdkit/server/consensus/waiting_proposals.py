"""Proposals that raft has not accepted yet: those of this turn, and those that wait for a leader.

    waiting --(raft accepts them)--> in flight --(applied, or timed out)--> forgotten
       ^-------------(lost)-------------'

After a leader change, new proposals wait until the outcome of those in flight is known. So retries keep their order.
A large backlog is retried one batch at a time, and new proposals pass it: on a slow link, it would block them for long.
"""

from collections.abc import Callable
from contextlib import suppress
from typing import Final

from etcdkit.pb.raft_values import Entry, Message
from etcdkit.raft.errors import ProposalDropped
from etcdkit.raft.sizes import NO_LIMIT, take_within
from etcdkit.server.consensus.held_proposals import HeldProposals
from etcdkit.server.consensus.inflight_proposals import InflightProposals, retry_id
from etcdkit.server.consensus.interfaces import Requests
from etcdkit.server.consensus.raft_node import RaftNode
from etcdkit.state.request.proposal import Proposal

# The size of one MsgProp, unless a single entry is larger. The leader replicates a backlog while the rest is arriving.
FORWARDED_BYTES_MAX: Final = 1 << 20
# One batch of retries: a sixth of a second on a link of 100 Mbit/s.
RETRIED_BYTES_MAX: Final = 2 << 20


class WaitingProposals:
    """The raft loop gives them to raft at the start of a turn."""

    def __init__(self, raft: RaftNode, *, retries: bool) -> None:
        """Without `retries`, a proposal that is lost times out, as upstream."""
        self._raft = raft
        self._retries = retries
        self._held = HeldProposals(raft.election_ticks)
        self.inflight = InflightProposals()
        self.retried_total = 0
        self.backlog: list[Entry] = []  # lost, and not retried yet
        self._last_retry_id = 0
        self.entries: list[Entry] = []
        self._as_leader: list[tuple[int, Entry]] = []  # (the only term in which it may be proposed, entry)

    @property
    def is_empty(self) -> bool:
        return not (self.entries or self._as_leader) and self._held.is_empty

    def add_as_leader(self, entry: Entry) -> None:
        """Add an entry that only the leader of the current term may propose; it is dropped if the term changes.

        Ordinary proposals are forwarded to the new leader, maybe much later, for example after a disk hung.
        """
        self._as_leader.append((self._raft.term, entry))

    def receive(self, message: Message) -> None:
        """Give another member's MsgProp to raft, now or later. Raise ProposalDropped."""
        message.from_ = self._raft.id  # as upstream: if it is forwarded, the next leader may be its first sender
        if self._retries and not (self._raft.accepts_proposals and self._held.is_empty):
            self._held.add(message)
        else:
            self._raft.step(message)

    def tick(self) -> None:
        self._held.tick()
        self.inflight.tick()

    def release_held(self) -> None:
        """Give raft the proposals of other members that it could not accept before."""
        while not self._held.is_empty and self._raft.accepts_proposals:
            # Only a message that no member sends is dropped here: one of a term that this member has not reached.
            with suppress(ProposalDropped):
                self._raft.step(self._held.take_first())

    def propose(self, requests: Requests) -> None:
        """Give raft this member's proposals, the lost ones first. Raft must accept proposals."""
        raft = self._raft
        if self.inflight.may_have_lost(raft.term):
            self.backlog[:0] = self.inflight.take_lost(raft.applied_term)
        if self.inflight.is_before(raft.term):
            return
        if self.backlog and self._last_retry_id not in self.inflight:
            self.entries = self._take_retries(requests) + self.entries
        if self.is_empty:
            return
        entries, as_leader = self.take()
        if raft.is_leader or not self._retries:
            self._propose(entries + as_leader if as_leader else entries, is_bound=False)
        else:
            # Without a term, a proposal that is never retried can at least be forwarded to the next leader.
            self._propose([entry for entry in entries if retry_id(entry)], is_bound=True)
            self._propose([entry for entry in entries if not retry_id(entry)], is_bound=False)
        if self._retries:
            self.inflight.add(entries, raft.term)

    def _take_retries(self, requests: Requests) -> list[Entry]:
        wanted = [entry for entry in self.backlog if requests.is_wanted(retry_id(entry))]
        batch = take_within(wanted, 0, len(wanted), RETRIED_BYTES_MAX)
        self.backlog = wanted[len(batch) :]
        self.retried_total += len(batch)
        if self.backlog:
            self._last_retry_id = retry_id(batch[-1])
        return batch

    def _propose(self, entries: list[Entry], *, is_bound: bool) -> None:
        bytes_max = NO_LIMIT if self._raft.is_leader else FORWARDED_BYTES_MAX
        start = 0
        while start < len(entries):
            batch = take_within(entries, start, len(entries), bytes_max)
            start += len(batch)
            self._raft.propose(batch, is_bound=is_bound)

    def take(self) -> tuple[list[Entry], list[Entry]]:
        """Remove and return what to propose now: ordinary entries, and those that only this leader may propose."""
        entries, self.entries = self.entries, []
        as_leader, self._as_leader = self._as_leader, []
        raft = self._raft
        return entries, [entry for term, entry in as_leader if raft.is_leader and raft.term == term]

    def withdraw(self, request_ids: set[int]) -> set[int]:
        """Never propose these requests again; return the ids of those that still waited here, and are in no log."""
        for request_id in request_ids:
            self.inflight.forget(request_id)
        self.backlog = [entry for entry in self.backlog if retry_id(entry) not in request_ids]
        taken = self._remove(
            lambda entry: isinstance(entry.request, Proposal) and entry.request.request_id in request_ids
        )
        return {entry.request.request_id for entry in taken if isinstance(entry.request, Proposal)}

    def take_back(self, entry: Entry) -> bool:
        """Remove one entry. Return False if raft has it already."""
        return bool(self._remove(lambda other: other is entry))

    def _remove(self, is_meant: Callable[[Entry], bool]) -> list[Entry]:
        taken = [entry for entry in self.entries if is_meant(entry)]
        if taken:
            self.entries = [entry for entry in self.entries if not is_meant(entry)]
        return taken
