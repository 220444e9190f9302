from functools import partial

import pytest

from etcdkit.admin.doctor.split_brain import LogReading, describe_split
from etcdkit.api.dashboard.quorum import Voice, after_addition, after_promotion, after_removal, judge, next_step
from etcdkit.base.display.quorum_advice import RECOVER_QUORUM


def members(*, up: int, down: int = 0) -> list[Voice]:
    return [Voice(f"m{number}", votes=True, answers=number <= up) for number in range(1, up + down + 1)]


@pytest.mark.parametrize(
    ("up", "down", "tone", "text"),
    [
        (3, 0, "good", "Healthy: tolerates 1 failure"),
        (5, 0, "good", "Healthy: tolerates 2 failures"),
        (2, 0, "warn", "Healthy: tolerates 0 failures"),
        (1, 0, "good", "Healthy: single voter, tolerates 0 failures"),
        (2, 1, "warn", "Degraded: m3 does not answer; tolerates 0 more failures"),
        (4, 1, "warn", "Degraded: m5 does not answer; tolerates 1 more failure"),
        (1, 2, "bad", "No quorum: m2 and m3 do not answer. Nothing can be written."),
    ],
)
def test_the_first_sentence(up: int, down: int, tone: str, text: str) -> None:
    assert judge(members(up=up, down=down), has_leader=True) == (tone, text)


def test_what_is_worse_than_a_missing_member() -> None:
    assert judge(members(up=3), has_leader=False).text.startswith("No leader.")
    assert "quota is used up" in judge(members(up=2, down=1), has_leader=True, alarms=["NOSPACE"]).text
    assert "data differ" in judge(members(up=3), has_leader=True, alarms=["NOSPACE", "CORRUPT"]).text


def test_members_behind_a_shared_url_are_neither_healthy_nor_down():
    found = [*members(up=1), *(Voice(name, votes=True, answers=False, is_unknown=True) for name in "ab")]
    text = "Health unknown: other members answer in place of a and b"

    assert judge(found, has_leader=True) == ("warn", text)
    assert judge(found, has_leader=False) == ("bad", f"{text}. No leader is known")
    assert judge(found, has_leader=True, alarms=["NOSPACE"]) == ("bad", f"{text}. Alarm: NOSPACE")


def test_only_a_quorum_that_is_really_lost_gets_the_steps_of_a_recovery():
    few = members(up=1, down=2)

    assert next_step(few, has_committed=False, split="") == f"Start the missing members. {RECOVER_QUORUM}"
    assert next_step(members(up=2, down=1), has_committed=False, split="") == ""
    assert next_step(few, has_committed=True, split="") == ""
    text = "Health unknown: the cluster has a quorum, but m2 and m3 cannot be reached from here"
    assert judge(few, has_leader=True, has_committed=True) == ("warn", text)


def test_a_commit_proves_a_quorum_although_one_member_is_cut_off_and_one_is_out_of_reach():
    leader, cut_off, silent = members(up=2, down=1)
    found = [leader, cut_off._replace(is_cut_off=True), silent]

    text = "Health unknown: the cluster has a quorum, but m3 cannot be reached from here"
    assert judge(found, has_leader=True, has_committed=True) == ("warn", text)
    assert judge(found, has_leader=True, has_committed=False).tone == "bad"


def test_a_removal() -> None:
    three = members(up=3)
    assert after_removal(three, three[0]) == ("warn", "2 members vote. The cluster tolerates 0 failures.")
    broken = members(up=2, down=1)
    assert after_removal(broken, broken[2]).tone == "warn", "the one that is down may go"
    assert after_removal(broken, broken[0]).tone == "bad", "a healthy one may not: one of two would be left"
    alone = members(up=1)
    assert after_removal(alone, alone[0]).text == "It is the only member that votes. It cannot be removed."


def test_learners_do_not_count_until_they_vote() -> None:
    learner = Voice("m4", votes=False, answers=True)
    all_four = [*members(up=3), learner]

    assert judge(all_four, has_leader=True).text == "Healthy: tolerates 1 failure"
    assert after_removal(all_four, learner).text == "It does not vote, so the quorum stays as it is."
    assert after_promotion(all_four, learner).text == "4 members vote. The cluster tolerates 1 failure."


def test_a_new_voter_is_down_at_first() -> None:
    assert (
        after_addition(members(up=3)).text
        == "Until the new member runs: 4 members vote. The cluster tolerates 0 failures."
    )
    assert after_addition(members(up=1)).tone == "bad"


@pytest.mark.parametrize(("other_id", "step"), [(1, "with the same endpoints"), (2, "with each endpoint alone")])
def test_the_step_after_a_split_is_one_that_doctor_accepts(other_id, step):
    reading = partial(LogReading, commit_index=5, has_committed=True)
    readings = [
        reading(endpoint="a", cluster_id=1, member_id=1),
        reading(endpoint="b", cluster_id=other_id, member_id=2),
    ]
    assert step in next_step(members(up=1, down=0), has_committed=True, split=describe_split(readings))
