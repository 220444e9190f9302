"""Installing a snapshot of the leader: the order of the steps, and what a crash between two of them leaves."""

from pathlib import Path

import pytest

from etcdkit.base.invariant import InvariantError, StorageError
from etcdkit.pb import raft_pb2
from etcdkit.pb.raft_values import HardState
from etcdkit.pb.rpc_pb2 import DeleteRangeRequest, RangeRequest, RangeResponse
from etcdkit.server.consensus.effects import Write
from etcdkit.server.snapshot import install
from etcdkit.state.mvcc.store import Store
from etcdkit.state.request import proposal as kinds
from etcdkit.storage.schema import buckets
from etcdkit.storage.wal import valid_snapshot_entries
from tests.support.event_loop import run, until
from tests.support.server.member_on_disk import MemberOnDisk, copy_files, open_member
from tests.support.small_disk import MIB, small_disk
from tests.unit.log_lines import Lines, logger_with
from tests.unit.server.snapshot.leader_snapshot import (
    ALARMED_ID,
    DOOMED_KEY,
    LEADER_TERM,
    LEADER_URL,
    LEASE_ID,
    LeaderSnapshot,
    later_entry,
    open_follower,
)

pytestmark = pytest.mark.slow

STEPS = ["begun", "saved", "persisted", "persisted", "persisted", "released", "restored"]


def read(store: Store, key: bytes) -> list[bytes]:
    answer = store.range(RangeRequest(key=key))
    return [kv.value for kv in RangeResponse.FromString(answer.body).kvs]


def store_versions(member: MemberOnDisk) -> int:
    return len([path for path in member.folders.snap.glob("db*") if not path.name.endswith("-lock")])


def test_the_order_of_steps(tmp_path: Path) -> None:
    """The leader gets its acknowledgement only after the last one."""

    async def scenario() -> None:
        async with open_follower(tmp_path) as (follower, leader):
            member = follower.member
            seen: list[tuple[str, int, bool, int]] = []

            def look(step: str) -> None:
                is_old = member.backend.consistent_index < leader.snapshot.index
                seen.append((step, store_versions(member), is_old, follower.acknowledged()))

            before = store_versions(member)
            follower.on_step = look
            await follower.receive(leader, entries=[later_entry(member, leader.snapshot.index + 1)])
            await follower.wait_installed(leader)

            assert [step for step, _, _, _ in seen] == STEPS
            assert [count for _, count, _, _ in seen[:-1]] == [before + 1] * 6, "built before the first step"
            assert [is_old for _, _, is_old, _ in seen] == [True] * 6 + [False], "the pointer moves last"
            assert [index for _, _, _, index in seen] == [0] * 7
            assert follower.acknowledged() == leader.snapshot.index + 1
            noted = valid_snapshot_entries(str(member.folders.wal))
            assert [record.index for record in noted] == [0, leader.snapshot.index]

    run(scenario())


@pytest.mark.parametrize("is_native", [False, True])
def test_a_crash_between_any_two_steps_leaves_a_member_that_starts(tmp_path: Path, is_native) -> None:
    """With its old data or the snapshot, and always with all entries that it had acknowledged."""
    copies: list[Path] = []
    acknowledged: list[int] = []

    async def live() -> tuple[LeaderSnapshot, int, int]:
        async with open_follower(tmp_path, is_native=is_native) as (follower, leader):
            member = follower.member
            had = member.raft.last_index, member.store.current_revision

            def copy(step: str) -> None:
                target = tmp_path / f"{len(copies)}-{step}"
                copy_files(tmp_path / "live", target)
                copies.append(target)
                acknowledged.append(follower.acknowledged())

            copy("begin")
            follower.on_step = copy
            await follower.receive(leader, entries=[later_entry(member, leader.snapshot.index + 1)])
            await follower.wait_installed(leader)
            copy("end")
            return leader, *had

    async def restart(directory: Path) -> tuple[int, int, list[bytes]]:
        async with open_member(directory) as member:
            # What the log notes as committed is applied at once, without a leader.
            await until(lambda: member.raft.applied_index == member.raft.committed_index)
            values = read(member.store, b"of the leader")
            assert member.state.lessor.keys_of(LEASE_ID) == ([b"of the leader"] if values else [])
            assert member.store.current_revision >= (leader.revision if values else 1)
            return member.recovered.snapshot.index, member.raft.last_index, values

    async def elect(directory: Path) -> int:
        async with open_member(directory) as member:
            await member.elect()
            return member.store.current_revision

    leader, last_index, revision = run(live())
    found = [run(restart(directory)) for directory in copies]

    index = leader.snapshot.index
    as_before: tuple[int, int, list[bytes]] = (0, last_index, [])
    as_sent, with_entry = (index, index, [b"19"]), (index, index + 1, [b"19"])
    assert [path.name.partition("-")[2] for path in copies] == ["begin", *STEPS, "end"]
    # The log notes it as committed with the second record: from then on the store is built from the file again.
    assert found == [as_before] * 4 + [as_sent] + [with_entry] * 4
    assert acknowledged == [0] * 8 + [index + 1]
    assert [run(elect(directory)) for directory in copies[:4]] == [revision] * 4, (
        "it is the only member of its cluster, as before"
    )


