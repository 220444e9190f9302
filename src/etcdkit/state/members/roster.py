"""The members that a file knows at one index of the log: evidence of which changes the cluster has accepted."""

from collections.abc import Iterable, Mapping
from contextlib import suppress
from dataclasses import dataclass
from enum import Enum

from etcdkit.state.members.member import Member


class MemberRole(Enum):
    LEARNER = "learner"
    VOTER = "voter"
    REMOVED = "removed"


@dataclass(frozen=True, slots=True, kw_only=True)
class Roster:
    index: int = 0  # up to this entry, `ids` is complete
    ids: frozenset[int] = frozenset()  # all that the cluster has ever accepted
    voter_ids: frozenset[int] = frozenset()  # empty if the roles are unknown
    learner_ids: frozenset[int] = frozenset()

    def find_role(self, member_id: int) -> MemberRole | None:
        if member_id not in self.ids or not self.voter_ids:
            return None
        if member_id in self.voter_ids:
            return MemberRole.VOTER
        return MemberRole.LEARNER if member_id in self.learner_ids else MemberRole.REMOVED


def make_roster(index: int, members: Iterable[Member], removed_ids: Iterable[int]) -> Roster:
    members = list(members)
    voter_ids = frozenset(member.id for member in members if not member.is_learner)
    learner_ids = frozenset(member.id for member in members if member.is_learner)
    ids = voter_ids.union(learner_ids, removed_ids)
    # A store without members, such as that of a backup, says nothing about the entries before its index.
    return Roster(index=index if ids else 0, ids=ids, voter_ids=voter_ids, learner_ids=learner_ids)


def read_roster(index: int, ids: Iterable[int], records: Mapping[bytes, bytes]) -> Roster:
    """Return the roster of a store. `records` are its bucket of members; if one is corrupt, no role is known."""
    members: list[Member] = []
    with suppress(ValueError, KeyError, TypeError):
        members = [Member.from_json(record) for record in records.values()]
    return make_roster(index, members, ids)


def merge_rosters(*rosters: Roster) -> Roster:
    """Return the IDs of all, with the roles of the newest."""
    newest = max(rosters, key=lambda roster: roster.index, default=Roster())
    ids = frozenset(member_id for roster in rosters for member_id in roster.ids)
    return Roster(index=newest.index, ids=ids, voter_ids=newest.voter_ids, learner_ids=newest.learner_ids)
