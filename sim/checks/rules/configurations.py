"""The voters and learners at each index of the log.

Rules
  * All members have the same configuration at an index, whether they got there by entries or by a snapshot.
  * The store has the configuration of its index. Only upstream's programs read it.
  * A change concerns only the member that it names.
  * Each quorum that elects or commits overlaps each quorum of the newest committed configuration.
"""

import json
from bisect import bisect_right
from collections.abc import Iterable, Set
from typing import NamedTuple

from etcdkit.base.invariant import InvariantError
from etcdkit.pb import raft_pb2
from etcdkit.pb.raft_values import ConfState, Entry


class Configuration(NamedTuple):
    voters: frozenset[int]
    learners: frozenset[int]


def is_quorum(members: Iterable[int], voters: Set[int]) -> bool:
    return 2 * len(voters & set(members)) > len(voters)


def do_quorums_overlap(first: Set[int], second: Set[int]) -> bool:
    return (len(first) // 2 + 1) + (len(second) // 2 + 1) > len(first | second)


class Configurations:
    """Those of one cluster, as far as any member has applied them."""

    def __init__(self) -> None:
        self._indexes = [0]  # of the changes, ascending
        self._configurations = [Configuration(frozenset(), frozenset())]

    def get(self, index: int) -> Configuration:
        return self._configurations[bisect_right(self._indexes, index) - 1]

    def has_change(self, after: int, up_to: int) -> bool:
        return bisect_right(self._indexes, after) < bisect_right(self._indexes, up_to)

    def note_change(self, member: int, entry: Entry, state: ConfState) -> None:
        if entry.index > self._indexes[-1]:
            old, new = self._configurations[-1], _read(state)
            changed = (old.voters ^ new.voters) | (old.learners ^ new.learners)
            if changed - {raft_pb2.ConfChange.FromString(entry.data).node_id}:
                raise InvariantError(f"{member} went from {old} to {new} by entry {entry.index}")
            self._indexes.append(entry.index)
            self._configurations.append(new)
        self.check(member, entry.index, state)

    def check(self, member: int, index: int, state: ConfState) -> None:
        if _read(state) != self.get(index):
            raise InvariantError(f"{member} has {_read(state)} at index {index}, others {self.get(index)}")

    def check_stored(self, member: int, index: int, stored: bytes | None) -> None:
        fields = json.loads(stored or b"{}")
        found = Configuration(frozenset(fields.get("voters", ())), frozenset(fields.get("learners", ())))
        if found != self.get(index):
            raise InvariantError(f"{member} has stored {found} at index {index}, others have {self.get(index)}")

    def check_overlap(self, member: int, voters: Set[int], committed: int) -> None:
        newest = self.get(committed).voters
        if not do_quorums_overlap(voters, newest):
            raise InvariantError(f"{member} counts {sorted(voters)}, but {sorted(newest)} are committed at {committed}")


def _read(state: ConfState) -> Configuration:
    return Configuration(frozenset(state.voters), frozenset(state.learners))
