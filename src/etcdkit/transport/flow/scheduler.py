"""A queue for work that needs the event loop's time, such as large reads.

It alternates between two choices. The lightest item is the one whose connection had least work queued with it: so a
modest client does not wait behind a flood. The oldest item makes sure that none starves.
"""

from collections import OrderedDict
from heapq import heapify, heappop, heappush


class FairQueue[Item]:
    """Items of many connections, each with a cost in any unit."""

    def __init__(self) -> None:
        self._items: OrderedDict[int, tuple[Item, object, int]] = OrderedDict()  # with connection and cost, by number
        self._by_weight: list[tuple[int, int]] = []  # a heap of (weight, number); also of items that were taken
        self._costs: dict[object, int] = {}  # Invariant: the sum over a connection's items, above 0.
        self._next_number = 0
        self._is_oldest_next = False

    def __len__(self) -> int:
        return len(self._items)

    def add(self, item: Item, connection: object, cost: int) -> None:
        assert cost > 0
        self._next_number += 1
        self._costs[connection] = self._costs.get(connection, 0) + cost
        self._items[self._next_number] = (item, connection, cost)
        heappush(self._by_weight, (self._costs[connection], self._next_number))

    def take_next(self) -> Item:
        number = next(iter(self._items)) if self._is_oldest_next else self._take_lightest()
        self._is_oldest_next = not self._is_oldest_next
        item, connection, cost = self._items.pop(number)
        self._costs[connection] -= cost
        if not self._costs[connection]:
            del self._costs[connection]
        if len(self._by_weight) > 2 * len(self._items):
            self._by_weight = [entry for entry in self._by_weight if entry[1] in self._items]
            heapify(self._by_weight)
        return item

    def take_all(self) -> list[Item]:
        return [self.take_next() for _ in range(len(self))]

    def _take_lightest(self) -> int:
        while True:
            _, number = heappop(self._by_weight)
            if number in self._items:
                return number
