"""The large store: which puts belong to which piece of work, and which results are drawn."""

from __future__ import annotations

import array
from pathlib import Path

import pytest

from benchmarks import pictures
from benchmarks.large import PUT_ROWS, LargeStore, Stretches, _put_samples, make_curve, read_calls
from benchmarks.member import Contender
from benchmarks.runner import Result, Run
from benchmarks.scenario import Sample


def test_a_put_counts_for_the_work_that_went_on_meanwhile(tmp_path: Path) -> None:
    file = tmp_path / "puts"
    file.write_bytes(array.array("d", [1.0, 0.5, 2.0, 0.001, 3.0, 0.002]).tobytes())
    stretches = Stretches({name: (1.4, 2.5) if name == "quiet" else (2.9, 4.0) for name in PUT_ROWS})
    samples = _put_samples(read_calls(file), stretches)

    assert samples["large-quiet-longest"].value == pytest.approx(500.0)
    assert samples["large-defrag-longest"].value == samples["large-defrag-p99"].value == pytest.approx(2.0)


def test_a_curve_has_the_longest_put_at_each_moment() -> None:
    puts = [(-0.2, 290.0), (1.55, 1.0), (1.56, 2.0)]
    curve = make_curve(puts, 6.0)

    assert [ms for _, ms in curve] == [290.0, *([0.0] * 14), 2.0, *([0.0] * 44)]
    assert curve[15][0] == pytest.approx(1.5)


def test_charts_are_drawn_of_what_was_measured() -> None:
    sample = Sample(value=5.0, curve=((0.0, 1.0), (0.1, 5.0)))
    run = Run(rounds=1, results=[Result(row=row) for row in LargeStore().rows])
    assert pictures.draw(run) == {}

    for result in run.results:
        result.samples = {contender: [sample] for contender in Contender}
    assert sorted(pictures.draw(run)) == ["latency.svg", "pages.svg"]
