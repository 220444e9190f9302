"""Trace of a run: one line per event, in fixed columns (sim/README.md).

The same seed gives the same lines.

time in ms   member   what      details
  1234.567   3        crash     power
"""

import hashlib
from collections import Counter

from sim.world.clock import Schedule


class Trace:
    """The lines of one run."""

    def __init__(self, schedule: Schedule) -> None:
        self._schedule = schedule
        self.names: dict[int, int] = {}  # short numbers for members whose ids are long
        self._records: list[tuple[float, int, str, str]] = []
        self.counts: Counter[str] = Counter()  # how often each kind of event happened

    def add(self, member: int, what: str, details: str = "") -> None:
        """Record an event of a member (0: of the whole cluster)."""
        self.counts[what] += 1
        self._records.append((self._schedule.now, member, what, details))

    def lines(self, last: int | None = None) -> list[str]:
        """Return the lines, or the `last` of them."""
        records = self._records if last is None else self._records[-last:]
        return [
            self._shorten(f"{time * 1000:12.3f} {member or '-':>2} {what:<9} {details}")
            for time, member, what, details in records
        ]

    def _shorten(self, line: str) -> str:
        for member_id, number in self.names.items():
            line = line.replace(str(member_id), str(number))
        return line

    def digest(self) -> str:
        """Return a hash of all lines: it is equal if and only if two runs are the same."""
        return hashlib.sha256("\n".join(self.lines()).encode()).hexdigest()
