"""One seed: the same every time, and each way to fail says what is wrong."""

from dataclasses import replace

import pytest

from sim.faults.planted import Faults
from sim.runs.cluster import Fault, Run, run_seed
from sim.settings import CRASH
from sim.world.cluster import SimulatedCluster
from tests.unit.sim.worlds import CALM

SHORT = replace(CALM, chaos_seconds=3.0)


def test_a_calm_world_has_no_fault_and_a_trace() -> None:
    outcome = run_seed(1, settings=SHORT)
    assert outcome.fault == "" and outcome.tail == []
    assert outcome.operations > 10 and outcome.events > 500 and outcome.counts["leader"] >= 3
    assert outcome.digest == run_seed(1, settings=SHORT).digest


def test_a_fault_comes_with_the_end_of_the_trace() -> None:
    outcome = run_seed(1, settings=SHORT, faults=Faults(acknowledges_early=True), tail_lines=7)
    assert "wrong revision" in outcome.fault and len(outcome.tail) == 7


def test_an_exception_of_a_member_is_a_fault() -> None:
    world = replace(SHORT, troubles=(CRASH,), trouble_seconds=0.3)
    faults = [run_seed(seed, settings=world, faults=Faults(forgets_index=True)).fault for seed in range(5)]
    assert any("FailedMember" in fault for fault in faults), faults


def test_waiting_for_ever_is_a_fault() -> None:
    run = Run(1, settings=SHORT)
    with pytest.raises(Fault, match="nothing within 30 s of peace"):
        run._wait("nothing", lambda: False)


@pytest.mark.slow
def test_a_cluster_that_cannot_heal_is_a_fault(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(SimulatedCluster, "leader", lambda self: None)
    assert run_seed(1, settings=SHORT).fault == "no leader within 30 s of peace"
