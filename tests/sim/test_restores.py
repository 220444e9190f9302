"""The run with two restores passes, and finds planted bugs. The start is not compiled."""

import pytest

from etcdkit.base.invariant import InvariantError
from etcdkit.embed.start import agreement_rules, choice, restore_rules
from etcdkit.server.bootstrap import restore_record
from sim.runs.cluster import Run
from sim.runs.restores import RESTORES_DIGIT, run_restores
from tests.sim.short_runs import run_short, search

pytestmark = pytest.mark.slow

BUGS = {
    "no agreement": (choice, "_needs_outcome", lambda *_: False, "histories mix|repeats revision"),
    "no raise": (restore_record, "propose_revision", lambda *, bumped, **_: bumped, "repeats revision"),
    "any outcome is taken": (
        agreement_rules,
        "list_offers",
        lambda member_id, unchanged, peers: [
            (peer, outcome) for peer in peers if (outcome := agreement_rules.read_outcome(peer, unchanged))
        ],
        "histories mix",
    ),
    "a late member takes no outcome": (agreement_rules, "list_offers", lambda *_: [], "not all restored members"),
    "a second copy is not seen": (restore_rules, "is_second_copy", lambda *_, **__: False, "both serve alone"),
}


def test_no_restore_repeats_a_revision_or_mixes_histories():
    counts = [run_short(run_restores, seed).counts for seed in range(RESTORES_DIGIT, 60, 10)]

    assert all(sum(each[event] for each in counts) for event in ("restore", "crash"))


@pytest.mark.sample
@pytest.mark.parametrize(("owner", "name", "bug", "fault"), BUGS.values(), ids=BUGS)
def test_a_planted_bug_is_found(monkeypatch, owner, name, bug, fault):
    monkeypatch.setattr(owner, name, bug)
    if name == "list_offers":
        monkeypatch.setattr(agreement_rules, "may_take_at_once", lambda *_: True)
    monkeypatch.setattr("sim.world.hosts.HEALING_SECONDS", 30.0)

    with pytest.raises(InvariantError, match=fault):
        search(run_restores, RESTORES_DIGIT)


def test_an_ordinary_seed_has_the_run(monkeypatch):
    def fail(*_, **__):
        raise InvariantError("it has run")

    monkeypatch.setattr(agreement_rules, "take_step", fail)

    assert "it has run" in Run(RESTORES_DIGIT).find_fault()
