"""The decisions of self-repair in every state of a small cluster. The long gate allows more faults among five."""

import os
from pathlib import Path

import pytest

from etcdkit.server.datadir import peers, repairs
from etcdkit.server.datadir.record import RepairRecord
from etcdkit.server.datadir.repairs import RepairStep
from tests.support.server.repair_model import Model, first_state, list_clusters

pytestmark = pytest.mark.slow(order=5)

FAULTS_AMONG_FIVE = int(os.environ.get("ETCDKIT_MODEL_FAULTS", "1"))
MANUAL = Path(__file__).parents[4] / "docs/operate/recovery.md"


@pytest.mark.timeout(300 * FAULTS_AMONG_FIVE**2)
@pytest.mark.parametrize("auto_join", [False, True])
@pytest.mark.parametrize(("size", "faults"), [(3, 3), (5, FAULTS_AMONG_FIVE)])
def test_every_state_is_safe_and_can_serve(size, faults, auto_join):
    model, clusters = Model(size, auto_join=auto_join), list(list_clusters(size, faults))
    if auto_join:  # the flag concerns only members that have lost entries
        clusters = [kinds for kinds in clusters if any(disk.has_lost for disk in first_state(kinds))]

    count = sum(len(model.explore([first_state(kinds)])) for kinds in clusters)

    print(f"{size} members, up to {faults} faulty, auto-join {auto_join}: {len(clusters)} clusters, {count} states")
    assert {RepairStep.FETCH, RepairStep.REPLACE if auto_join else RepairStep.WAIT_FOR_VOTERS} <= model.steps_taken
    for way_out in model.ways_out:
        assert way_out.split(". ")[0] in " ".join(MANUAL.read_text().replace("`", "").split())


def test_two_diverged_members_of_five_confirm_nothing():
    states = Model(5).explore([first_state(["intact", "intact", "diverged", "diverged", "corrupt"])])

    assert any(state[4].is_open and state[4].store == "wrong" for state in states)


def test_it_finds_a_donor_that_is_the_witness_of_its_copy(monkeypatch):
    judge = peers.judge
    monkeypatch.setattr(peers, "judge", lambda local, origin_id, *rest: judge(local, local.member_id, *rest))

    with pytest.raises(AssertionError, match="a wrong store is confirmed"):
        Model(3).explore([first_state(["intact", "diverged", "corrupt"])])


def test_it_finds_a_marker_that_names_only_the_member(monkeypatch):
    monkeypatch.setattr(RepairRecord, "is_log_short", lambda self, member_id, last_index: self.lost_id == member_id)

    with pytest.raises(AssertionError, match="a quorum has its data, and does not serve"):
        Model(3).explore([first_state(["intact", "emptied", "emptied"])])


def test_it_finds_a_member_that_does_not_wait_for_the_voters(monkeypatch):
    monkeypatch.setattr(repairs, "find_awaited", lambda local, voters: "")

    with pytest.raises(AssertionError, match="lacks the acknowledged write"):
        Model(3).explore([first_state(["intact", "lagging", "emptied"])])
