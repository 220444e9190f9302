"""The large store: which puts belong to which piece of work."""

import array
from pathlib import Path

import pytest

from benchmarks.large import PUT_ROWS, Stretches, _put_samples, read_calls


def test_a_put_counts_for_the_work_that_went_on_meanwhile(tmp_path: Path) -> None:
    file = tmp_path / "puts"
    file.write_bytes(array.array("d", [1.0, 0.5, 2.0, 0.001, 3.0, 0.002]).tobytes())
    stretches = Stretches({name: (1.4, 2.5) if name == "quiet" else (2.9, 4.0) for name in PUT_ROWS})
    samples = _put_samples(read_calls(file), stretches)

    assert samples["large-quiet-longest"].value == pytest.approx(500.0)
    assert samples["large-defrag-longest"].value == samples["large-defrag-p99"].value == pytest.approx(2.0)
