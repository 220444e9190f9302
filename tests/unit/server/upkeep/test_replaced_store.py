"""A defragmentation on a small disk, while a reader keeps the file that the previous one has replaced."""

import asyncio
from contextlib import aclosing, asynccontextmanager, closing
from dataclasses import replace

import pytest

from etcdkit.base.errors import EtcdError
from etcdkit.server.requests.recheck import always_permitted
from etcdkit.storage import maintenance_rules
from etcdkit.storage.maintenance_rules import Task
from tests.support.event_loop import run, until
from tests.support.small_disk import small_disk
from tests.unit.server.upkeep.aged_member import MIB, age, aged_member, compact, request_compaction

pytestmark = pytest.mark.slow


@asynccontextmanager
async def paused_snapshot(member):
    async with aclosing(member.upkeep.maintenance.snapshot()) as responses:
        await anext(responses)
        yield


@asynccontextmanager
async def paused_hash(member):
    with closing(member.backend.start_hash()):
        yield


both_readers = pytest.mark.parametrize("paused_reader", [paused_snapshot, paused_hash])


@pytest.fixture
def disk(tmp_path):
    with small_disk(tmp_path / "disk", 256 * MIB) as mounted:
        yield mounted


@asynccontextmanager
async def member_with_room(disk, share, **settings):
    """The free space is a `share` of the store's size. A copy needs 1.33."""
    async with aged_member(disk.path, **settings) as member:
        age(member, size_bytes=12 * MIB, old_share=0.1)
        disk.leave_free(share * member.backend.size_in_use_bytes())
        yield member


def count_copies(member):
    return member.upkeep.maintenance._metrics.backend_defrag_duration_seconds.count


async def check_waits(member, defragmentation):
    await asyncio.sleep(0.1)
    assert not defragmentation.done() and not member.upkeep.maintenance._metrics.defrag_inflight


@both_readers
@pytest.mark.parametrize(("share", "waits"), [(1.6, True), (2.2, True), (2.5, False), (5, False)])
def test_it_waits_for_the_reader_only_if_it_needs_the_space(disk, paused_reader, share, waits):
    async def scenario():
        async with member_with_room(disk, share) as member:
            async with paused_reader(member):
                await member.upkeep.maintenance.defragment(recheck=always_permitted)
                second = asyncio.ensure_future(member.upkeep.maintenance.defragment(recheck=always_permitted))
                await (check_waits(member, second) if waits else second)
            await second
            assert count_copies(member) == 2

    run(scenario())


@both_readers
def test_its_second_pass_waits_and_lets_compactions_run(disk, paused_reader, monkeypatch):
    monkeypatch.setattr(maintenance_rules, "COMPACTION_YIELD_SECONDS", 0.1)

    async def scenario():
        async with member_with_room(disk, 1.6) as member:
            filled = member.backend.size_in_use_bytes()
            async with paused_reader(member):
                compaction = asyncio.ensure_future(compact(member))
                await until(lambda: member.store.counters.compacted_keys)
                defragmentation = asyncio.ensure_future(member.upkeep.maintenance.defragment(recheck=always_permitted))
                await compaction
                await member.put(1)
                await compact(member)
                await check_waits(member, defragmentation)
            await defragmentation
            assert count_copies(member) == 2 and member.backend.size_bytes() < 0.8 * filled

    run(scenario())


@both_readers
def test_it_fails_at_once_if_no_replaced_file_holds_the_space(disk, paused_reader):
    async def scenario():
        async with member_with_room(disk, 0.8) as member, paused_reader(member):
            with pytest.raises(EtcdError, match="no space left on device"):
                await member.upkeep.maintenance.defragment(recheck=always_permitted)

    run(scenario())


def test_a_compaction_hurries_only_once_the_space_is_free(disk):
    async def scenario():
        async with member_with_room(disk, 1.6, compaction_sleep_interval_seconds=3600.0) as member:
            async with paused_hash(member):
                await member.upkeep.maintenance.defragment(recheck=always_permitted)
                second = asyncio.ensure_future(member.upkeep.maintenance.defragment(recheck=always_permitted))
                await request_compaction(member)
                await until(lambda: member.store.counters.compacted_keys)
                deleted = member.store.counters.compacted_keys
                await asyncio.sleep(0.5)
                assert member.store.is_compacting and member.store.counters.compacted_keys == deleted
            await second
            assert not member.store.is_compacting

    run(scenario())


def test_the_space_guard_compacts_while_its_defragmentation_waits(disk):
    async def scenario():
        async with member_with_room(disk, 1.6, quota_backend_bytes=20 * MIB) as member:
            guard, now = member.upkeep.space, asyncio.get_running_loop().time()
            async with paused_hash(member):
                await member.upkeep.maintenance.defragment(recheck=always_permitted)
                await compact(member)
                guard._settings = replace(member.settings, reclaim_space_at_percent=50)
                guard.tick(now)
                await until(lambda: member.schedule.has(Task.DEFRAGMENTATION))
                compacted = member.store.compact_revision

                age(member, size_bytes=member.backend.size_bytes() + MIB)
                guard.tick(now + 1)

                await until(lambda: member.store.compact_revision > compacted)
                assert count_copies(member) == 1
            await until(lambda: count_copies(member) >= 2)

    run(scenario())
