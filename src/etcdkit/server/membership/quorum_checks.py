"""Quorum checks of --strict-reconfig-check: whether the cluster keeps its quorum after a membership change.

    started     after the change, enough voters have published their name
    connected   this member has been connected to enough voters for a while (it counts itself)

A member that was added but never started raises the quorum, but cannot vote: adding another one could stop the cluster.
Learners do not vote and are ignored.

Upstream: membership.IsReadyTo...VotingMember, server/etcdserver/util.go (3.5.33).
"""

from collections.abc import Iterable, Sequence
from typing import Final, NamedTuple, Protocol

from etcdkit.state.members import Member

# Upstream's HealthInterval: a connection younger than this is not trusted yet.
HEALTHY_SECONDS: Final = 5.0


class PeerConnections(Protocol):
    """The peer transport's connections."""

    def active_since(self, member_id: int) -> float | None:
        """Return the loop time since which a member is connected; None if it is not."""


class StartedCount(NamedTuple):
    """The number of started voters after a change, and the quorum."""

    started: int
    quorum: int

    @property
    def is_enough(self) -> bool:
        return self.started >= self.quorum


def voters_of(members: Iterable[Member]) -> list[Member]:
    return [member for member in members if not member.is_learner]


def quorum_of(voters_total: int) -> int:
    return voters_total // 2 + 1


def count_if_added(members: Iterable[Member]) -> StartedCount:
    """Count as if a voter was added. A second member is always allowed, to restore a cluster from one member."""
    voters = voters_of(members)
    started = _started(voters)
    if started == 1 and len(voters) == 1:
        return StartedCount(started, 1)
    return StartedCount(started, quorum_of(len(voters) + 1))


def count_if_removed(members: Iterable[Member], member_id: int) -> StartedCount:
    rest = [member for member in voters_of(members) if member.id != member_id]
    return StartedCount(_started(rest), quorum_of(len(rest)))


def count_if_promoted(members: Iterable[Member]) -> StartedCount:
    """Count as if a learner became a voter. It counts as started, because only a synced learner is promoted."""
    voters = voters_of(members)
    return StartedCount(_started(voters) + 1, quorum_of(len(voters) + 1))


def _started(members: Iterable[Member]) -> int:
    return sum(member.is_started for member in members)


def count_connected(members: Iterable[Member], *, self_id: int, connections: PeerConnections, now: float) -> int:
    """Return how many of `members` have been connected for HEALTHY_SECONDS. This member itself always counts."""
    return sum(member.id == self_id or _is_healthy(connections.active_since(member.id), now) for member in members)


def _is_healthy(since: float | None, now: float) -> bool:
    return since is not None and since < now - HEALTHY_SECONDS


def is_connected_for_adding(voters: Sequence[Member], connected: int) -> bool:
    """Return whether the connected voters are still a quorum after a voter is added that does not run yet."""
    return len(voters) == 1 or connected >= quorum_of(len(voters) + 1)


def is_connected_for_removing(voters: Sequence[Member], connected: int) -> bool:
    """Return whether the connected voters are still a quorum after one of them is removed."""
    return connected - 1 >= 1 + (len(voters) - 1) // 2
