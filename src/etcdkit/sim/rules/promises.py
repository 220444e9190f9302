"""What clients were promised about their leases, and which renewals of leaders stand behind that."""

from __future__ import annotations

import math
from collections import defaultdict
from typing import NamedTuple

from etcdkit.sim.requests import ClientOperation, Renew


class BackedRenewal(NamedTuple):
    time: float
    term: int
    ttl: float  # what the leader's last confirmation allows it to promise
    is_by_replaced_leader: bool


class LeasePromises:
    """Those of one cluster. Times are virtual."""

    def __init__(self) -> None:
        self.confirmed_at = -math.inf  # when the newest round began that has confirmed any leader
        self.renewals: defaultdict[int, list[BackedRenewal]] = defaultdict(list)  # by lease
        self._ends: defaultdict[int, dict[int, float]] = defaultdict(dict)  # by lease and term

    def add(self, lease: int, term: int, end: float) -> None:
        ends = self._ends[lease]
        ends[term] = max(ends.get(term, end), end)

    def is_from_replaced_leader(self, operation: ClientOperation) -> bool:
        """Return whether a replaced leader has renewed the lease of this keep-alive while its client waited."""
        assert isinstance(operation.request, Renew)
        return any(
            renewal.is_by_replaced_leader and operation.asked_at <= renewal.time <= operation.answered_at
            for renewal in self.renewals[operation.request.lease]
        )

    def find_end(self, lease: int, term: int) -> float:
        """Return until when the leader of `term` must keep a lease. It cannot know what later leaders promise."""
        return max([end for promised_in, end in self._ends[lease].items() if promised_in <= term], default=-math.inf)
