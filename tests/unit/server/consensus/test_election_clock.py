"""Late votes slow a member's election clock, but never so that a candidate without a chance always comes first."""

import pytest

from etcdkit.server.consensus.election_clock import ElectionClock


def count_ticks(clock, *, has_voted):
    return sum(clock.tick(has_leader=False, has_voted=has_voted) for _ in range(80))


@pytest.mark.parametrize(("late_votes", "ticks"), [(0, 80), (1, 40), (2, 20), (3, 10), (9, 10)])
def test_the_clock_is_slow_only_in_a_term_with_its_vote_and_until_there_is_a_leader(late_votes, ticks):
    clock = ElectionClock()
    for term in range(1, late_votes + 1):
        clock.on_late_vote(term)

    assert count_ticks(clock, has_voted=True) == ticks
    assert count_ticks(clock, has_voted=False) == 80

    assert clock.tick(has_leader=True, has_voted=True)
    assert count_ticks(clock, has_voted=True) == 80
