"""`make sim` prints how many seeds reach each rare state."""

from dataclasses import replace

import pytest

from sim import __main__ as command
from sim.faults.cues import Rare
from sim.runs.cluster import Outcome

GOOD = Outcome(seed=0, fault="", digest="", tail=[], events=0, operations=0, counts={}, rare_states=frozenset(Rare))


@pytest.mark.parametrize(
    ("seeds", "missed", "status"), [(2000, (), 0), (1999, (Rare.RETRY,), 0), (2000, (Rare.RETRY,), 1)]
)
def test_it_fails_if_2000_seeds_miss_a_rare_state(monkeypatch, capsys, seeds, missed, status):
    outcome = replace(GOOD, rare_states=GOOD.rare_states.difference(missed))
    monkeypatch.setattr(command, "run_seeds", lambda chosen, processes: [outcome] * len(chosen))

    assert command.main([f"--seeds={seeds}"]) == status
    assert f"{0 if missed else seeds:5}  {Rare.RETRY}\n" in capsys.readouterr().out
