"""Election clock: gives an election the time that slow disks need.

An election needs two syncs in a row: the candidate's, and then its voters'. If they take longer than the election
timeout, each election is abandoned before it can end. So, while a member has no leader:

  * Its clock stops while its own term or vote is written. Upstream does not tick during a write either.
  * Its clock runs at half the speed after each election in which a vote for it arrived too late. That holds only in a
    term in which it has voted. Without pre-vote, each request of a candidate that it refuses restarts its timeout. With
    a slow clock it would then never campaign, although it may be the only member that can win.

Raft's safety does not depend on the speed of this clock. Upstream's does not slow down, so its members may elect no
leader on such disks.
"""

from typing import Final

from etcdkit.server.consensus.effects import Write

# With the default timeout, a candidate then waits 8 to 16 s. On slower disks, every request times out anyway.
SLOWDOWN_MAX: Final = 8


class ElectionClock:
    """Decides which ticks reach raft."""

    def __init__(self) -> None:
        self.vote_write: Write | None = None  # the newest write of a term or vote, until it is on disk
        self._slowdown = 1
        self._late_term = 0
        self._ticks = 0

    def on_late_vote(self, term: int) -> None:
        if term > self._late_term:
            self._late_term = term
            self._slowdown = min(2 * self._slowdown, SLOWDOWN_MAX)

    def tick(self, *, has_leader: bool, has_voted: bool) -> bool:
        """Return whether this tick counts."""
        if has_leader:
            self._slowdown = 1
            return True
        self._ticks += 1
        return self.vote_write is None and (not has_voted or self._ticks % self._slowdown == 0)
