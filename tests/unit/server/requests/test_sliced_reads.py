"""Large reads take turns, slice by slice, each answered once."""

from collections import deque
from collections.abc import Callable, Generator

import pytest

from etcdkit.base.errors import Canceled, Compacted
from etcdkit.base.host.memory_plan import MemoryPlan
from etcdkit.server.requests.sliced_reads import (
    CANCELLED_AT_ONCE_MAX,
    READS_AT_ONCE_MAX,
    SHORT_SLICES_MAX,
    LargeRead,
    SlicedReads,
)
from etcdkit.state.apply.applier import Result
from etcdkit.state.mvcc.answer import Answer
from etcdkit.state.mvcc.counters import Counters
from etcdkit.transport.flow.budget import Budget
from tests.support.transport.by_hand import MIB, fill, in_use


class Turns:
    """An event loop of which every turn is a call."""

    def __init__(self) -> None:
        self.waiting: deque[Callable[[], None]] = deque()
        self.delivered: list[tuple[int, Result]] = []
        self.slices: list[int] = []
        self.gone: set[int] = set()
        self.budget = Budget(MemoryPlan(128 * MIB), self.waiting.append)
        self.counters = Counters()
        self.reads = SlicedReads(
            lambda kind, step: self.waiting.append(step),
            lambda call_id, result: self.delivered.append((call_id, result)),
            lambda call_id: call_id in self.gone,
            self.counters,
        )

    def start(self, call_id: int, slices: int, *, size: int = 1, cost: int = 1, slice_bytes: int = 0) -> None:
        accounts = self.budget.open_accounts("")
        self.reads.start(
            LargeRead(call_id, accounts, lambda: self.steps(call_id, slices, slice_bytes), size=size, cost=cost)
        )

    def steps(self, call_id: int, slices: int, slice_bytes: int) -> Generator[None, None, Answer]:
        for _ in range(slices):
            self.slices.append(call_id)
            self.counters.listed_bytes += slice_bytes
            yield
        return Answer(call_id, b"")

    def turn(self) -> None:
        for _ in range(len(self.waiting)):
            self.waiting.popleft()()

    def turn_until_quiet(self) -> int:
        turns = 0
        while self.waiting:
            self.turn()
            turns += 1
        return turns

    def call_ids(self) -> list[int]:
        return [call_id for call_id, _ in self.delivered]


def test_a_read_is_one_slice_per_turn() -> None:
    turns = Turns()
    turns.start(1, 3)
    assert turns.slices == [], "nothing happens in the turn that asks"

    assert turns.turn_until_quiet() == 4
    assert (turns.slices, turns.call_ids()) == ([1, 1, 1], [1])


def test_reads_take_turns() -> None:
    turns = Turns()
    turns.start(1, 3)
    turns.start(2, 2)
    turns.turn_until_quiet()

    assert turns.slices == [1, 2, 1, 2, 1]
    assert turns.call_ids() == [2, 1]


def test_many_readers_are_still_one_slice_per_turn() -> None:
    turns = Turns()
    for call_id in range(1, 6):
        turns.start(call_id, 2)
    turns.turn()

    assert turns.slices == [1]


def test_a_mistake_ends_the_read_that_made_it_only() -> None:
    def refuse() -> Generator[None, None, Answer]:
        yield
        raise Compacted

    turns = Turns()
    turns.reads.start(LargeRead(1, turns.budget.common, refuse, size=1, cost=1))
    turns.start(2, 2)
    turns.turn_until_quiet()

    assert [(call_id, type(result)) for call_id, result in turns.delivered] == [(1, Compacted), (2, Answer)]


def test_a_read_may_be_started_when_all_others_are_done() -> None:
    turns = Turns()
    for call_id in (1, 2):
        turns.start(call_id, 1)
        turns.turn_until_quiet()

    assert turns.call_ids() == [1, 2]


def test_a_stop_takes_the_unfinished_and_no_slice_follows() -> None:
    turns = Turns()
    turns.start(1, 1)
    turns.start(2, 5)
    for _ in range(3):
        turns.turn()
    sliced = len(turns.slices)

    assert turns.reads.take_all() == [2]
    turns.turn_until_quiet()
    assert (turns.call_ids(), len(turns.slices)) == ([1], sliced)


