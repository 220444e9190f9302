"""The storms and the tool's other loads, at a fiftieth of their size."""

import pytest

from benchmarks.member import Contender
from benchmarks.scenario import Workbench
from benchmarks.storms import STORMS, TOOL, Storm
from tests.support.machine import need

pytestmark = [pytest.mark.slow(order=5), pytest.mark.full]


@pytest.fixture(autouse=True)
def tool():
    need("benchmark", lambda: TOOL if TOOL.exists() else None)


def test_a_storm_gives_all_its_rows(tmp_path):
    samples = STORMS[0].measure(Workbench(tmp_path, quick=True), Contender.OURS)

    assert set(samples) == {row.name for row in STORMS[0].rows}
    assert samples["storm-lists-time"].failed == samples["storm-lists-killed"].value == 0
    assert samples["storm-lists-memory"].value > 10


def test_refused_requests_are_counted_for_each_connection(tmp_path):
    storm = Storm(name="huge", title="too large", arguments=("put", "--val-size=1800000"), clients=1)

    assert storm.measure(Workbench(tmp_path, quick=True, storm_factor=3), Contender.OURS)["storm-huge-time"].failed == 6
