"""The rules of the comparison, on made-up measurements."""

import pytest

from tests.compare.probes import longest_wait
from tests.compare.scenarios import SCENARIOS, Intended, find_intended, select
from tests.compare.verdict import INTENDED, NEVER, NOT_RUN, OK, WORSE, Outcome, Round, judge

FAST, DOWN = Outcome({"put": 1}), Outcome({"put": NEVER})
LOSS = Outcome({"put": 1}, {"loss"})
BROKEN = Outcome(error="it did not start")
SAME, OUTAGE = Round(FAST, FAST), Round(FAST, DOWN)


def play(*rounds, intended=None):
    """Return the verdict's word and how many rounds it took. The last round repeats."""
    played = []
    for each in [*rounds, *[rounds[-1]] * 10]:
        played.append(each)
        if verdict := judge(played, intended):
            assert verdict.passes == (verdict.word not in (WORSE, NOT_RUN))
            return verdict.word, len(played)
    raise AssertionError("no verdict")


@pytest.mark.parametrize(("previous", "longest_equal"), [(0, 3), (0.5, 4), (2, 7), (15, 33)])
def test_a_wait_must_be_clearly_longer(previous, longest_equal):
    def verdict(seconds):
        return play(Round(Outcome({"put": previous}), Outcome({"put": seconds})))

    assert verdict(0) == verdict(longest_equal) == (OK, 1)
    assert verdict(longest_equal + 0.1) == verdict(NEVER) == (WORSE, 4)


def test_what_the_previous_release_cannot_do_is_not_asked():
    assert play(Round(DOWN, DOWN)) == play(Round(DOWN, FAST)) == play(Round(LOSS, LOSS)) == (OK, 1)


def test_unlucky_rounds_are_outvoted():
    assert play(OUTAGE, SAME) == (OK, 3)
    assert play(OUTAGE, OUTAGE, OUTAGE, SAME) == (OK, 5)


def test_one_lucky_round_does_not_end_a_suspicion():
    assert play(OUTAGE, SAME, OUTAGE) == play(OUTAGE, Round(DOWN, DOWN), OUTAGE) == (WORSE, 5)


def test_a_symptom_counts_if_it_recurs_and_only_with_the_candidate():
    demoted = Outcome({"put": 1}, symptoms={"demotion"})
    new = Round(FAST, demoted)

    assert play(new) == (WORSE, 4)
    assert play(new, SAME) == (OK, 3)
    assert play(new, Round(demoted, FAST), new) == (OK, 2)
    assert play(Round(demoted, demoted)) == play(Round(demoted, FAST)) == (OK, 1)


def test_a_gain_does_not_make_up_for_an_outage():
    rounds = [Round(Outcome({"put": NEVER, "read": 1}), Outcome({"put": 1, "read": NEVER}))] * 4
    assert judge(rounds).findings == ["read"]


def test_a_wait_that_was_not_measured_is_endless():
    assert play(Round(FAST, Outcome({"read": 1}))) == (WORSE, 4)


def test_one_harm_is_enough():
    assert play(Round(FAST, LOSS), SAME) == (WORSE, 5)
    assert play(Round(FAST, Outcome(harms={"loss"}, error="stalled")), SAME) == (WORSE, 6)


def test_serving_with_a_loss_is_worse_than_refusing():
    assert play(Round(DOWN, LOSS)) == (WORSE, 4)


def test_only_the_same_harm_of_the_previous_release_excuses_one():
    assert play(Round(FAST, LOSS), Round(LOSS, FAST)) == (OK, 2)
    assert play(Round(Outcome({"put": 1}, {"exit"}), LOSS)) == (WORSE, 4)


def test_a_refusal_passes_only_if_it_is_listed():
    assert play(Round(LOSS, DOWN), intended={"put": NEVER}) == (INTENDED, 1)
    assert play(Round(LOSS, DOWN), intended={"read": NEVER}) == (WORSE, 4)
    assert play(SAME, intended={"put": NEVER}) == (OK, 1)
    assert play(Round(FAST, LOSS), intended={"loss": NEVER}) == (WORSE, 4)


@pytest.mark.parametrize(
    "failed", [Round(BROKEN, FAST), Round(FAST, BROKEN), Round(BROKEN, BROKEN), Round(Outcome(), Outcome())]
)
def test_a_scenario_that_cannot_run_does_not_pass(failed):
    assert play(failed) == (NOT_RUN, 3)
    assert play(OUTAGE, failed) == (NOT_RUN, 4)
    assert play(failed, failed, SAME) == (OK, 3)


def test_an_intended_delay_has_a_bound():
    assert play(Round(FAST, Outcome({"put": 20})), intended={"put": 20}) == (INTENDED, 1)
    assert play(Round(FAST, Outcome({"put": 21})), intended={"put": 20}) == (WORSE, 4)


def test_a_recovery_that_fails_with_both_releases_is_no_tie():
    stuck = Outcome({"put": NEVER}, expected={"put"})
    assert play(Round(stuck, stuck)) == (NOT_RUN, 3)
    assert play(Round(stuck, FAST)) == (OK, 1)


def test_a_reason_covers_only_its_release_scenario_and_wait(monkeypatch):
    row = Intended("0.4.*", "directory/old/*", "during: *", NEVER, "why")
    monkeypatch.setattr("tests.compare.scenarios.INTENDED_WAITS", [row])
    waits = ["during: put", "after: put"]
    assert find_intended("0.4.1", "directory/old/two/stays", waits) == {"during: put": row}
    assert not find_intended("0.5.0", "directory/old/two/stays", waits)
    assert not find_intended("0.4.1", "directory/absent/two/stays", waits)


def test_the_wait_is_the_longest_gap_since_the_fault():
    assert longest_wait([(1, 2), (9, 11), (12, 16), (17, 18)], began_at=10, proof_from=13) == 6
    assert longest_wait([(10, 11), (17, 18)], began_at=10, proof_from=13) == 7


def test_early_successes_prove_no_service():
    assert longest_wait([(10, 11), (12, 14)], began_at=10, proof_from=13) == NEVER


def test_scenarios_are_selected_by_parts_of_their_names():
    assert select([]) == list(SCENARIOS)
    assert select(["frozen/*-250", "frozen/disks-250"]) == ["leader/frozen/disks-250ms", "leader/frozen/links-250ms"]
    with pytest.raises(ValueError, match="frozne"):
        select(["frozen", "frozne"])
