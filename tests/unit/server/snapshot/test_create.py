"""Snapshots of the log: the order in which they reach the disk, and what a crash between any two steps leaves."""

import threading
from pathlib import Path

import pytest

from etcdkit.pb.raft_values import ConfState, Snapshot
from etcdkit.pb.rpc_pb2 import PutRequest
from etcdkit.server.snapshot.create import SNAPSHOT_BYTES
from etcdkit.state.request import proposal as kinds
from etcdkit.storage.snap import Snapshotter
from etcdkit.storage.wal import WalSnapshot, read_contents, valid_snapshot_entries
from tests.support.event_loop import run, until
from tests.support.server.member_on_disk import copy_files
from tests.support.storage.stored import newest_snapshot
from tests.unit.server.loop_recorder import MANY, propose
from tests.unit.server.snapshot.fixture import SNAPSHOT_COUNT, open_fixture


def test_a_snapshot_is_due_after_snapshot_count_entries(tmp_path: Path) -> None:
    async def scenario() -> None:
        async with open_fixture(tmp_path) as fixture:
            await fixture.member.elect()
            await fixture.member.put(SNAPSHOT_COUNT - fixture.member.raft.applied_index)
            await fixture.take_snapshot()
            assert fixture.snap_indexes() == []
            await fixture.member.put(1)
            await fixture.take_snapshot()

            assert fixture.snap_indexes() == [SNAPSHOT_COUNT + 1]
            fixture.consider()
            await fixture.finish()
            assert fixture.snap_indexes() == [SNAPSHOT_COUNT + 1], "not due again"

    run(scenario())


def test_a_snapshot_is_due_after_enough_bytes(tmp_path):
    async def scenario():
        async with open_fixture(tmp_path) as fixture:
            await fixture.member.elect()
            for added_bytes, count in [(SNAPSHOT_BYTES, 0), (1, 1), (SNAPSHOT_BYTES, 1), (1, 2)]:
                await fixture.member.put(1)
                fixture.member.snapshots._log_compactor.total_bytes += added_bytes
                await fixture.take_snapshot()
                assert len(fixture.snap_indexes()) == count

    run(scenario())


def test_the_order_on_disk(tmp_path: Path) -> None:
    async def scenario() -> None:
        async with open_fixture(tmp_path) as fixture:
            await fixture.member.elect()
            await fixture.member.put(SNAPSHOT_COUNT)
            index = fixture.member.raft.applied_index
            store_at: list[int] = []
            fixture.on_step = lambda step: store_at.append(fixture.member.backend.committed_index)
            fixture.member.wal.on_step = fixture.note
            assert fixture.member.backend.committed_index < index
            await fixture.take_snapshot()

            assert fixture.steps == ["begun", "saved", "persisted", "persisted", "released"]
            assert all(committed >= index for committed in store_at)
            noted = valid_snapshot_entries(str(fixture.member.folders.wal))
            assert [record.index for record in noted] == [0, index]

    run(scenario())


@pytest.mark.medium
def test_a_crash_between_any_two_steps_leaves_a_member_that_starts(tmp_path: Path) -> None:
    """The folder is copied at each step, and a member started from each copy: it has lost nothing."""
    copies: list[Path] = []

    def copy(step: str) -> None:
        target = tmp_path / f"{len(copies)}-{step}"
        copy_files(tmp_path / "live", target)
        copies.append(target)

    async def live() -> tuple[int, int]:
        async with open_fixture(tmp_path / "live") as fixture:
            await fixture.member.elect()
            await fixture.member.put(SNAPSHOT_COUNT + 2)
            fixture.on_step = copy
            fixture.member.wal.on_step = fixture.note
            index = await fixture.take_snapshot()
            return index, fixture.member.store.current_revision

    async def restart(directory: Path) -> tuple[int, int]:
        async with open_fixture(directory) as fixture:
            recovered = fixture.member.recovered
            await fixture.member.elect()
            assert [member.id for member in fixture.member.membership.get_members()] == [recovered.member_id]
            revision = fixture.member.store.current_revision
            await fixture.member.put(1)
            assert len(fixture.recorder.values) == 1, "it takes writes"
            return recovered.snapshot.index, revision

    index, revision = run(live())
    found = [run(restart(directory)) for directory in copies]

    assert [path.name for path in copies] == ["0-begun", "1-saved", "2-persisted", "3-persisted", "4-released"]
    assert [revision_found for _, revision_found in found] == [revision] * 5
    assert [snapshot for snapshot, _ in found] == [0, 0, 0, index, index], "it counts from its record on"


