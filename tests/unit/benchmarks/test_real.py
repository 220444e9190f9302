"""The rows with the load of real clusters: they measure, and their tables have a place in the document."""

import shutil

import pytest

from benchmarks import catalogue, manual, pictures, report
from benchmarks.clients.protocol import PacedJob
from benchmarks.distance import Distance
from benchmarks.member import OUR_FLAGS_VARIABLE, Contender, member_command
from benchmarks.messages import TXN_PATH
from benchmarks.real import LargeValues, Paced, WatchDelay
from benchmarks.runner import Result, Run
from benchmarks.scenario import Sample, Workbench

pytestmark = pytest.mark.slow(order=5)


@pytest.mark.needs("binding")
def test_the_paced_load_is_what_the_docs_say():
    from benchmarks.clients.paced import plan

    job = PacedJob(addresses=[], tls_files=[], connections=60, requests_per_second=200, requests=3_000)
    warm_up, measured = plan(job)
    sizes = [len(request.message) for request in measured if request.path == TXN_PATH]

    assert (len(warm_up), len(sizes)) == (300, 1_500)
    assert 1_000 < min(sizes) < 1_200 and 7_900 < max(sizes) < 8_100
    assert measured[-1].due_seconds == pytest.approx(15, rel=0.05)
    assert len({request.connection for request in measured}) == 60


@pytest.mark.full
@pytest.mark.parametrize(
    "scenario",
    [Paced(), LargeValues(kilobytes=1, keys=30_000, requests=500), WatchDelay(has_tls=True)],
    ids=["paced", "two-pages", "delay"],
)
def test_each_row_gets_a_figure(tmp_path, scenario):
    """A scenario raises if a response, an event, a revision or a listed key is missing."""
    samples = scenario.measure(Workbench(tmp_path, quick=True), Contender.OURS)

    assert list(samples) == [row.name for row in scenario.rows]
    assert all(sample.value > 0 for name, sample in samples.items() if "idle" not in name)


def test_no_request_at_a_distance_is_faster_than_a_round_trip(tmp_path):
    samples = Distance().measure(Workbench(tmp_path, quick=True), Contender.OURS)

    assert list(samples) == [row.name for row in Distance.rows]
    assert all(sample.value >= 10 for sample in samples.values())


def test_our_flags_reach_only_our_members(tmp_path, monkeypatch):
    monkeypatch.setenv(OUR_FLAGS_VARIABLE, "--log-outputs={folder}/out --pre-vote")
    monkeypatch.setenv("ETCDKIT_REFERENCE_BIN", str(Contender.OURS.executable.parent))
    ours, theirs = (
        member_command(one, tmp_path, name="a", port=1, peer_ports={"a": 2}) for one in (Contender.OURS, Contender.ETCD)
    )

    assert ours == [*theirs, f"--log-outputs={tmp_path}/out", "--pre-vote"]


def test_tables_and_chart_are_written_into_the_document(tmp_path):
    groups = list(catalogue.GROUPS)
    run = Run(rounds=1, results=[Result(row=row) for one in catalogue.select(groups) for row in one.rows])
    for result in run.results:
        result.samples[Contender.OURS] = [Sample(value=40_000.0, server_cpu_us=25.0)]
        result.samples[Contender.ETCD] = [Sample(value=10_000.0, server_cpu_us=125.0)]
    path = shutil.copy(manual.RESULTS, tmp_path / "benchmarks.md")
    for part in report.documents(run, ["machine: one"]):
        report.write_document(path, part)
    text, chart = path.read_text(), pictures.draw(run)

    assert text.count("| paced: latency, p50 | 40,000 | 10,000 |") == 1
    assert "| writes | 40,000 | 125.0 | 5.0 |" in text
    assert ">0.25<" in chart and ">4.00<" in chart, "more of a cost is worse, more of a rate is better"
