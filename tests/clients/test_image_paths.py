"""How the image's programs tell paths from their other arguments."""

from __future__ import annotations

import runpy
import tracemalloc

from tests.reference import REPOSITORY


def test_a_value_with_many_slashes_takes_little_memory(tmp_path):
    count_found = runpy.run_path(str(REPOSITORY / "contrib/container/image_paths.py"))["count_found"]
    (tmp_path / "a/b").mkdir(parents=True)
    assert count_found(tmp_path, ["", ".", "..", str(tmp_path), "new/a", "./a/b/new"]) == 2

    tracemalloc.start()
    try:
        assert count_found(tmp_path, ["a/" * 2000]) == 1
        assert tracemalloc.get_traced_memory()[1] < 8_000_000
    finally:
        tracemalloc.stop()
