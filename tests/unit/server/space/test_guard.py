"""The space guard on a real store with a small quota. tests/sim/test_space_guard.py has the rules that take minutes."""

import asyncio
import threading
from functools import partial
from itertools import repeat

import pytest

from etcdkit.base.errors import EtcdError, NoSpace
from etcdkit.pb.rpc_pb2 import NOSPACE, CompactionRequest, PutRequest
from etcdkit.server.upkeep.maintenance import Maintenance
from etcdkit.state.request import proposal as kinds
from etcdkit.storage.volume_plan import VolumePlan, Volumes
from tests.support.event_loop import run, until
from tests.support.server.running_server import running_server
from tests.support.small_disk import MIB, small_disk
from tests.unit.log_lines import Lines, logger_with

pytestmark = pytest.mark.medium

QUOTA_BYTES = 8 << 20
KEPT_REVISIONS = 1000


def guarded_server(folder, percent=100):
    return running_server(folder, quota_backend_bytes=QUOTA_BYTES, reclaim_space_at_percent=percent)


async def put(server, key, size, count=1):
    request = PutRequest(key=key, value=bytes(size))
    await asyncio.gather(*(server.service.call(kinds.PUT, request) for _ in range(count)))


async def let_guard_look(server):
    server.upkeep.tick(server.environment.loop.time())
    await until(lambda: not server.upkeep.space.is_short)


@pytest.mark.slow(order=5)
@pytest.mark.parametrize("percent", [50, 100])
def test_writes_at_full_speed_go_on_beyond_what_the_quota_would_hold(tmp_path, percent):
    async def scenario():
        async with guarded_server(tmp_path, percent) as (server, _):
            for _ in range(30):  # in all three times as much as the quota allows
                await put(server, b"a", 1_900, 400)
                assert server.store.current_revision - max(server.store.compact_revision, 0) >= min(
                    KEPT_REVISIONS, server.store.current_revision
                )

            assert server.upkeep.space.reclaimer.compactions_total >= 2
            assert not server.state.alarms.is_raised(NOSPACE)

    run(scenario())


@pytest.mark.slow(order=5)
def test_on_a_small_volume_a_member_takes_no_entries_while_its_snapshot_is_overdue(tmp_path):
    async def scenario(disk):
        async with running_server(disk.path, reclaim_space_at_percent=100) as (server, _):
            may_save = threading.Event()
            server.environment.snapshot_disk.submit(may_save.wait, lambda error: None)
            try:
                await put(server, b"a", MIB, 6)
                assert server.snapshots.is_busy and not server.peers.ignores_entries()
                await put(server, b"a", MIB, 3)
                assert server.peers.ignores_entries()
            finally:
                may_save.set()

            await until(lambda: not server.peers.ignores_entries())
            await put(server, b"a", MIB, 6)
            await until(lambda: not (disk.path / "data/member/wal/0000000000000000-0000000000000000.wal").exists())

    with small_disk(tmp_path / "disk", 80 * MIB) as disk:
        run(scenario(disk))


def test_other_programs_that_fill_the_disk_cost_no_history(tmp_path):
    async def scenario(disk):
        async with running_server(disk.path, reclaim_space_at_percent=100) as (server, _):
            await put(server, b"a", 10, KEPT_REVISIONS + 10)
            quota_bytes = server.quota.limit_bytes
        disk.leave_free(4 * MIB)
        async with running_server(disk.path, reclaim_space_at_percent=100) as (server, _):
            await let_guard_look(server)
            assert (server.quota.limit_bytes, server.store.compact_revision) == (quota_bytes, -1)

    with small_disk(tmp_path / "disk", 80 * MIB) as disk:
        run(scenario(disk))


def test_free_pages_exceed_a_volume_only_if_the_file_is_far_above_its_plan(tmp_path):
    async def scenario():
        async with running_server(tmp_path, reclaim_space_at_percent=100) as (server, _):
            for _ in range(3):
                await put(server, b"a", MIB)
                server.backend.flush()
            await server.service.call(kinds.COMPACTION, CompactionRequest(revision=server.store.current_revision))
            await until(lambda: not server.store.is_compacting)
            server.backend.flush()
            volume, quota = server.upkeep.space._volume, server.quota
            assert quota.used_page_bytes() < 0.7 * quota.file_bytes()

            verdicts = []
            for planned in (quota.used_page_bytes(), 0.75 * quota.file_bytes(), 0.85 * quota.file_bytes()):
                volume._plan = VolumePlan(store_bytes_max=int(planned))
                quota.lower_to(int(planned))
                verdicts.append(volume.is_exceeded())

            assert verdicts == [True, True, False]

    run(scenario())


