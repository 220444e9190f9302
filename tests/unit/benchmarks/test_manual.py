"""The charts and tables that runs put into a copy of the manual."""

import shutil
from pathlib import Path
from xml.etree import ElementTree

import pytest

from benchmarks import catalogue, manual
from benchmarks.disk import SIDES
from benchmarks.neighbours import chart
from benchmarks.neighbours.records import Record, append_record
from benchmarks.neighbours.row_run import RowVerdict
from benchmarks.panels import Panel, Rounds, describe_rounds, panel_chart
from benchmarks.runner import Result, Run
from benchmarks.scenario import Sample


@pytest.fixture
def docs(tmp_path, monkeypatch):
    monkeypatch.setattr(manual, "DOCS", shutil.copytree(manual.DOCS, tmp_path / "docs"))
    monkeypatch.setattr(manual, "RESULTS", Path(shutil.copy(manual.RESULTS, tmp_path)))
    return manual.DOCS


@pytest.mark.parametrize(
    ("part", "picture", "cells"),
    [
        ("disk", "disk", "| 200 (100 to 600) | 400 (200 to 1,200) | 600 (300 to 1,800) | 0.50 | 0.33 |"),
        ("full", "full", "| hash, s | 200 (100 to 600) | 400 (200 to 1,200) | 0.50 |"),
        ("", "headline", "| everyday, one core: latency, p50 | 200 (100 to 600) |"),
    ],
)
def test_a_run_writes_its_table_and_a_chart_with_the_rounds_that_ran(docs, part, picture, cells):
    scenarios = catalogue.select([part] if part else list(catalogue.GROUPS))
    run = Run(rounds=5, results=[Result(row=row) for scenario in scenarios for row in scenario.rows])
    for result in run.results:
        for factor, side in enumerate(SIDES, 1):
            result.samples[side] = [Sample(value=factor * value, longest_ms=7) for value in (100, 600, 200)]

    manual.publish(run, ["machine: one"], part)

    assert "median of 3 rounds" in (docs / f"benchmarks/{picture}.svg").read_text()
    assert manual.RESULTS.read_text().count(f"(../docs/benchmarks/{picture}.svg)") == 1
    assert cells in manual.RESULTS.read_text()


def test_a_run_of_the_queue_writes_its_table(docs):
    (scenario,) = catalogue.select(["queue"])
    run = Run(rounds=1, results=[Result(row=row) for row in scenario.rows])
    for result in run.results:
        result.samples.update({SIDES[0]: [Sample(value=500)], SIDES[1]: [Sample(value=200)]})

    manual.publish(run, ["machine: one"], "queue")

    assert "| one job at a time | 500 | 200 | 2.50 |" in manual.RESULTS.read_text()


def test_bars_are_as_long_as_their_medians():
    rows = [[Rounds([1, 9, 2]), Rounds([4])], [Rounds([0]), Rounds([])]]
    drawn = ElementTree.fromstring(panel_chart("title", "", ["a", "b"], [Panel("s", rows)]))
    widths = [float(bar.get("width")) for bar in drawn.findall("*[@height='11']")]

    assert [width / widths[0] for width in widths] == pytest.approx([1, 2, 0, 0], abs=0.01)


def test_unequal_rounds_are_stated():
    assert [describe_rounds(counts) for counts in ([1], [3, 3], [3, 2])] == ["1 round", "3 rounds", "2 to 3 rounds"]


def test_separate_runs_of_the_neighbours_add_up_and_a_kill_is_no_short_wait(docs, monkeypatch):
    for wait, faults in ((0.1, ["leader a ran out of memory", "ended early"]), (4, ["an election"]), (1, [])):
        append_record(docs / "ours", "mixed", "8 s", RowVerdict(worst_wait=(0.3, "get")))
        append_record(docs / "theirs", "mixed", "8 s", RowVerdict(faults, (wait, "get")))
    monkeypatch.setattr("sys.argv", ["chart", str(docs / "ours"), str(docs / "theirs")])

    chart.main()

    texts = [text.text for text in ElementTree.parse(docs / "benchmarks/neighbours.svg").findall("{*}text")]
    assert texts[1].startswith("median of 3 rounds")
    assert texts[-3:] == ["0.3", "2.5", "✕ killed in 1 of 3, failed in 1 of 3"]


@pytest.mark.parametrize(("row", "conditions", "error"), [("a", "9 s", "conditions"), ("b", "8 s", "only one server")])
def test_unlike_runs_of_the_neighbours_are_not_compared(row, conditions, error):
    with pytest.raises(ValueError, match=error):
        chart.draw([Record("a", "8 s", 1, [])], [Record(row, conditions, 1, [])])
