"""What clients were promised about their leases, and which renewals of leaders stand behind that."""

import math
from collections import defaultdict
from collections.abc import Callable
from typing import NamedTuple

from etcdkit.raft.constants import LEADER
from etcdkit.raft.raft import Raft


class BackedRenewal(NamedTuple):
    time: float
    term: int
    ttl: float  # what the leader's last confirmation allows it to promise


class LeasePromises:
    """Those of one cluster. Times are virtual."""

    def __init__(self) -> None:
        self._rounds: dict[int, float] = {}  # by term: when the newest round began that has confirmed its leader
        self.renewals: defaultdict[int, list[BackedRenewal]] = defaultdict(list)  # by lease
        self._ends: defaultdict[int, dict[int, float]] = defaultdict(dict)  # by lease and term
        self.nodes: dict[int, Raft] = {}  # by member: that of its latest process

    def note_confirmed(self, term: int, began_at: float) -> None:
        self._rounds[term] = max(self._rounds.get(term, began_at), began_at)

    def find_last_round(self, is_counted: Callable[[int], bool] = lambda term: True) -> float:
        """Return when the newest round began that has confirmed the leader of a term that counts."""
        return max([began_at for term, began_at in self._rounds.items() if is_counted(term)], default=-math.inf)

    def still_leads(self, member_id: int, term: int) -> bool:
        """Return whether a member takes itself for the leader of `term`. A crashed one does until its restart."""
        node = self.nodes.get(member_id)
        return node is None or (node.role, node.term) == (LEADER, term)

    def add(self, lease: int, term: int, end: float) -> None:
        ends = self._ends[lease]
        ends[term] = max(ends.get(term, end), end)

    def find_end(self, lease: int, term: int) -> float:
        """Return until when the leader of `term` must keep a lease. It cannot know what later leaders promise."""
        return max([end for promised_in, end in self._ends[lease].items() if promised_in <= term], default=-math.inf)
