"""The run in which volumes vanish and return passes, and finds planted bugs. The start is not compiled."""

import pytest

from etcdkit.base.invariant import InvariantError
from etcdkit.embed.self_repair import start as self_repair
from etcdkit.embed.start import driver, founder_rules
from etcdkit.server.datadir import repairs
from sim.runs.cluster import Run
from sim.runs.volumes import VOLUMES_DIGIT, run_volumes
from sim.world.host import ForceRefusal
from tests.sim.short_runs import run_short, search

pytestmark = pytest.mark.slow


async def ask_nobody(host, facts):
    pass


EVENTS = ("files", "attach", "refuse", "repair", "crash", "wipe", "roll back")
BUGS = {
    "the flags give the ID": (founder_rules, "draw_cluster_id", lambda planned, _: planned.cluster_id, "histories mix"),
    "a served member founds": (founder_rules, "check_never_started", lambda *_: None, "without its volume"),
    "a forced start asks nobody": (driver, "refuse_beside_quorum", ask_nobody, "with --force-new-cluster"),
    "an emptied member joins at once": (driver, "maybe_note_lost_log", lambda *_: False, "with lost entries"),
    "a silent voter is not awaited": (repairs, "find_awaited", lambda *_: "", "with lost entries"),
    "a rollback is not recorded": (self_repair, "record_loss", lambda *_, **__: None, "no loss of entries"),
    "its refusal is not recorded": (ForceRefusal, "save", lambda *_: None, "with --force-new-cluster"),
}


def test_histories_stay_apart_and_all_hosts_serve_again():
    counts = [run_short(run_volumes, seed).counts for seed in range(VOLUMES_DIGIT, 200, 10)]

    assert all(sum(each[event] for each in counts) for event in EVENTS)


@pytest.mark.sample
@pytest.mark.parametrize(("owner", "name", "bug", "fault"), BUGS.values(), ids=BUGS)
def test_a_planted_bug_is_found(monkeypatch, owner, name, bug, fault):
    monkeypatch.setattr(owner, name, bug)
    monkeypatch.setattr("sim.world.hosts.HEALING_SECONDS", 30.0)

    with pytest.raises(InvariantError, match=fault):
        search(run_volumes, VOLUMES_DIGIT)


def test_an_ordinary_seed_has_the_run(monkeypatch):
    def fail(*_, **__):
        raise InvariantError("it has run")

    monkeypatch.setattr(founder_rules, "draw_cluster_id", fail)

    assert "it has run" in Run(VOLUMES_DIGIT).find_fault()