def test_a_file_without_its_wal_record_is_written_again_after_a_restart(tmp_path: Path) -> None:
    async def first() -> None:
        async with open_fixture(tmp_path) as fixture:
            await fixture.member.elect()
            await fixture.member.put(SNAPSHOT_COUNT)
            index, term = fixture.member.raft.applied_index, fixture.member.state.applier.term
            Snapshotter(str(fixture.member.folders.snap)).save(
                Snapshot(fixture.member.recovered.v2store.dump(), index, term, fixture.member.raft.conf_state)
            )

    async def second() -> None:
        async with open_fixture(tmp_path) as fixture:
            assert fixture.member.recovered.snapshot.is_empty()
            await fixture.member.elect()
            await fixture.member.put(1)
            index = await fixture.take_snapshot()
            assert index in fixture.snap_indexes() and fixture.failures == []

    run(first())
    run(second())


def test_the_commit_index_on_disk_is_the_applied_index(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    """Entries up to raft's own commit index may still wait to replace those that the disk holds."""

    async def scenario() -> None:
        async with open_fixture(tmp_path) as fixture:
            member, raft = fixture.member, fixture.member.raft
            await member.elect()
            await member.put(SNAPSHOT_COUNT)
            with monkeypatch.context() as patch:
                patch.setattr(type(member.backend), "is_congested", lambda _: True)  # nothing more is applied
                member.propose(kinds.PUT, PutRequest(key=b"later"))
                await until(lambda: raft.committed_index == raft.applied_index + 1)
                index = await fixture.take_snapshot()

                assert read_contents(str(member.folders.wal), WalSnapshot()).hard_state.commit == index

    run(scenario())


def test_the_log_in_memory_keeps_entries_for_slow_followers(tmp_path: Path) -> None:
    async def scenario() -> None:
        async with open_fixture(tmp_path, catchup_entries=3) as fixture:
            await fixture.member.elect()
            await fixture.member.put(SNAPSHOT_COUNT)
            index = await fixture.take_snapshot()

            assert fixture.member.raft_storage.snapshot().index == index
            assert fixture.member.raft_storage.first_index() == index - 3 + 1
            assert fixture.member.raft_storage.snapshot().conf_state == ConfState([fixture.member.member_id])

    run(scenario())


def test_a_short_log_is_not_compacted(tmp_path: Path) -> None:
    async def scenario() -> None:
        async with open_fixture(tmp_path, catchup_entries=1000) as fixture:
            await fixture.member.elect()
            await fixture.member.put(SNAPSHOT_COUNT)
            await fixture.take_snapshot()

            assert fixture.member.raft_storage.first_index() == 1

    run(scenario())


def test_one_snapshot_at_a_time(tmp_path: Path) -> None:
    async def scenario() -> None:
        async with open_fixture(tmp_path) as fixture:
            await fixture.member.elect()
            await fixture.member.put(SNAPSHOT_COUNT)
            fixture.consider()
            first = fixture.member.raft.applied_index
            await fixture.member.put(SNAPSHOT_COUNT + 1)
            fixture.consider()
            await fixture.finish()
            assert fixture.snap_indexes() == [first]
            second = await fixture.take_snapshot()

            assert fixture.snap_indexes() == [first, second]

    run(scenario())


def test_later_changes_are_not_in_the_snapshot(tmp_path: Path) -> None:
    async def scenario() -> None:
        async with open_fixture(tmp_path) as fixture:
            await fixture.member.elect()
            fixture.member.recovered.v2store.set("/1/key", "at the snapshot")
            await fixture.member.put(SNAPSHOT_COUNT)
            fixture.consider()
            fixture.member.recovered.v2store.set("/1/key", "later")
            await fixture.finish()

            snapshot = newest_snapshot(fixture.member.snapshotter.directory)
            assert b"at the snapshot" in snapshot.data and b"later" not in snapshot.data

    run(scenario())


def test_a_full_disk_stops_the_member(tmp_path: Path) -> None:
    async def scenario() -> None:
        async with open_fixture(tmp_path) as fixture:
            await fixture.member.elect()
            await fixture.member.put(SNAPSHOT_COUNT)
            fixture.member.snapshotter.failing = True
            fixture.consider()
            fixture.member.backend.flush()
            fixture.creator.poll()
            await until(lambda: bool(fixture.failures))

            assert [type(error) for error in fixture.failures] == [OSError]
            assert [record.index for record in valid_snapshot_entries(str(fixture.member.folders.wal))] == [0]

    run(scenario())


def test_old_files_are_purged(tmp_path: Path) -> None:
    async def scenario() -> None:
        async with open_fixture(tmp_path, max_snapshots=2) as fixture:
            await fixture.member.elect()
            taken = []
            for _ in range(4):
                await fixture.member.put(SNAPSHOT_COUNT + 1)
                taken.append(await fixture.take_snapshot())
            assert fixture.snap_indexes() == taken
            await fixture.purge()

            assert fixture.snap_indexes() == taken[2:] and fixture.failures == []
            assert len(list(fixture.member.folders.wal.glob("*.wal"))) == 1

    run(scenario())


def test_writes_go_on_while_old_files_are_removed(tmp_path):
    is_removing, may_end = threading.Event(), threading.Event()

    def purge_slowly(files_max):
        is_removing.set()
        may_end.wait()

    async def scenario():
        async with open_fixture(tmp_path) as fixture:
            await fixture.member.elect()
            fixture.member.wal.purge = purge_slowly
            fixture.creator.purge()
            try:
                await until(is_removing.is_set)
                propose(fixture.member, MANY)
                await until(lambda: len(fixture.recorder.values) == MANY)
            finally:
                may_end.set()

    run(scenario())


def test_files_that_cannot_be_purged_stay_until_the_next_time(tmp_path: Path) -> None:
    async def scenario() -> None:
        async with open_fixture(tmp_path, max_snapshots=1) as fixture:
            folder = fixture.member.folders.snap
            (folder / "0.snap").mkdir()  # the oldest by its name, and no file
            (folder / "1.snap").touch()
            await fixture.purge()
            assert fixture.failures == [] and (folder / "1.snap").exists()

            (folder / "0.snap").rmdir()
            (folder / "2.snap").touch()
            await fixture.purge()
            assert not (folder / "1.snap").exists()

    run(scenario())


def test_zero_keeps_all_files(tmp_path: Path) -> None:
    async def scenario() -> None:
        async with open_fixture(tmp_path, max_snapshots=0) as fixture:
            await fixture.member.elect()
            for _ in range(3):
                await fixture.member.put(SNAPSHOT_COUNT + 1)
                await fixture.take_snapshot()
            await fixture.purge()

            assert len(fixture.snap_indexes()) == 3

    run(scenario())


def test_a_file_without_its_record_does_not_push_out_the_recorded_one(tmp_path):
    async def purge(fixture):
        await fixture.purge()
        return fixture.snap_indexes()

    async def scenario():
        async with open_fixture(tmp_path / "live", max_snapshots=1) as fixture:
            await fixture.member.elect()
            await fixture.member.put(SNAPSHOT_COUNT)
            old = await fixture.take_snapshot()
            await fixture.member.put(SNAPSHOT_COUNT + 1)
            new = fixture.member.raft.applied_index
            fixture.consider()
            fixture.member.backend.flush()
            fixture.creator.poll()
            await until(lambda: new in fixture.snap_indexes())

            assert await purge(fixture) == [old, new]
            copy_files(tmp_path / "live", tmp_path / "crashed")
            await fixture.finish()
            assert await purge(fixture) == [new]

        async with open_fixture(tmp_path / "crashed", max_snapshots=1) as fixture:
            assert await purge(fixture) == [old, new]

    run(scenario())
