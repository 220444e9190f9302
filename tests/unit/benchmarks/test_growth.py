"""A real member accepts all that the scenarios for growth send."""

import pytest

from benchmarks.growth import GROWTH, Growth
from benchmarks.member import Contender
from benchmarks.scenario import Workbench

pytestmark = [pytest.mark.slow(order=5), pytest.mark.full]


def test_each_request_gets_a_figure(tmp_path):
    def grow_all(caller, numbers):
        for dimension in GROWTH:
            dimension.grow(caller, numbers)

    requests = dict.fromkeys(request for dimension in GROWTH for request in dimension.requests)
    scenario = Growth("all", 500, grow_all, tuple(requests))

    samples = scenario.measure(Workbench(tmp_path, quick=True), Contender.OURS)

    assert list(samples) == [row.name for row in scenario.rows]
