"""The load of the last minute, by client and by prefix.

Time is cut into slots, and each slot has one table of clients and one of prefixes for each depth. A table that is full
keeps its largest rows, so memory is bounded under any load. What it drops is still in the slot's total.

The first requests of each second are all counted. Of the later ones fewer and fewer are picked, at random, and each
counts for those that are skipped. Large requests, answers and batches of events are all counted: they are too rare.
"""

import math
import random
from collections.abc import Callable
from typing import Final

from etcdkit.api.traffic.visit import LoadRow

SLOT_SECONDS: Final = 10
# A whole minute, and the slot that is being filled.
SLOTS: Final = 7
# Enough for Kubernetes' /registry/GROUP/KIND/NAMESPACE/.
DEPTH_MAX: Final = 4
# With these two, all tables together take less than 10 MB.
ROWS_MAX: Final = 512
PREFIX_BYTES_MAX: Final = 128
# After so many samples in one second, they become rarer by the factor: 100,000 requests give about 400 samples.
SAMPLES_PER_STEP: Final = 100
STEP_FACTOR: Final = 8
# From this size on, counting costs little beside sending.
LARGE_BYTES: Final = 32 * 1024
# The first table is that of the clients; the others have the number of their depth.
CLIENTS: Final = 0

# (address, user) of a client; (key space, prefix) of a prefix, where the key space of v3 is "".
type RowKey = tuple[str, bytes]
type Table = dict[RowKey, LoadRow]


class RequestSampler:
    """Picks the requests to count."""

    def __init__(self) -> None:
        self._skips = 0
        self._weight = 1
        self._samples = 0

    def take_weight(self) -> int:
        """Return for how many requests this one counts; mostly 0 under load."""
        if self._skips:
            self._skips -= 1
            return 0
        weight = self._weight
        self._samples += 1
        if self._samples % SAMPLES_PER_STEP == 0:
            self._weight *= STEP_FACTOR
        if self._weight > 1:
            # A geometric distribution: as if a die was thrown for each request, so no pattern of requests is missed.
            self._skips = int(math.log(1.0 - random.random()) / math.log(1.0 - 1.0 / self._weight))
        return weight

    def reset(self) -> None:
        """Begin a new second."""
        self._skips, self._weight, self._samples = 0, 1, 0


class LoadSlot:
    """The load of SLOT_SECONDS."""

    def __init__(self, number: int) -> None:
        self.number = number
        self.total = LoadRow()
        self.is_sampled = False
        self.tables: list[Table] = [{} for _ in range(DEPTH_MAX + 1)]


class RecentLoad:
    """The slots of the last minute."""

    def __init__(self, clock: Callable[[], float]) -> None:
        self._clock = clock
        self._began = clock()
        self._slots = [LoadSlot(0)]

    def count(self, client: RowKey, space: str, key: bytes, request: LoadRow, weight: int) -> list[LoadRow]:
        """Count a request `weight` times. Return its rows, to which the size of the answer is added later."""
        slot = self.current_slots()[-1]
        slot.is_sampled = slot.is_sampled or weight > 1
        rows = [slot.total, _find_row(slot.tables[CLIENTS], client)]
        if key and key != b"\0":  # a range of all keys begins there
            key, end = key[:PREFIX_BYTES_MAX], 0
            for depth in range(1, DEPTH_MAX + 1):
                end = key.find(b"/", end or 1) + 1 or end  # a slash at the start ends no folder
                rows.append(_find_row(slot.tables[depth], (space, key[:end] if end else key)))
        for row in rows:
            row.add(request, weight)
        return rows

    def current_slots(self) -> list[LoadSlot]:
        """Return the slots that are not too old; the last one is that of the present."""
        number = int(self._clock() - self._began) // SLOT_SECONDS
        if number != self._slots[-1].number:
            self._slots = [slot for slot in self._slots if slot.number > number - SLOTS] + [LoadSlot(number)]
        return self._slots

    def seconds(self) -> float:
        """Return the time that the current slots cover."""
        oldest = max(0, self.current_slots()[-1].number - SLOTS + 1)
        return max(1.0, self._clock() - self._began - oldest * SLOT_SECONDS)


def _find_row(table: Table, key: RowKey) -> LoadRow:
    row = table.get(key)
    if row is None:
        if len(table) >= ROWS_MAX:
            kept = largest(table, False)[: ROWS_MAX // 4] + largest(table, True)[: ROWS_MAX // 4]
            table.clear()
            table.update(kept)
        row = table[key] = LoadRow()
    return row


def largest(table: Table, by_bytes: bool) -> list[tuple[RowKey, LoadRow]]:
    """Return the rows in falling order of their requests or their bytes."""
    if by_bytes:
        return sorted(table.items(), key=lambda item: -item[1].bytes_received - item[1].bytes_sent)
    return sorted(table.items(), key=lambda item: -item[1].requests)
