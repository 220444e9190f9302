"""The failover rows and their chart."""

import xml.etree.ElementTree as ElementTree

import pytest

from benchmarks import messages, report
from benchmarks.charts import Timeline, latency_chart
from benchmarks.failover import KILLED, PAUSED, Failover, Put, check_applied_once
from benchmarks.failover_chart import longest_of_intervals
from benchmarks.member import Contender
from benchmarks.process import BenchError
from benchmarks.runner import Result, Run
from benchmarks.scenario import Sample, Workbench, asking

pytestmark = pytest.mark.slow(order=5)


@pytest.mark.full
def test_a_paused_leader_costs_an_election_timeout(tmp_path):
    (sample,) = Failover(fault=PAUSED, size=3).measure(Workbench(tmp_path), Contender.OURS).values()

    assert sample.value > 500


def test_lost_and_repeated_puts_fail_the_measurement(tmp_path):
    with Workbench(tmp_path).fresh_member(Contender.ETCD) as member, asking(member) as channel:
        puts = [Put(b"k", 0, 0, False), Put(b"failed", 0, 0, True)]
        with pytest.raises(BenchError, match="lost puts: 1"):
            check_applied_once(member, puts)
        for _ in range(2):
            channel.unary(messages.PUT_PATH, messages.put(b"k"))
        with pytest.raises(BenchError, match="applied twice: 1"):
            check_applied_once(member, puts)


@pytest.mark.parametrize("failed", [0, 1])
def test_a_failed_request_in_any_round_misses_the_target(failed):
    result = Result(row=Failover(fault=KILLED, size=3).rows[0])
    result.samples[Contender.OURS] = [Sample(value=140, failed=count) for count in (0, failed, 0)]
    result.samples[Contender.ETCD] = [Sample(value=7000, failed=8)] * 3
    run = Run(rounds=3, results=[result])

    assert result.reached == (not failed)
    assert report.table(run)[1][-1] == f"{failed} / 24"
    assert f"| 0.020 | {failed} / 24 |" in report.failover_document(run)


def test_the_chart_shows_the_longest_put_of_each_interval_on_a_logarithmic_scale():
    puts = [Put(b"", 0, seconds, seconds == 1) for seconds in (0.002, 0.01, 0.1, 1)]
    chart = latency_chart("", "", [Timeline("a < b", longest_of_intervals(puts), [])], -0.5)
    low, middle, high = (float(dot.attrib["cy"]) for dot in ElementTree.fromstring(chart).findall(".//{*}circle"))

    assert low - middle == pytest.approx(middle - high) and low > high
    assert chart.count("failed") == 1
