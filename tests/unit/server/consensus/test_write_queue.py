"""The write queue: where writes run, and what may happen before they are durable."""

from pathlib import Path

import pytest

from etcdkit.pb import raft_pb2
from etcdkit.pb.raft_values import Entry, HardState
from etcdkit.server.consensus.effects import Write
from etcdkit.server.consensus.inline_sync import PENALTY_WRITES, SMOOTHING, SYNC_SECONDS_MAX
from etcdkit.server.consensus.write_queue import INLINE_BYTES_MAX, merge_writes
from etcdkit.storage.wal import WalBatch
from tests.support.event_loop import run, until
from tests.unit.server.loop_recorder import (
    DISK_THREAD,
    MANY,
    forget_events,
    held_up,
    open_recorded,
    propose,
    put_entry,
)


@pytest.mark.parametrize("count", [1, 2])
def test_one_or_two_proposals_are_synced_on_the_event_loop(tmp_path: Path, count: int) -> None:
    async def scenario() -> None:
        async with open_recorded(tmp_path, stopwatch=lambda: 0.0) as (member, recorder):
            await member.elect()
            forget_events(member)
            propose(member, count)
            await member.wait_quiet()

            assert len(recorder.values) == count
            assert len(member.wal.threads) == 1 and DISK_THREAD not in member.wal.threads

    run(scenario())


def test_more_proposals_go_to_the_disk_thread_in_one_write(tmp_path: Path) -> None:
    async def scenario() -> None:
        async with open_recorded(tmp_path, stopwatch=lambda: 0.0) as (member, recorder):
            await member.elect()
            forget_events(member)
            propose(member, MANY)
            await member.wait_quiet()

            assert member.wal.threads == [DISK_THREAD]
            assert recorder.batches[-1] == MANY

    run(scenario())


@pytest.mark.parametrize("count", [1, MANY])
def test_no_result_is_reported_before_it_is_on_disk(tmp_path: Path, count: int) -> None:
    async def scenario() -> None:
        async with open_recorded(tmp_path) as (member, _):
            await member.elect()
            forget_events(member)
            propose(member, count)
            await member.wait_quiet()

            assert [event.split()[0] for event in member.wal.events if "written" not in event] == ["persisted", "told"]

    run(scenario())


def test_the_only_member_applies_while_the_disk_works(tmp_path: Path) -> None:
    async def scenario() -> None:
        async with open_recorded(tmp_path, stopwatch=lambda: 0.0) as (member, recorder):
            await member.elect()
            forget_events(member)
            seen: list[tuple[int, bool, int]] = []  # when the sync is over: what is applied, and what is told

            def look(step: str) -> None:
                seen.append((member.store.current_revision, member.backend.is_wal_unsynced, len(recorder.values)))

            member.wal.on_step = look
            propose(member, 1)
            await member.wait_quiet()

            assert seen == [(2, True, 0)]
            assert [event.split()[0] for event in member.wal.events] == ["written", "persisted", "told"]
            assert len(recorder.values) == 1 and not member.backend.is_wal_unsynced

    run(scenario())


def test_during_a_sync_on_the_disk_thread_nothing_is_applied_or_reported(tmp_path: Path) -> None:
    async def scenario() -> None:
        async with open_recorded(tmp_path) as (member, recorder):
            await member.elect()
            applied = member.raft.applied_index
            with held_up(member):
                propose(member, MANY)
                await until(lambda: not member.disk.is_idle and not member.raft_loop._is_scheduled)
                for _ in range(20):
                    member.raft_loop.tick()
                    await until(lambda: not member.raft_loop._is_scheduled)
                assert recorder.values == []
                assert (member.raft.applied_index, member.store.current_revision) == (applied, 1)
                assert not member.raft_loop.is_quiet
            await member.wait_quiet()

            assert len(recorder.values) == MANY

    run(scenario())


def test_proposals_are_collected_while_a_write_is_in_flight(tmp_path: Path) -> None:
    async def scenario() -> None:
        async with open_recorded(tmp_path) as (member, recorder):
            await member.elect()
            forget_events(member)
            with held_up(member):
                propose(member, MANY)
                await until(lambda: not member.disk.is_idle)
                for _ in range(4):  # each in a turn of its own
                    propose(member, 1)
                    await until(lambda: not member.raft_loop._is_scheduled)
                await until(lambda: len(member.wal.threads) == 1)
            await member.wait_quiet()

            assert recorder.batches[-2:] == [MANY, 4]
            assert len(member.wal.threads) == 2

    run(scenario())


