"""What a load measures. tests/unit/cli/etcdctl/command/test_check.py lets it run against a member."""

from collections import Counter
from math import isnan

import pytest

from etcdkit.cli.etcdctl.load import LoadResult


def test_the_figures_are_those_of_successful_requests() -> None:
    result = LoadResult(2.0, [0.1, 0.2, 0.3, 0.4], Counter(failed=3))
    assert (result.per_second, result.slowest_seconds) == (2.0, 0.4)
    assert result.deviation_seconds == pytest.approx(0.1118, abs=1e-4)


def test_without_any_the_deviation_is_not_a_number() -> None:
    result = LoadResult(0.0, [], Counter())
    assert (result.per_second, result.slowest_seconds) == (0.0, 0.0)
    assert isnan(result.deviation_seconds)
