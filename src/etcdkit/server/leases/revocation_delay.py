"""Delays the responses to revocations after a change of the leader.

A replaced leader renews leases for up to an election timeout after its last confirmation (see `leadership_check`), and
knows nothing of the revocations that its successor commits. That confirmation began before the successor's election:

    old leader    confirmed |--------- renews ---------|
    this member                 applies an entry of the new term |------ election timeout ------| responds

So no keep-alive succeeds that is sent after the response to a revocation. Only the response waits: the keys are deleted
at once. `lease not found` waits, too, since a retry gets it after an attempt that has revoked the lease.

The wait ends earlier if the leader of the previous term is known to have left that term, as after each handover:

  * The new leader knows that once the previous one has acknowledged an entry. The previous one knows it of itself.
  * The leaders before that one may still renew, so the wait that began in the previous term goes on.
  * A member that has missed a term does not know its leader, and concludes nothing.
  * Followers hear nothing from the previous leader. They ask the new one. Its answer holds for each member with the
    same election timeout: the leader may only have waited for its own, which can be shorter.

The first leader of a cluster has no predecessor. In any later term, a member that starts waits, too, unless its leader
ends the wait: neither its files nor Raft's messages say how long ago the election was.

Upstream responds at once.
"""

import math
from collections import deque
from collections.abc import Callable
from typing import Final

from etcdkit.base.ids import NO_MEMBER, format_id
from etcdkit.base.loop.tasks import TaskOwner
from etcdkit.server.consensus.raft_node import RaftNode
from etcdkit.server.membership.leader_view import LeaderAddress, PeerFetch
from etcdkit.server.membership.peer_requests import ANSWER_BYTES_MAX
from etcdkit.server.membership.url_race import UrlRace
from etcdkit.server.settings import ServerSettings
from etcdkit.state.apply.applier import Result
from etcdkit.state.members import ClusterMembership

# Term 1 has no leader: a bootstrap or a restore writes its entries, and each election raises the term.
FIRST_ELECTED_TERM: Final = 2
SETTLED_TERM_PATH: Final = "/leases/settled-term"


class RevocationDelay:
    """The revocations of one member's clients, from their proposal to their response."""

    def __init__(
        self,
        raft: RaftNode,
        membership: ClusterMembership,
        settings: ServerSettings,
        clock: Callable[[], float],
        *,
        fetch: PeerFetch,
        tasks: TaskOwner,
    ) -> None:
        self._raft = raft
        self._membership = membership
        self._clock = clock
        self._fetch = fetch
        self._tasks = tasks
        self._election_timeout_seconds = settings.election_timeout_seconds
        self.proposed: set[int] = set()  # the call ids of revocations without a result
        self._held: deque[tuple[float, int, Result]] = (
            deque()
        )  # when it is due at the latest, call id, result; the earliest first
        # Invariant: after `_old_leaders_end_at`, no leader of a term before `_term` renews a lease.
        self._term = 0
        self._old_leaders_end_at = 0.0
        self._leader_id: int = NO_MEMBER  # of `_term`, once it is known
        # The same two of the term before `_term`, if this member has seen it.
        self._previous_leader_id: int = NO_MEMBER
        self._previous_end_at = math.inf
        self._is_asking = False
        self._unanswered_term = 0  # its leader runs a program without that path
        self.idle_term = -1  # while this is raft's term, `take_due` has nothing to do

    def hold(self, results: list[tuple[int, Result]]) -> list[tuple[int, Result]]:
        """Keep the results that must wait, and return the others."""
        now = self._clock()
        self._note_term(now)
        must_wait = now < self._old_leaders_end_at and self._has_had_other_members()
        ready = []
        for call_id, result in results:
            if must_wait and call_id in self.proposed:
                self._held.append(
                    (min(self._old_leaders_end_at, now + self._election_timeout_seconds), call_id, result)
                )
            else:
                ready.append((call_id, result))
            self.proposed.discard(call_id)
        return ready

    def take_due(self, now: float) -> list[tuple[int, Result]]:
        """Return the results that have waited long enough. Call it often, except in `idle_term`."""
        self._note_term(now)
        is_settled = self._old_leaders_end_at <= now
        if not is_settled:
            self._maybe_ask_leader()
        elif self._leader_id:
            self.idle_term = self._term
        due = []
        while self._held and (is_settled or self._held[0][0] <= now):
            due.append(self._held.popleft()[1:])
        return due

    def take_waiting(self) -> list[int]:
        """Return the call ids of all held results."""
        held, self._held = self._held, deque()
        return [call_id for _, call_id, _ in held]

    def describe_settled_term(self) -> str:
        """Return the answer to a follower. It has a term before which no leader renews a lease, or else term 0."""
        now = self._clock()
        self._note_term(now)
        return self._describe(self._term if self._old_leaders_end_at <= now else 0)

    def _describe(self, term: int) -> str:
        return f"{format_id(self._membership.cluster_id)} {term} {self._election_timeout_seconds}"

    def _note_term(self, now: float) -> None:
        raft = self._raft
        if raft.term != self._term:
            self._previous_leader_id = self._leader_id if raft.term == self._term + 1 else NO_MEMBER
            self._previous_end_at = self._old_leaders_end_at
            self._term, self._leader_id = raft.term, NO_MEMBER
            self._old_leaders_end_at = math.inf if raft.term > FIRST_ELECTED_TERM else 0.0
        if self._leader_id and self._old_leaders_end_at <= now:
            return
        status = raft.status()  # unlike `raft.leader_id`, it never names the leader of an earlier term
        self._leader_id = status.leader_id or self._leader_id
        if raft.applied_term == raft.term:  # until then, the election may not be over
            self._end_by(now + self._election_timeout_seconds)
        previous = status.progress.get(self._previous_leader_id)
        if self._previous_leader_id == status.id or (previous is not None and previous.match):
            self._end_by(self._previous_end_at)

    def _end_by(self, time: float) -> None:
        self._old_leaders_end_at = min(self._old_leaders_end_at, time)

    def _maybe_ask_leader(self) -> None:
        is_follower = self._raft.leader_id and not self._raft.is_leader
        if is_follower and not self._is_asking and self._unanswered_term != self._term:
            self._is_asking = True
            self._tasks.start(self._ask_leader())

    async def _ask_leader(self) -> None:
        try:
            answer = await UrlRace().ask(LeaderAddress(self._raft, self._membership).leader_peer_urls(), self._ask_url)
        finally:
            self._is_asking = False
        if answer == self._describe(self._term).encode():
            self._end_by(self._clock())

    async def _ask_url(self, url: str) -> bytes | None:
        term = self._term
        try:
            answer = await self._fetch(
                url + SETTLED_TERM_PATH, timeout_seconds=self._election_timeout_seconds, body_bytes_max=ANSWER_BYTES_MAX
            )
        except OSError:
            return None
        if answer.status != 200:
            self._unanswered_term = term
        return answer.body

    def _has_had_other_members(self) -> bool:
        return len(self._membership.get_members()) > 1 or bool(self._membership.get_removed_ids())
