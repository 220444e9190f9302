"""Chooses the id of a lease whose client has named none.

Ids stay below 2**53. Many readers of JSON, such as jq 1.6 and JavaScript, round a larger number, and the rounded id is
often that of another lease.

A process counts up from a random id. So nothing depends on clocks, member ids or stored data, which all can repeat:
after a step of the clock, in another cluster, or after a restore. An id comes twice only if the ranges of two processes
overlap. That chance is about (starts of members) * (leases) / 2**52: one in 4 million for 100 starts and 10 million
leases. Even then, an id that is in use is skipped.

Upstream uses a request id, which has 63 bits. Two of its members count in the same range if their ids end in the same
15 bits.
"""

from collections.abc import Callable
from random import Random
from typing import Final

# The lower half is left to clients that choose their own ids, such as small numbers or times in microseconds.
LEASE_IDS: Final = range(1 << 52, 1 << 53)


class LeaseIds:
    """The lease ids of one process."""

    def __init__(self, random: Random, exists: Callable[[int], bool]) -> None:
        self._random = random
        self._exists = exists
        self._last = random.choice(LEASE_IDS)

    def next_id(self) -> int:
        self._last += 1
        while self._last not in LEASE_IDS or self._exists(self._last):
            self._last = self._random.choice(LEASE_IDS)
        return self._last
