"""Which maintenance tasks run together, and in which order the others follow."""

import asyncio
import signal
from contextlib import closing
from itertools import product
from types import SimpleNamespace

import pytest

from etcdkit.base.host.memory_plan import MemoryPlan
from etcdkit.server.requests.recheck import always_permitted
from etcdkit.server.upkeep.schedule import TaskSchedule
from etcdkit.storage import maintenance_rules
from etcdkit.storage.backend import deletion_budget
from etcdkit.storage.maintenance_rules import Task, compaction_leaves_max
from etcdkit.transport.flow.reserve import Reserve
from tests.support.event_loop import run, until
from tests.support.transport.by_hand import ByHand
from tests.unit.server.upkeep.aged_member import MIB, aged_member, compact, request_compaction

pytestmark = pytest.mark.slow(order=5)


def test_only_these_pairs_wait_for_each_other():
    backend = SimpleNamespace(is_map_waiting=False, needs_space_of_replaced_store=lambda: False)
    schedule, waited = TaskSchedule(backend, Reserve(MemoryPlan(1 << 30))), set()

    async def enter(task):
        async with schedule.admit(task):
            pass

    async def scenario():
        for first, second in product(Task, Task):
            async with schedule.admit(first):
                entered = asyncio.ensure_future(enter(second))
                await asyncio.sleep(0)
                if not entered.done():
                    waited.add((first, second))
            await entered

    run(scenario())
    exclusive = product([Task.COMPACTION, Task.DEFRAGMENTATION], repeat=2)
    assert waited == {*exclusive, (Task.SCRUB, Task.SCRUB), (Task.REPAIR_SNAPSHOT, Task.REPAIR_SNAPSHOT)}
    assert not any(map(schedule.has, Task))


@pytest.mark.parametrize(("budget_mib", "at_once"), [(16, 2), (64, 2), (96, 3), (128, 4), (1024, 4)])
def test_a_small_budget_allows_fewer_snapshots_for_clients(budget_mib, at_once):
    schedule, running = TaskSchedule(None, Reserve(MemoryPlan(budget_mib << 20))), []

    async def send():
        async with schedule.admit(Task.CLIENT_SNAPSHOT):
            running.append(None)
            count = len(running)
            await asyncio.sleep(0)
            running.pop()
            return count

    async def scenario():
        assert max(await asyncio.gather(*[send() for _ in range(8)])) == at_once

    run(scenario())


def test_a_second_snapshot_takes_its_memory_from_the_reserve():
    budget = ByHand(128 * MIB).budget
    schedule = TaskSchedule(None, budget.reserve)

    async def send():
        async with schedule.admit(Task.CLIENT_SNAPSHOT):
            return budget.reserve.child_bytes

    async def scenario():
        budget.common.responses.add(340 * MIB)
        async with schedule.admit(Task.CLIENT_SNAPSHOT):
            second = asyncio.ensure_future(send())
            await asyncio.sleep(0)
            assert not second.done()
            budget.common.responses.add(-340 * MIB)
            assert await second == 64 * MIB
        assert budget.reserve.child_bytes == 0

    run(scenario())


@pytest.mark.parametrize("last_signal", [signal.SIGCONT, signal.SIGKILL])
def test_a_compaction_deletes_nothing_until_a_defragmentation_has_ended(tmp_path, last_signal):
    async def scenario():
        async with aged_member(tmp_path) as member:
            defragmentation = asyncio.ensure_future(member.upkeep.maintenance.defragment(recheck=always_permitted))
            await until(member.backend.is_disk_busy)
            [job] = member.backend._jobs._jobs
            await until(lambda: job._original is not None)
            job._child.process.send_signal(signal.SIGSTOP)

            await request_compaction(member)
            await asyncio.sleep(0.3)
            assert member.store.compaction.is_walking and not member.store.counters.compacted_keys

            job._child.process.send_signal(last_signal)
            await member.upkeep.compactions.wait_finished()
            assert (defragmentation.exception() is None) == (last_signal == signal.SIGCONT)
            assert member.store.counters.compacted_keys > 3000

    run(scenario())


def test_a_defragmentation_follows_earlier_compactions_although_more_keep_coming(tmp_path):
    async def scenario():
        async with aged_member(tmp_path, compaction_sleep_interval_seconds=3600.0) as member:
            filled = member.backend.size_bytes()
            member.store.compact(member.store.current_revision // 10)
            await request_compaction(member)
            defragmentation = asyncio.ensure_future(member.upkeep.maintenance.defragment(recheck=always_permitted))
            while not defragmentation.done():
                await member.put(1)
                await request_compaction(member)
            await defragmentation
            assert member.backend.size_bytes() < 0.6 * filled
            assert member.upkeep.maintenance._metrics.backend_defrag_duration_seconds.count == 1

    run(scenario())


@pytest.mark.parametrize("quota_mib", [8, 16, 64, 2048])
def test_a_compaction_hurries_for_a_defragmentation_as_far_as_the_quota_allows(tmp_path, monkeypatch, quota_mib):
    async def scenario():
        async with aged_member(tmp_path, quota_backend_bytes=quota_mib * MIB) as member:
            backend = member.backend
            filled, budgets = backend.size_bytes(), []

            def note_budget(*arguments, **options):
                budgets.append(compaction_leaves_max(*arguments, **options))
                return budgets[-1]

            monkeypatch.setattr(deletion_budget, "compaction_leaves_max", note_budget)
            await request_compaction(member)
            defragmenting = asyncio.create_task(member.upkeep.maintenance.defragment(recheck=always_permitted))
            await member.upkeep.compactions.wait_finished()
            grown = backend.size_bytes() - filled
            await defragmenting
            assert filled + grown <= max(filled + 2 * MIB, 0.8 * quota_mib * MIB)
            assert (len(budgets) <= 2) == (quota_mib >= 64)
            assert backend.size_bytes() < filled

    run(scenario())


def test_a_defragmentation_frees_the_space_of_a_compaction_that_waits_for_a_reader(tmp_path, monkeypatch):
    monkeypatch.setattr(maintenance_rules, "COMPACTION_YIELD_SECONDS", 0.1)

    async def scenario():
        async with aged_member(tmp_path, quota_backend_bytes=7 * MIB) as member:
            with closing(member.backend.start_hash()):
                compaction = asyncio.ensure_future(compact(member))
                await until(lambda: member.store.counters.compacted_keys)
                filled = member.backend.size_bytes()
                await member.upkeep.maintenance.defragment(recheck=always_permitted)
                assert member.backend.size_bytes() < 0.6 * filled
                await compaction

    run(scenario())
