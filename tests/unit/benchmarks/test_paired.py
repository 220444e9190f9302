"""The paired measurement: which side is the numerator, and where its processes run."""

import os
from dataclasses import dataclass

import pytest

from benchmarks import catalogue, paired
from benchmarks.member import OUR_FLAGS_VARIABLE, Contender
from benchmarks.requests import H2loadWrites
from benchmarks.scenario import Sample, Workbench


@dataclass(frozen=True, kw_only=True)
class KnownCosts(H2loadWrites):
    """Runs the real load, and then reports 30 us for the member with the extra flag, and 20 us for the other."""

    def measure_on(self, bench, server):
        assert super().measure_on(bench, server)[self.row.name].server_cpu_us > 0
        assert len(os.sched_getaffinity(server.pid)) == 1
        return {self.row.name: Sample(value=1, server_cpu_us=30 if "--max-wals=7" in server.process.args else 20)}


@pytest.mark.slow
@pytest.mark.needs("h2load")
def test_a_side_that_needs_more_cpu_has_a_ratio_below_one_in_both_orders(tmp_path, monkeypatch):
    monkeypatch.setenv("ETCDKIT_REFERENCE_BIN", str(Contender.OURS.executable.parent))
    monkeypatch.setenv(OUR_FLAGS_VARIABLE, "--max-wals=7")
    puts, cores = catalogue.PUTS[0], os.sched_getaffinity(0)
    scenario = KnownCosts(row=puts.row, shape=puts.shape, path=puts.path, message=puts.message)

    ratios = [paired.measure_round(Workbench(tmp_path, quick=True), scenario, order) for order in paired.ORDERS]

    assert ratios == [20 / 30, 20 / 30]
    assert os.sched_getaffinity(0) == cores
    assert list(tmp_path.iterdir()) == []


def test_a_gain_and_an_equal_loss_cancel_out():
    assert paired.summarize([2, 0.5]) == "1.000 (0.250 to 4.000)"
    assert paired.summarize([0.97, 0.97, 0.97]) == "0.970 (0.970 to 0.970)"


def test_one_round_is_refused(capsys):
    with pytest.raises(SystemExit):
        paired.parse(["txn", "--rounds=1"])

    assert "one round has no spread" in capsys.readouterr().err
