"""The names, and which rows they mean."""

import pytest

from benchmarks import catalogue


def names(*only: str) -> list[str]:
    return [row.name for scenario in catalogue.select(list(only)) for row in scenario.rows]


def test_no_name_selects_everything_but_the_large_stores() -> None:
    stores = ("small", "medium", "full", "steady", "8gb", "16gb", "10m")
    large = names("large", "pauses", *stores, "fleet", "storm")
    assert names() + names("growth") + large == [row.name for row in catalogue.all_rows()]
    assert len(large) > 10
    assert len(set(names())) == len(names())


def test_a_prefix_selects_its_rows() -> None:
    assert names("put") == ["put-1x1", "put-100x1", "put-100x10"]


def test_a_whole_name_selects_one_row() -> None:
    assert names("put-100x1", "txn") == ["put-100x1", "txn"]


def test_rows_of_one_scenario_come_together() -> None:
    """They are made by one load."""
    assert names("start-keys") == ["load-keys", "memory-keys", "start-keys"]


def test_a_store_runs_only_the_steps_that_are_needed() -> None:
    assert names("8gb-keys", "8gb-restart") == ["8gb-restart-warm", "8gb-restart-cold", "8gb-keys", "8gb-longest"]
    assert names("full-packed") == ["full-compact", "full-defrag", "full-packed", "full-longest"]
    assert names("full-repair") == ["full-join", "full-repair", "full-repair-ratio", "full-longest"]


def test_a_group_selects_the_rows_that_are_quoted() -> None:
    for group, rows in catalogue.GROUPS.items():
        assert set(rows) <= set(names(group))
    assert "put-100x1" not in names("busy")


def test_an_unknown_name_is_an_error() -> None:
    with pytest.raises(ValueError, match="no scenario 'pu'"):
        names("pu")
