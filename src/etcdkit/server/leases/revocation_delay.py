"""Delays the responses to revocations after a change of the leader.

A replaced leader renews leases for up to an election timeout after its last confirmation (see `leadership_check`), and
knows nothing of the revocations that its successor commits. That confirmation began before the successor's election:

    old leader    confirmed |--------- renews ---------|
    this member                 applies an entry of the new term |------ election timeout ------| responds

So no keep-alive succeeds that is sent after the response to a revocation. Only the response waits: the keys are deleted
at once. `lease not found` waits, too, since a retry gets it after an attempt that has revoked the lease.

The first leader of a cluster has replaced nobody. In any later term, a member that starts waits, too: neither its files
nor Raft's messages say how long ago the election was.

Upstream responds at once.
"""

from __future__ import annotations

from collections import deque
from collections.abc import Callable
from typing import Final

from etcdkit.server.consensus.raft_node import RaftNode
from etcdkit.server.settings import ServerSettings
from etcdkit.state.apply.applier import Result
from etcdkit.state.members import ClusterMembership

# Term 1 has no leader: a bootstrap or a restore writes its entries, and each election raises the term.
FIRST_ELECTED_TERM: Final = 2


class RevocationDelay:
    """The revocations of one member's clients, from their proposal to their response."""

    def __init__(
        self, raft: RaftNode, membership: ClusterMembership, settings: ServerSettings, clock: Callable[[], float]
    ) -> None:
        self._raft = raft
        self._membership = membership
        self._clock = clock
        self._election_timeout_seconds = settings.election_timeout_seconds
        self.proposed: set[int] = set()  # the call ids of revocations without a result
        self._held: deque[tuple[float, int, Result]] = deque()  # when it is due, call id, result; the earliest first
        # Invariant: after `_old_leaders_end_at`, no leader of a term before `_term` renews a lease.
        self._term = 0
        self._old_leaders_end_at = 0.0

    def hold(self, results: list[tuple[int, Result]]) -> list[tuple[int, Result]]:
        """Keep the results that must wait, and return the others."""
        now = self._clock()
        self._note_term(now)
        must_wait = now < self._old_leaders_end_at and self._has_had_other_members()
        ready = []
        for call_id, result in results:
            if must_wait and call_id in self.proposed:
                self._held.append((self._old_leaders_end_at, call_id, result))
            else:
                ready.append((call_id, result))
            self.proposed.discard(call_id)
        return ready

    def take_due(self, now: float) -> list[tuple[int, Result]]:
        """Return the results that have waited long enough. Call it a few times a second."""
        self._note_term(now)
        due = []
        while self._held and self._held[0][0] <= now:
            due.append(self._held.popleft()[1:])
        return due

    def take_waiting(self) -> list[int]:
        """Return the call ids of all held results."""
        held, self._held = self._held, deque()
        return [call_id for _, call_id, _ in held]

    def _note_term(self, now: float) -> None:
        raft = self._raft
        if raft.term != self._term and raft.term > FIRST_ELECTED_TERM:
            self._old_leaders_end_at = now + self._election_timeout_seconds
            if raft.applied_term == raft.term:  # until then, the election may not be over
                self._term = raft.term

    def _has_had_other_members(self) -> bool:
        return len(self._membership.get_members()) > 1 or bool(self._membership.get_removed_ids())