def test_after_a_crash_before_its_commit_the_log_may_grow_beyond_the_snapshot(tmp_path: Path) -> None:
    """The record without its commit: the member lives on as before, and its log may come to commit beyond it."""
    copies: list[Path] = []

    async def live() -> LeaderSnapshot:
        async with open_follower(tmp_path) as (follower, leader):

            def copy(step: str) -> None:
                if step == "persisted" and not copies:
                    copies.append(tmp_path / "half")
                    copy_files(tmp_path / "live", copies[0])

            follower.on_step = copy
            await follower.receive(leader)
            await follower.wait_installed(leader)
            return leader

    async def grow(beyond: int) -> int:
        async with open_member(copies[0]) as member:
            await member.elect()
            await member.put(beyond + 5 - member.raft.applied_index)
            return member.store.current_revision

    async def restart(revision: int) -> None:
        async with open_member(copies[0]) as member:
            await until(lambda: member.raft.applied_index == member.raft.committed_index)
            assert member.store.current_revision == revision

    leader = run(live())
    revision = run(grow(leader.snapshot.index))
    run(restart(revision))


@pytest.mark.parametrize("is_native", [False, True])
def test_the_snapshot_replaces_the_whole_state(tmp_path: Path, is_native) -> None:
    async def scenario() -> None:
        async with open_follower(tmp_path, is_native=is_native) as (follower, leader):
            member = follower.member
            own_id = member.member_id
            member.state.lessor.grant(5, 600)
            member.state.alarms.activate(own_id, 2)
            member.backend.put(buckets.AUTH, b"buffered", b"x")
            assert read(member.store, b"k0") == [b"v"]
            await follower.receive(leader)
            await follower.wait_installed(leader)

            assert (read(member.store, b"k0"), read(member.store, b"of the leader")) == ([], [b"19"])
            assert member.store.current_revision == leader.revision
            assert member.backend.get(buckets.AUTH, b"buffered") is None
            assert member.state.lessor.keys_of(LEASE_ID) == [b"of the leader"]
            assert len(member.state.lessor) == 1
            assert [(one.memberID, one.alarm) for one in member.state.alarms.list_alarms()] == [(ALARMED_ID, 1)]
            assert sorted(one.id for one in member.membership.get_members()) == sorted([own_id, leader.leader_id])
            assert sorted(member.raft.conf_state.voters) == sorted([own_id, leader.leader_id])
            assert member.snapshots.creator.last_index == leader.snapshot.index
            assert member.snapshots.installing == 0

    run(scenario())


def test_later_entries_are_applied_and_survive_a_restart(tmp_path: Path) -> None:
    async def first() -> LeaderSnapshot:
        async with open_follower(tmp_path) as (follower, leader):
            member = follower.member
            await follower.receive(leader)
            await follower.wait_installed(leader)
            assert read(member.store, DOOMED_KEY) == [b""]
            follower.append(leader, [later_entry(member, leader.snapshot.index + n) for n in (1, 2)])
            await until(lambda: member.raft.applied_index == leader.snapshot.index + 2)
            await member.wait_quiet()
            assert follower.acknowledged() == leader.snapshot.index + 2
            assert read(member.store, DOOMED_KEY) == []
            return leader

    async def second(leader: LeaderSnapshot) -> None:
        async with open_member(tmp_path / "live") as member:
            assert member.raft.last_index == leader.snapshot.index + 2
            await until(lambda: member.raft.applied_index == member.raft.committed_index)
            assert (read(member.store, b"of the leader"), read(member.store, DOOMED_KEY)) == ([b"19"], [])

    leader = run(first())
    run(second(leader))


def test_a_damaged_file_stops_the_member_and_keeps_its_data(tmp_path: Path) -> None:
    async def scenario() -> None:
        async with open_follower(tmp_path) as (follower, leader):
            leader.path.write_bytes(b"\0" * leader.path.stat().st_size)
            await follower.receive(leader)
            await until(lambda: follower.member.raft_loop.has_failed)

            failure = follower.member.fatal.result()
            assert isinstance(failure, StorageError) and "installation" in str(failure)
            assert (follower.acknowledged(), follower.steps) == (0, [])

    async def restart() -> None:
        async with open_member(tmp_path / "live") as member:
            await member.elect()
            assert member.raft.is_leader and read(member.store, b"k1") == [b"v"]

    run(scenario())
    run(restart())


def test_a_full_disk_stops_the_member_before_it_acknowledges(tmp_path: Path) -> None:
    async def scenario() -> None:
        async with open_follower(tmp_path) as (follower, leader):
            follower.member.wal.failing = True
            follower.member.snapshotter.failing = True
            await follower.receive(leader)
            await until(lambda: follower.member.raft_loop.has_failed)

            assert isinstance(follower.member.fatal.result(), OSError)
            assert (follower.is_restored, follower.acknowledged()) == (False, 0)

    run(scenario())


