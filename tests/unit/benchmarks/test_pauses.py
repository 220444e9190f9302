"""The scenario for pauses does all its work on a real member."""

from pathlib import Path

import pytest

from benchmarks import large, pauses
from benchmarks.member import Contender
from benchmarks.scenario import Workbench

pytestmark = [pytest.mark.slow(order=5), pytest.mark.full]


@pytest.mark.needs("h2load")
def test_each_row_gets_a_figure(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(large, "PAUSE_SECONDS", 0.0)
    monkeypatch.setattr(pauses, "REMOVAL_SECONDS", 0.0)
    scenario = pauses.LoopPauses(millions=1, target_ms=20.0)
    samples = scenario.measure(Workbench(tmp_path, quick=True), Contender.OURS)

    assert list(samples) == [row.name for row in scenario.rows]
