"""The rows for the CPU time of a start and of `etcdctl get`."""

import pytest

from benchmarks.member import OUR_FLAGS_VARIABLE, Contender
from benchmarks.process import BenchError
from benchmarks.scenario import Workbench
from benchmarks.starts import Starts

pytestmark = pytest.mark.slow(order=5)


@pytest.mark.full
def test_both_rows_get_a_figure(tmp_path):
    samples = Starts().measure(Workbench(tmp_path, quick=True), Contender.OURS)

    assert list(samples) == [row.name for row in Starts.rows]
    assert all(sample.value > 0 for sample in samples.values())


def test_a_member_that_does_not_start_gives_no_figure(tmp_path, monkeypatch):
    monkeypatch.setenv(OUR_FLAGS_VARIABLE, "--no-such-flag")

    with pytest.raises(BenchError, match="ended with 2 while starting"):
        Starts().measure(Workbench(tmp_path, quick=True), Contender.OURS)