def test_only_so_many_answers_are_in_the_making_and_the_others_follow_in_order() -> None:
    turns = Turns()
    readers = list(range(1, READS_AT_ONCE_MAX + 4))
    for call_id in readers:
        turns.start(call_id, 3)
    for _ in range(2 * READS_AT_ONCE_MAX):
        turns.turn()
    assert set(turns.slices) == set(readers[:READS_AT_ONCE_MAX])
    turns.turn_until_quiet()

    assert turns.call_ids() == readers
    assert len(turns.slices) == 3 * len(readers)


def test_a_reader_who_has_gone_costs_no_further_slice() -> None:
    turns = Turns()
    for call_id in range(1, READS_AT_ONCE_MAX + 3):
        turns.start(call_id, 3)
    turns.turn()
    turns.gone = {1, READS_AT_ONCE_MAX + 1}
    turns.turn_until_quiet()

    assert turns.slices.count(1) == 1 and turns.slices.count(READS_AT_ONCE_MAX + 1) == 0
    assert {call_id for call_id, result in turns.delivered if isinstance(result, Canceled)} == turns.gone
    assert len(turns.delivered) == READS_AT_ONCE_MAX + 2


def test_a_stop_takes_those_who_wait_to_begin_too() -> None:
    turns = Turns()
    readers = list(range(1, READS_AT_ONCE_MAX + 3))
    for call_id in readers:
        turns.start(call_id, 3)

    assert turns.reads.take_all() == readers


def test_many_cancelled_reads_end_over_several_turns_and_each_once():
    turns = Turns()
    release = fill(turns.budget, "lists")
    turns.gone = set(range(5 * CANCELLED_AT_ONCE_MAX))
    for call_id in turns.gone:
        turns.start(call_id, 2, size=20 * MIB)

    turns.reads.drop_cancelled()
    assert len(turns.delivered) == CANCELLED_AT_ONCE_MAX
    turns.reads.drop_cancelled()
    release()
    turns.turn_until_quiet()

    assert sorted(turns.call_ids()) == sorted(turns.gone) and not in_use(turns.budget)


def test_reads_without_room_leave_their_places_to_others() -> None:
    turns = Turns()
    release = fill(turns.budget, "lists")
    for call_id in range(1, 11):
        turns.start(call_id, 2, size=20 * MIB)
    turns.start(11, 2, size=MIB)
    turns.turn_until_quiet()
    turns.gone = {10}
    turns.reads.drop_cancelled()
    assert (turns.slices, turns.call_ids()) == ([11, 11], [11, 10])

    release()
    turns.turn_until_quiet()

    assert turns.call_ids()[2:] == list(range(1, 10)) and not in_use(turns.budget)


@pytest.mark.parametrize("cost", [1, 100 * MIB], ids=["underestimated", "known"])
def test_a_short_read_does_not_wait_for_the_places_of_long_ones(cost):
    turns = Turns()
    for call_id in range(1, 2 * READS_AT_ONCE_MAX):
        turns.start(call_id, 20 * SHORT_SLICES_MAX, cost=cost)
    turns.start(0, 6, cost=3 * MIB)
    turns.turn_until_quiet()

    assert turns.call_ids()[0] == 0 and len(turns.delivered) == 2 * READS_AT_ONCE_MAX


def test_an_overestimated_read_needs_room_only_for_what_it_builds():
    turns = Turns()
    fill(turns.budget, "lists")
    turns.start(1, 2, size=0, cost=50 * MIB, slice_bytes=300_000)
    turns.turn_until_quiet()

    assert turns.call_ids() == [1]


def test_reads_that_are_far_larger_than_expected_end_one_after_the_other() -> None:
    turns = Turns()
    turns.budget.reserve.limit_bytes = 0
    for call_id in range(1, 7):
        turns.start(call_id, 200, slice_bytes=MIB)
    peak = 0
    while turns.waiting:
        turns.turn()
        peak = max(peak, turns.budget.lists.used_bytes)

    assert 200 * MIB <= peak <= 200 * MIB + turns.budget.lists.limit_bytes
    assert sorted(turns.call_ids()) == list(range(1, 7)) and len(turns.slices) < 1.5 * 6 * 200
    assert not in_use(turns.budget)


def test_a_range_that_grows_while_its_read_waits_does_not_miss_every_grant():
    turns, sizes = Turns(), []

    def steps():
        sizes.append(3 * MIB + len(sizes))
        yield
        return Answer(1, bytes(sizes[-1]))

    turns.reads.start(LargeRead(1, turns.budget.common, steps, size=0, cost=1))
    for _ in range(3):
        release = fill(turns.budget, "lists")
        turns.turn_until_quiet()
        release()
        turns.turn()  # the read gets its grant, and then others take the rest again

    assert turns.call_ids() == [1]
