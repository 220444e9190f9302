"""A torn write keeps two membership changes, and loses the commit index after them."""

import pytest

from etcdkit.storage.wal.segment import SECTOR_BYTES
from sim.world import process
from tests.sim.scripted import ScriptedRun, script
from tests.sim.steps import add_voter, catch_up_and_tear


@script(value_bytes=3 * SECTOR_BYTES)
def two_of_five_campaign(run):
    leader, torn, other = run.wait_idle()
    run.cluster.crash(torn.member_id, power=False)
    add_voter(run, leader)
    add_voter(run, leader)
    run.cluster.crash(other.member_id, power=False)
    put = run.ask(leader, run.new_put())
    torn = catch_up_and_tear(run, leader, torn.member_id, put.request.value)
    other = run.restart(other)
    run.isolate(torn, other)
    run.sleep(0.2)
    run.campaign(torn)
    run.sleep(1.0)


@pytest.mark.parametrize("seed", range(3))
def test_two_of_five_voters_elect_no_leader(seed):
    assert ScriptedRun(two_of_five_campaign, seed).find_fault() == ""


def test_they_do_if_the_start_trusts_the_hard_state(monkeypatch):
    monkeypatch.setattr(process, "complete_hard_state", lambda wal, stored, entries, snapshot_term: stored)

    assert "has membership changes at" in ScriptedRun(two_of_five_campaign, 0).find_fault()
