"""The progress bar; the expected lines are those of the real etcdctl at a terminal of 80 columns."""

import subprocess
import sys

import pytest

from etcdkit.cli.etcdctl.progress_bar import ProgressBar


def bar(total: int = 10_000, columns: int = 80) -> ProgressBar:
    return ProgressBar(total, began=0.0, columns=columns)


@pytest.mark.parametrize(
    ("done", "now", "expected"),
    [
        (1929, 2.0, " 1929 / 10000 Booooooooom                                       !  19.29% 00m08s"),
        (9127, 9.5, " 9127 / 10000 Booooooooooooooooooooooooooooooooooooooooooooooooooom    !  91.27%"),
    ],
)
def test_it_shows_what_is_done_and_how_long_the_rest_may_take(done: int, now: float, expected: str) -> None:
    assert bar().text(done, now) == "\r" + expected


def test_the_bar_has_what_the_width_leaves() -> None:
    assert bar(total=60, columns=30).text(0, 0.1) == "\r 0 / 60 B            !   0.00%"


def test_at_the_end_it_shows_how_long_it_took() -> None:
    expected = " 10000 / 10000 Booooooooooooooooooooooooooooooooooooooooooooooooooo! 100.00% 11s"
    assert bar().last_text(10_000, 11.7) == f"\r{expected}\n"


def test_without_a_terminal_it_has_only_the_figures() -> None:
    assert bar(total=60, columns=0).text(1, 1.0) == "\r 1 / 60    1.67% 00m59s"


def test_the_estimate_goes_on_while_nothing_happens() -> None:
    shown = bar(total=4, columns=0)
    assert shown.text(1, 3600.0).endswith(" 3h00m00s")
    assert shown.text(1, 3610.0).endswith(" 2h59m50s")


def test_a_program_without_a_terminal_has_no_columns() -> None:
    code = "from etcdkit.cli.etcdctl.progress_bar import terminal_columns; print(terminal_columns())"
    assert subprocess.check_output([sys.executable, "-c", code], start_new_session=True) == b"0\n"