def test_the_quota_rises_with_its_volume_and_never_falls(tmp_path):
    async def scenario(disk):
        async with running_server(disk.path, reclaim_space_at_percent=100) as (server, _):
            volume, quotas = server.upkeep.space._volume, []
            for minute, size in enumerate((200 * MIB, 100 * MIB, 10_000 * MIB), 1):
                volume._measure = partial(Volumes, store_bytes=size)
                volume.adapt(server.environment.loop.time() + 60 * minute)
                quotas.append(server.quota.limit_bytes // MIB)
            assert quotas == [68, 68, 2048]

    with small_disk(tmp_path / "disk", 80 * MIB) as disk:
        run(scenario(disk))


def test_the_hash_of_a_comparison_gives_way_to_the_guard(tmp_path, monkeypatch):
    count_steps = Maintenance._count_steps
    # As on a huge store, the hash does not end by itself.
    monkeypatch.setattr(Maintenance, "_count_steps", lambda self, _, ask: count_steps(self, repeat(None), ask))

    async def scenario():
        async with guarded_server(tmp_path, 50) as (server, _):
            upkeep = server.upkeep
            await put(server, b"a", 1_900, 400)
            hashing = asyncio.ensure_future(upkeep.hash_for_comparison(server.store.current_revision))
            await until(lambda: upkeep.maintenance.hash_steps_total > 0)

            await put(server, b"a", 1_900, 2 * KEPT_REVISIONS)
            await until(lambda: upkeep.space.reclaimer.compactions_total > 0)

            assert hashing.done()
            with pytest.raises(EtcdError, match="has given way"):
                await hashing

    run(scenario())


def test_a_compaction_that_arrives_while_the_guard_waits_is_awaited_too(tmp_path, monkeypatch):
    async def scenario():
        async with guarded_server(tmp_path) as (server, _):
            await put(server, b"a", 1_900, 3 * KEPT_REVISIONS)
            wait_finished = server.upkeep.compactions.wait_finished

            async def wait_then_compact():
                monkeypatch.setattr(server.upkeep.compactions, "wait_finished", wait_finished)
                revision = server.store.current_revision - KEPT_REVISIONS
                await server.service.call(kinds.COMPACTION, CompactionRequest(revision=revision))

            monkeypatch.setattr(server.upkeep.compactions, "wait_finished", wait_then_compact)

            assert await server.upkeep.space.reclaimer.make_room(lambda: QUOTA_BYTES // 2)

    run(scenario())


def test_far_below_the_quota_nothing_is_removed(tmp_path):
    async def scenario():
        async with guarded_server(tmp_path) as (server, _):
            await put(server, b"a", 10, KEPT_REVISIONS + 10)
            await let_guard_look(server)

            assert server.store.compact_revision == -1

    run(scenario())


@pytest.mark.parametrize(("percent", "size"), [(0, 1_900), (100, 100_000)], ids=["off", "the newest do not fit"])
def test_history_that_must_stay_ends_in_the_alarm(tmp_path, percent, size):
    async def scenario():
        async with guarded_server(tmp_path, percent) as (server, _):
            with pytest.raises(NoSpace):
                for _ in range(100):
                    await put(server, b"a", size, 200_000 // size)
            await until(lambda: server.state.alarms.is_raised(NOSPACE))

            assert server.store.compact_revision == -1

    run(scenario())


@pytest.mark.parametrize(
    ("size", "count", "is_compacted", "advice"),
    [
        (1_000_000, 5, False, "last 1000 revisions, which are kept, fill it: run `etcdctl compaction 6`"),
        (5_000, 700, False, "last 1000 revisions, which are kept, fill it"),
        (1_000_000, 5, True, "there is no history left to remove: delete keys"),
    ],
)
def test_the_log_says_once_what_fills_the_store(tmp_path, size, count, is_compacted, advice):
    lines = Lines()

    async def scenario():
        async with guarded_server(tmp_path, 0) as (server, _):
            if is_compacted:
                for number in range(count):
                    await put(server, b"%d" % number, size)
                await server.service.call(kinds.COMPACTION, CompactionRequest(revision=server.store.current_revision))
            else:
                await put(server, b"a", size, count)
        async with guarded_server(tmp_path, 50) as (server, _):
            server.upkeep.space._log, server.upkeep.space._has_warned = logger_with(lines), False
            for _ in range(3):
                server.upkeep.space._futile = None
                await let_guard_look(server)

    run(scenario())
    [warning] = [line["msg"] for line in lines.lines if line["level"] == "warn"]
    assert advice in warning
