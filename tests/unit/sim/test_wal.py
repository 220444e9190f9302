"""The log of a running member: real bytes, segments that end, processes that die between two steps."""

import pytest

from etcdkit.base.invariant import InvariantError
from etcdkit.pb.raft_values import ConfState, Entry, HardState, Snapshot
from etcdkit.server.consensus.effects import Write
from etcdkit.server.snapshot.install import encode_install
from etcdkit.storage.wal import WalSnapshot
from sim.faults.planted import NO_FAULTS
from sim.world.clock import ProcessKilled, as_any
from sim.world.disk import SEGMENT_BYTES, fresh_disk
from sim.world.wal import VirtualWal
from tests.unit.sim.disks import entries_on, make_disk, make_wal


def test_the_real_encoder_refuses_nonsense() -> None:
    wal = make_wal(make_disk())
    with pytest.raises(InvariantError):
        wal.encode([Entry(1, 5, 0, b"gap")], None)


def test_a_process_dies_between_two_steps() -> None:
    for steps, found in ((0, [1]), (1, [1, 2]), (2, [1, 2])):
        disk = make_disk()
        wal = make_wal(disk)
        wal.tear = steps
        batches = [wal.encode([Entry(1, 2, 0, b"b")], None), wal.encode([Entry(1, 3, 0, b"c")], None)]
        with pytest.raises(ProcessKilled):
            for batch in batches:
                wal.persist(batch)
        assert entries_on(disk) == found
        assert disk.segments[-1].is_synced == (steps != 1)


def test_a_full_segment_is_followed_by_the_next_and_goes_when_a_snapshot_covers_it() -> None:
    disk = make_disk()
    wal = make_wal(disk)
    for index in range(2, 12):
        wal.persist(wal.encode([Entry(1, index, 0, bytes(SEGMENT_BYTES // 3))], HardState(1, 0, index - 1)))
    assert len(disk.segments) > 3 and entries_on(disk) == list(range(1, 12))

    snapshot = Snapshot(b"{}", 9, 1, ConfState([1]))
    wal.save_snapshot(snapshot)
    wal.persist(wal.encode_snapshot(WalSnapshot(9, 1, ConfState([1]))))
    wal.release_lock_to(9)
    assert disk.segments[0].name.first_index > 1
    assert disk.find_start() is snapshot and entries_on(disk, snapshot) == [10, 11]


def test_a_received_snapshot_is_noted_with_the_state_that_commits_it() -> None:
    disk = make_disk()
    wal = make_wal(disk)
    snapshot = Snapshot(b"{}", 9, 1, ConfState([1]))
    write = Write([Entry(1, 10, 0, b"x")], HardState(1, 0, 9), snapshot, [], True)
    batches = encode_install(as_any(wal), write, snapshot)
    wal.save_snapshot(snapshot)
    for batch in batches[:2]:
        wal.persist(batch)
    # A power cut at any moment from here on finds the snapshot.
    assert disk.segments[-1].is_synced and disk.find_start() is snapshot
    wal.persist(batches[2])
    assert entries_on(disk, snapshot) == [10]


def test_each_commit_that_is_noted_is_told_with_the_term_of_its_entry_here() -> None:
    noted: list[tuple[int, int]] = []
    disk = fresh_disk([Entry(1, 1, 0, b"a")], HardState(1, 0, 1))
    wal = VirtualWal(
        disk,
        disk.open_log(Snapshot()),
        Snapshot(),
        NO_FAULTS,
        on_commit_noted=lambda index, term: noted.append((index, term)),
    )
    wal.encode([Entry(2, 2), Entry(2, 3)], HardState(2, 0, 1))
    wal.encode([Entry(3, 3)], HardState(3, 0, 2))
    wal.encode_commit(3)
    wal.encode([], HardState(4, 0, 3))

    assert noted == [(2, 2), (3, 3)]