def test_after_slow_syncs_on_the_event_loop_the_next_ones_run_on_the_disk_thread(tmp_path: Path) -> None:
    """A penalty of so many writes; then the loop tries again by itself."""
    now = [0.0]

    def stopwatch() -> float:
        now[0] += now_step[0]
        return now[0]

    now_step = [0.0]

    async def scenario() -> None:
        async with open_recorded(tmp_path, stopwatch=stopwatch) as (member, _):
            await member.elect()
            now_step[0] = 2 * SYNC_SECONDS_MAX  # a little slow once: it goes on here
            forget_events(member)
            propose(member, 1)
            await member.wait_quiet()
            now_step[0] = 8 * SYNC_SECONDS_MAX  # a slower one counts no more, unless it is a stall
            propose(member, 1)
            await member.wait_quiet()
            assert DISK_THREAD not in member.wal.threads
            for _ in range(SMOOTHING):  # until the disk itself is slow
                if member.raft_loop._writes._sync_here.is_allowed:
                    propose(member, 1)
                    await member.wait_quiet()
            now_step[0] = 0.0
            here = len(member.wal.threads)
            for _ in range(PENALTY_WRITES + 1):
                propose(member, 1)
                await member.wait_quiet()

            on_thread = [name == DISK_THREAD for name in member.wal.threads]
            assert 4 < here < SMOOTHING
            assert on_thread == [False] * here + [True] * PENALTY_WRITES + [False]

    run(scenario())


def test_writes_that_wait_for_the_disk_are_merged() -> None:
    first = Write([Entry(1, 5), Entry(1, 6)], HardState(1, 2, 4), None, [], must_sync=True)
    second = Write([Entry(1, 7)], HardState(1, 2, 6), None, [], must_sync=True)
    promise_only = Write([], None, None, [], must_sync=False)
    replacing = Write([Entry(2, 7), Entry(2, 8)], HardState(2, 0, 6), None, [], must_sync=True)

    merged = merge_writes([promise_only, first, second, promise_only, replacing])

    assert [([(entry.term, entry.index) for entry in write.entries], write.hard_state) for write in merged] == [
        ([(1, 5), (1, 6), (1, 7)], HardState(1, 2, 6)),
        ([(2, 7), (2, 8)], HardState(2, 0, 6)),
    ]
    assert [entry.index for entry in first.entries] == [5, 6]  # they are taken back by the member as they were


def test_responses_alone_need_no_write() -> None:
    assert merge_writes([Write([], None, None, [], must_sync=False)] * 2) == []


def test_the_first_entry_of_a_new_leader_is_durable_before_the_leader_is_reported(tmp_path: Path) -> None:
    async def scenario() -> None:
        async with open_recorded(tmp_path) as (member, recorder):
            seen: list[tuple[int, bool]] = []
            member.wal.on_step = lambda step: seen.append((len(recorder.leaders), member.raft.is_leader))
            await member.elect()

            assert seen[-1] == (0, True) and recorder.leaders == [(member.raft.id, True)]

    run(scenario())


def test_a_write_that_blocks_before_its_sync_counts_as_a_slow_sync(tmp_path: Path) -> None:
    """The system may let us wait already when it is asked to begin."""
    now = [0.0]

    async def scenario() -> None:
        async with open_recorded(tmp_path, stopwatch=lambda: now[0]) as (member, _):
            await member.elect()
            write = member.wal.write

            def write_slowly(batch: WalBatch) -> None:
                now[0] += 3 * SYNC_SECONDS_MAX
                write(batch)

            member.wal.write = write_slowly  # type: ignore[method-assign]
            for _ in range(SMOOTHING):
                propose(member, 1)
                await member.wait_quiet()

            assert DISK_THREAD in member.wal.threads

    run(scenario())


def test_with_a_learner_nothing_is_applied_before_the_sync(tmp_path: Path) -> None:
    async def scenario() -> None:
        async with open_recorded(tmp_path, stopwatch=lambda: 0.0) as (member, recorder):
            await member.elect()
            assert member.raft.is_alone
            learner = raft_pb2.ConfChangeSingle(type=raft_pb2.ConfChangeAddLearnerNode, node_id=7)
            member.raft.apply_conf_change(raft_pb2.ConfChangeV2(changes=[learner]))
            assert not member.raft.is_alone
            forget_events(member)
            propose(member, 1)
            await until(lambda: len(recorder.values) == 1)

            assert [event.split()[0] for event in member.wal.events] == ["persisted", "told"]

    run(scenario())


@pytest.mark.parametrize("reason", ["large", "cut", "copy of the store", "stalls are expected"])
def test_a_write_that_may_take_long_goes_to_the_disk_thread(tmp_path: Path, reason: str) -> None:
    async def scenario() -> None:
        async with open_recorded(tmp_path) as (member, recorder):
            await member.elect()
            if reason == "cut":
                member.wal.wal._encoder.segment_bytes = 1
            elif reason == "copy of the store":
                member.backend._jobs.hold(member.backend.start_defragment())
            elif reason == "stalls are expected":
                member.raft_loop.expect_disk_stalls(True)
            forget_events(member)
            member.raft_loop.propose(put_entry(member, b"k", bytes(INLINE_BYTES_MAX if reason == "large" else 1)))
            await member.wait_quiet()

            assert member.wal.threads == [DISK_THREAD] and len(recorder.values) == 1

    run(scenario())
