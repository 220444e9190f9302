"""Compaction and defragmentation free the space of aged stores. ETCDKIT_AGED_STORES=N tries N random ones."""

import asyncio
import os
import random
from contextlib import closing

import pytest

from etcdkit.server.requests.recheck import always_permitted
from etcdkit.server.snapshot.export_stream import ExportStream
from etcdkit.storage import maintenance_rules
from etcdkit.storage.backend.backend import Backend
from etcdkit.storage.backend.offline import defragment_store
from tests.support.event_loop import run, until
from tests.support.server.member_on_disk import copy_files, open_member
from tests.support.storage.store_on_disk import open_store
from tests.unit.server.upkeep.aged_member import MIB, age, aged_member, compact, request_compaction

pytestmark = pytest.mark.slow(order=3)


def random_store(seed):
    rng = random.Random(seed)
    smallest = int(2 ** rng.uniform(6, 12))
    return (smallest, smallest * rng.choice([1, 2, 10])), round(rng.uniform(0.1, 0.9), 2)


STORES = [((500, 500), 0.15), ((500, 500), 0.75), ((100, 2000), 0)]
STORES += map(random_store, range(int(os.environ.get("ETCDKIT_AGED_STORES", "3"))))


def size_when_new(directory, live):
    with open_store(directory) as store:
        for key, value in live.items():
            store.put(key, value)
    return store.backend.size_bytes()


@pytest.mark.parametrize(("sizes", "old_share"), STORES, ids=str)
def test_an_aged_store_shrinks_as_estimated_and_never_grows(tmp_path, sizes, old_share):
    async def scenario():
        async with open_member(tmp_path / "online") as member:
            await member.elect()
            backend, live = member.backend, age(member, size_bytes=12 * MIB, sizes=sizes, old_share=old_share)
            filled = backend.size_bytes()
            await compact(member)
            compacted, estimate = backend.size_bytes(), backend.size_in_use_bytes()
            assert compacted - filled <= 2 * MIB
            backend.flush()
            copy_files(tmp_path / "online", tmp_path / "offline")
            content = backend.hash()

            await member.upkeep.maintenance.defragment(recheck=always_permitted)

            packed = backend.size_bytes()
            assert backend.hash() == content
        assert compacted - estimate == pytest.approx(compacted - packed, rel=0.1, abs=0.005 * packed)
        assert packed <= 1.03 * size_when_new(tmp_path / "new", live)
        if sizes == (500, 500):
            assert packed <= 1.25 * sum(len(key) + len(value) for key, value in live.items())
        with closing(Backend.open(tmp_path / "offline/member")) as restarted:
            assert restarted.size_in_use_bytes() == pytest.approx(estimate, rel=0.001)
        after = defragment_store(restarted.version.path, print)
        assert after.total == packed and after.used >= 0.99 * packed

    run(scenario())


def test_pages_that_the_last_commit_freed_do_not_raise_the_budget(tmp_path):
    async def scenario():
        async with open_member(tmp_path) as member:
            await member.elect()
            age(member, size_bytes=30 * MIB, sizes=(MIB // 2, MIB // 2), old_share=1)
            age(member, size_bytes=36 * MIB)
            filled = member.backend.size_bytes()
            await compact(member)
            assert member.backend.size_bytes() - filled <= 2 * MIB

    run(scenario())


def test_the_estimate_pins_no_pages_and_holds_under_writes(tmp_path):
    async def scenario():
        async with aged_member(tmp_path) as member:
            await compact(member)
            backend, version = member.backend, member.backend.version
            size, slack = backend.size_bytes(), version.slack.size_bytes(backend._reader.txn)
            for step, _ in enumerate(backend.end_deletions()):
                if step < 50:
                    member.store.put(b"new", bytes(500))
                    backend.end_batch()
                    backend.flush()
            assert version.slack.size_bytes(backend._reader.txn) == slack > MIB
            assert backend.size_bytes() == size

    run(scenario())


async def open_hash(member):
    return member.backend.start_hash()


async def open_snapshot(member):
    export = ExportStream(member.backend)
    await export.wait_begun()
    return export


async def wait_stalled(member):
    """Return when the compaction has deleted something, and then nothing for a while."""
    counters, seen = member.store.counters, 0
    await until(lambda: counters.compacted_keys)
    while seen < counters.compacted_keys or not member.backend.are_deletions_committed():
        seen = counters.compacted_keys
        await asyncio.sleep(0.2)


@pytest.mark.parametrize("open_reader", [open_hash, open_snapshot])
def test_a_compaction_waits_for_an_older_reader_instead_of_growing_the_file(tmp_path, open_reader):
    async def scenario():
        async with aged_member(tmp_path) as member:
            filled = member.backend.size_bytes()
            with closing(await open_reader(member)):
                await request_compaction(member)
                await wait_stalled(member)
                assert member.store.is_compacting
            await member.wait_jobs_over()
            await until(lambda: not member.upkeep.compactions.is_running)
            assert member.backend.size_bytes() - filled <= 2 * MIB

    run(scenario())


def test_a_physical_compaction_does_not_wait_long_for_a_paused_backup(tmp_path, monkeypatch):
    monkeypatch.setattr(maintenance_rules, "COMPACTION_PATIENCE_SECONDS", float("inf"))
    monkeypatch.setattr(maintenance_rules, "COMPACTION_YIELD_SECONDS", 0.1)

    async def scenario():
        async with aged_member(tmp_path) as member:
            with closing(await open_hash(member)):  # unlike a snapshot, it is never spooled
                await request_compaction(member)
                await wait_stalled(member)
                assert member.store.is_compacting
                await member.upkeep.compactions.wait_finished()
                assert not member.store.is_compacting

    run(scenario())


def test_small_compactions_wait_for_no_reader(tmp_path):
    async def scenario():
        async with open_member(tmp_path, quota_backend_bytes=MIB // 4) as member:
            await member.elect()
            with closing(await open_hash(member)):
                for _ in range(3):
                    age(member, size_bytes=member.backend.size_bytes() + MIB // 4, old_share=1)
                    await compact(member)
            assert member.store.counters.compacted_keys > 1000

    run(scenario())


@pytest.mark.parametrize(("quota_mib", "is_finished"), [(5, False), (8, False), (16, True), (-1, True)])
def test_a_reader_that_stays_stops_a_compaction_only_near_the_quota(tmp_path, monkeypatch, quota_mib, is_finished):
    monkeypatch.setattr(maintenance_rules, "COMPACTION_PATIENCE_SECONDS", 0)

    async def scenario():
        async with aged_member(tmp_path, quota_backend_bytes=quota_mib * MIB) as member:
            with closing(await open_hash(member)):
                await request_compaction(member)
                await (member.upkeep.compactions.wait_finished() if is_finished else wait_stalled(member))
                assert member.store.is_compacting != is_finished
                assert is_finished or member.backend.size_bytes() < quota_mib * MIB

    run(scenario())


def test_a_compaction_deletes_more_in_each_commit_than_a_busy_writer_adds(tmp_path):
    with open_store(tmp_path) as store:
        backend = store.backend

        def write(count):
            for _ in range(count):
                store.put(b"hot", bytes(1400))  # two fit into a leaf
            backend.end_batch()

        write(6000)
        backend.flush()
        store.compact(store.current_revision)
        while store.compaction.is_walking:
            store.compact_step()
        for _ in range(3):
            write(1000)
            count = backend.admit_deletions(store.compaction.next_deletions(6000), 2 << 30, may_grow=False)
            assert 1000 < count < 2000
            store.compact_step(count)
            backend.flush()
