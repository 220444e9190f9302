"""The records that the rules share. tests/sim/bugs.py shows the rules of a member, with planted bugs."""

from itertools import combinations

import pytest

from etcdkit.base.invariant import InvariantError
from etcdkit.pb.raft_values import ENTRY_CONF_CHANGE, ConfState, Entry
from etcdkit.state.members import Member
from etcdkit.state.members.change import add_change
from sim.checks.rules.attempts import ANY_TERM, Attempts
from sim.checks.rules.configurations import Configurations, do_quorums_overlap, is_quorum
from sim.checks.rules.logs import LeaderLogs

GROUPS = [frozenset(each) for size in range(1, 6) for each in combinations(range(5), size)]


def test_overlap_is_what_a_search_of_all_quorums_finds():
    quorums = {voters: [each for each in GROUPS if each <= voters and is_quorum(each, voters)] for voters in GROUPS}
    for first, second in combinations(GROUPS, 2):
        assert do_quorums_overlap(first, second) == all(a & b for a in quorums[first] for b in quorums[second])


def add(configurations, member, voters):
    data = add_change(Member(id=member, peer_urls=())).SerializeToString()
    configurations.note_change(1, Entry(1, member, ENTRY_CONF_CHANGE, data), ConfState(voters))


def test_voters_may_lag_by_one_change_but_not_by_two():
    configurations = Configurations()
    for member in range(1, 6):
        add(configurations, member, list(range(1, member + 1)))

    configurations.check_overlap(1, {1, 2, 3}, 4)
    with pytest.raises(InvariantError, match=r"counts \[1, 2, 3\]"):
        configurations.check_overlap(1, {1, 2, 3}, 5)
    with pytest.raises(InvariantError, match="at index 9"):
        configurations.check(1, 9, ConfState([1, 2, 3]))
    with pytest.raises(InvariantError, match="by entry 6"):
        add(configurations, 6, [2, 3, 4, 5, 6])


def test_a_leader_has_the_log_that_it_continued():
    logs = LeaderLogs()
    logs.note_term(2, 4, 1)
    logs.note_term(3, 6, 2)
    logs.note_term(4, 5, 2)
    assert [logs.find_term(4, index) for index in range(7)] == [0, 1, 1, 1, 2, 4, 4]

    logs.check_entries(1, 2, [Entry(2, 5, 0, b"a"), Entry(3, 6)])
    with pytest.raises(InvariantError, match="after term 3"):
        logs.check_entries(1, 3, [Entry(4, 7)])
    with pytest.raises(InvariantError, match="other data"):
        logs.check_entries(2, 2, [Entry(2, 5, 0, b"b")])


@pytest.mark.parametrize(("term", "committed_term", "is_lost"), [(3, 4, True), (3, 3, False), (ANY_TERM, 4, False)])
def test_a_retry_needs_a_term_that_the_log_has_passed(term, committed_term, is_lost):
    attempts, entry = Attempts(), Entry(data=b"put")
    assert not attempts.note(1, entry, term, 3)
    if not is_lost:
        with pytest.raises(InvariantError, match="not lost for certain"):
            attempts.note(1, entry, 4, committed_term)
        attempts.note_unsent([entry], term)

    assert attempts.note(1, entry, 4, committed_term)
    with pytest.raises(InvariantError, match="in term 5"):
        attempts.check_appended(2, Entry(5, 9, 0, b"put"))
