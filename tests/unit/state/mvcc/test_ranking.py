"""The sort in slices gives the order of Python's stable sort, and bounds each step."""

import random

import pytest

from etcdkit.state.mvcc.answer import SLICE_BYTES, run_steps
from etcdkit.state.mvcc.ranking import Ranking


@pytest.mark.parametrize("is_descending", [False, True])
@pytest.mark.parametrize("limit", [0, 1, 7, 500])
def test_the_order_is_that_of_a_stable_sort(limit, is_descending):
    dice = random.Random(limit)
    for _ in range(30):
        ranking, ranks = Ranking(limit, is_descending), {}
        for _ in range(dice.randrange(20)):
            added = {b"%d" % (len(ranks) + number): dice.randrange(10) for number in range(dice.randrange(30))}
            ranks |= added
            ranking.add(list(added), list(added.values()))
            run_steps(ranking.merge_steps(3))

        expected = sorted(ranks, key=ranks.get, reverse=is_descending)[: limit or None]
        assert run_steps(ranking.take_steps(3))[::-1] == expected


def test_a_step_compares_few_large_values():
    ranking, value = Ranking(0, False), bytes(SLICE_BYTES)
    for _ in range(2):
        ranking.add([b"item"] * 10, [value] * 10)

    assert len(list(ranking.merge_steps(1000))) == 20
