"""Compares the roles that the members give each other. With different voters, a minority can commit writes.

A role only changes from learner to voter. So a member that lists a learner is either behind one that lists a voter, or
it disagrees. Their applied indexes tell which.
"""

from collections.abc import Sequence
from dataclasses import dataclass
from itertools import permutations


@dataclass(frozen=True, slots=True, kw_only=True)
class RoleView:
    """The roles that one member has listed, at some moment between two applied indexes."""

    name: str
    applied_before: int
    applied_after: int
    voter_ids: frozenset[int]
    learner_ids: frozenset[int]


@dataclass(frozen=True, slots=True, kw_only=True)
class RoleDifference:
    member_id: int
    as_voter: RoleView
    as_learner: RoleView

    @property
    def is_certain(self) -> bool:
        """Whether no promotion in progress explains it."""
        return self.as_learner.applied_before >= self.as_voter.applied_after


def find_differences(views: Sequence[RoleView]) -> list[RoleDifference]:
    return [
        RoleDifference(member_id=member_id, as_voter=one, as_learner=other)
        for one, other in permutations(views, 2)
        for member_id in sorted(one.voter_ids & other.learner_ids)
    ]
