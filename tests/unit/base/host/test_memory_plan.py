"""The sizes that follow from the memory budget, their sum, and its table and picture."""

from pathlib import Path

import pytest

from etcdkit.base.host.memory_limit import default_budget_bytes
from etcdkit.base.host.memory_plan import VALUE_CACHE_BYTES, MemoryPlan
from etcdkit.storage.backend.cache import VERSION_BYTES_MAX
from etcdkit.transport.flow.reserve import Reserve
from tools import draw_memory_plan

MIB = 1 << 20
SOURCE = Path(__file__).parents[4] / "src/etcdkit/base/host/memory_plan.py"


@pytest.mark.parametrize("budget_bytes", [16 * MIB, 100_000_007, 128 * MIB, 8192 * MIB])
def test_the_pools_fit_into_the_budget(budget_bytes):
    assert 0.93 * budget_bytes < sum(MemoryPlan(budget_bytes).pool_bytes.values()) <= budget_bytes


@pytest.mark.parametrize(("factor", "expected_mib"), [(0.1, 16), (4, 64)])
def test_the_catchup_flag_only_raises_the_limits_of_the_log(factor, expected_mib):
    plan = MemoryPlan(128 * MIB, catchup_factor=factor)
    assert plan.catchup_log_bytes == expected_mib * MIB


def add_up(limit_mib, budget_bytes=0):
    parts = MemoryPlan(budget_bytes or default_budget_bytes(limit_mib * MIB), limit_bytes=limit_mib * MIB).parts
    return {**parts, "sum": sum(parts.values())}


def test_all_parts_together_fit_into_the_limit():
    assert VALUE_CACHE_BYTES == 2 * VERSION_BYTES_MAX
    for limit_mib in [*range(256, 4096, 7), 1 << 13, 1 << 16, 1 << 20]:
        assert add_up(limit_mib)["sum"] == limit_mib * MIB


def test_a_larger_budget_takes_its_memory_from_the_reserve():
    assert add_up(1024, 400 * MIB)["sum"] == 1024 * MIB


@pytest.mark.parametrize(("limit_bytes", "expected_mib"), [(512 * MIB, 50), (542 * MIB, 20), (1 << 30, 0), (None, 0)])
def test_the_key_index_takes_from_the_reserve_what_does_not_fit_beside_it(limit_bytes, expected_mib):
    reserve = Reserve(MemoryPlan(128 * MIB, limit_bytes=limit_bytes))
    reserve.index_bytes, reserve.follower_bytes = 40 * MIB, 10 * MIB
    assert reserve.shortfall_bytes == expected_mib * MIB


def test_the_picture_in_the_manual_is_current():
    assert draw_memory_plan.PICTURE.read_text() == draw_memory_plan.draw(), "run `python -m tools.draw_memory_plan`"


def test_the_docstring_has_the_sum_of_all_parts():
    columns = [add_up(limit_mib) for limit_mib in (256, 512, 1024, 4096)]
    rows = [f"{name:<38}" + "".join(f"{column[name] // MIB:>8,}" for column in columns) for name in columns[0]]
    table = "".join(f"    {row}\n" for row in rows)

    assert table in SOURCE.read_text(), f"the rows should be:\n{table}"