@pytest.mark.parametrize("state", [None, HardState(LEADER_TERM, 0, 1)])
def test_a_snapshot_without_its_commit_is_refused_before_the_log_is_touched(
    tmp_path: Path, state: HardState | None
) -> None:
    async def scenario() -> None:
        async with open_follower(tmp_path) as (follower, leader):
            path = Path(follower.member.snapshotter.db_file_path(leader.snapshot.index))
            path.write_bytes(leader.path.read_bytes())
            with pytest.raises(InvariantError, match="without the hard state"):
                await follower.member.snapshots._installer.install(Write([], state, leader.snapshot, [], True))
            assert follower.steps == []

    run(scenario())


def test_a_change_of_members_that_waits_to_be_applied_gives_way_to_a_snapshot(tmp_path: Path) -> None:
    async def scenario() -> None:
        async with open_follower(tmp_path, puts=1) as (follower, leader):
            member = follower.member
            applied = member.raft.applied_index
            for number in range(member.store.slice_kvs):
                member.store.put(b"a%d" % number, b"")
            member.backend.end_batch()
            member.watches._catch_up.unsent_revisions = 1  # the deletion waits, and so does the change behind it
            member.raft.propose([member.make_entry(kinds.DELETE_RANGE, DeleteRangeRequest(key=b"a", range_end=b"b"))])
            member.raft.propose_conf_change(raft_pb2.ConfChange(type=raft_pb2.ConfChangeRemoveNode, node_id=99))
            member.raft_loop.schedule()
            await until(lambda: member.raft.committed_index == applied + 2)

            await follower.receive(leader)
            member.watches._catch_up.unsent_revisions = 0

            await until(lambda: follower.is_restored or member.fatal.done())
            assert not member.fatal.done()

    run(scenario())


@pytest.mark.parametrize("is_native", [False, True])
def test_without_room_for_the_new_store_the_member_waits_and_then_installs_it(tmp_path, monkeypatch, is_native):
    """Go's etcd does not announce the size of a snapshot, so the transport cannot refuse it."""
    monkeypatch.setattr(install, "NO_SPACE_RETRY_SECONDS", 0.01)
    lines = Lines()

    async def scenario(disk):
        async with open_follower(tmp_path, is_native=is_native) as (follower, leader):
            member = follower.member
            member.snapshots._installer._log = logger_with(lines)
            disk.leave_free(MIB // 2)
            await follower.receive(leader)
            await until(lambda: sum("no space left" in line.get("error", "") for line in lines.lines) >= 2)
            assert not member.raft_loop.has_failed and follower.acknowledged() == 0
            assert read(member.store, b"k0") == [b"v"]

            disk.leave_free(4 * MIB)
            await follower.wait_installed(leader)
            assert read(member.store, b"of the leader") == [b"19"]
            assert list(member.folders.snap.glob("*.snap.db")) == [] and store_versions(member) == 1

    with small_disk(tmp_path / "disk", 80 * MIB) as disk:
        (tmp_path / "live").symlink_to(disk.path)
        run(scenario(disk))


def test_the_file_stays_until_a_database_with_a_lower_index_has_that_of_its_snapshot(tmp_path):
    async def scenario():
        async with open_follower(tmp_path) as (follower, leader):
            member, committed = follower.member, []
            leader.snapshot.index += 3
            release = member.snapshotter.release_snap_dbs

            def note_and_release(index):
                committed.append(member.backend.committed_index)
                return release(index)

            member.snapshotter.release_snap_dbs = note_and_release
            await follower.receive(leader)
            await follower.wait_installed(leader)
            assert committed == [leader.snapshot.index]

    run(scenario())


def test_a_start_removes_the_files_of_snapshots_that_a_crash_has_left(tmp_path):
    async def start():
        async with open_member(tmp_path) as member:
            await member.elect()
            return member.folders.snap

    snap = run(start())
    for name in ("0000000000000001.snap.db", "00000000000fffff.snap.db", "tmp123", "db.tmp.4"):
        (snap / name).write_bytes(b"left")
    assert sorted(path.name for path in run(start()).iterdir()) == ["db", "db-lock"]


@pytest.mark.parametrize("text", [b"of the leader", LEADER_URL.encode()], ids=["key", "member"])
def test_a_corrupt_record_in_a_native_file_is_found_before_the_log_is_touched(tmp_path, text):
    async def scenario():
        async with open_follower(tmp_path, is_native=True) as (follower, leader):
            member = follower.member
            leader.path.write_bytes(leader.path.read_bytes().replace(text, text.upper()))
            await follower.receive(leader)
            await until(lambda: member.raft_loop.has_failed)

            assert "does not match its checksum" in str(member.fatal.result())
            assert (follower.steps, store_versions(member), member.backend.version.damage) == ([], 1, None)

    run(scenario())
