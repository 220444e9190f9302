"""Which member is next, and when none is."""

import pytest

from etcdkit.admin.rolling_defrag import MemberState, choose_next, list_problems, parse_min_free


def member(number: int, *, is_leader: bool = False, problem: str = "") -> MemberState:
    return MemberState(number, f"host{number}:2379", is_leader, 1000, 900, problem)


def test_the_leader_is_the_last_one_even_if_another_one_leads_by_then() -> None:
    members = [member(1, is_leader=True), member(2), member(3)]
    first = choose_next(members, set())
    assert first is not None and first.member_id == 2

    members = [member(1), member(2), member(3, is_leader=True)]
    second = choose_next(members, {2})
    assert second is not None and second.member_id == 1
    last = choose_next(members, {1, 2})
    assert last is not None and last.member_id == 3
    assert choose_next(members, {1, 2, 3}) is None


def test_one_unhealthy_member_is_a_problem_for_all() -> None:
    assert list_problems([member(1), member(2)]) == []
    assert list_problems([member(1), member(2, problem="has no leader")]) == ["member[host2:2379] has no leader"]


@pytest.mark.parametrize(
    ("text", "is_reached"),
    [("10%", True), ("10.1%", False), ("0", True), ("100", True), ("0.1kB", True), ("101B", False), ("1KiB", False)],
)
def test_little_free_space_is_not_worth_it(text: str, is_reached: bool) -> None:
    assert parse_min_free(text).is_reached(member(1)) is is_reached


@pytest.mark.parametrize("text", ["", "-1", "ten", "10 apples", "%", "200%"])
def test_other_sizes_are_refused(text: str) -> None:
    with pytest.raises(ValueError, match="invalid size"):
        parse_min_free(text)


def test_an_endpoint_at_which_two_members_answered_is_a_load_balancer():
    (problem,) = list_problems([member(1), member(2)._replace(endpoint="host1:2379"), member(3)])
    assert problem.startswith("several members answer at host1:2379")
