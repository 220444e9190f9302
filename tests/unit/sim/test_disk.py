"""Disks: what a crash leaves, and what the next life finds."""

import random

from etcdkit.pb.raft_values import ConfState, Entry, HardState, Snapshot
from etcdkit.storage.wal import WalSnapshot
from sim.faults.planted import Faults
from sim.world.disk import fresh_disk
from tests.unit.sim.disks import STATE, entries_on, make_disk, make_wal


def test_a_new_member_has_a_log_without_entries_or_with_those_of_the_founding() -> None:
    assert entries_on(fresh_disk([], HardState())) == []
    log = make_disk().open_log(Snapshot())
    assert log.contents.hard_state == STATE and [entry.data for entry in log.contents.entries] == [b"a"]


def test_what_was_synced_survives_a_power_cut() -> None:
    for seed in range(20):
        disk = make_disk()
        wal = make_wal(disk)
        wal.persist(wal.encode([Entry(1, 2, 0, b"b")], STATE))
        wal.persist(wal.encode([], HardState(1, 0, 2)))

        disk.lose_power(random.Random(seed))
        assert entries_on(disk) == [1, 2]


def test_a_write_without_its_sync_is_torn_and_the_log_repaired() -> None:
    found = set()
    for seed in range(50):
        disk = make_disk()
        wal = make_wal(disk, Faults(skips_sync=True))
        wal.persist(wal.encode([Entry(1, index, 0, b"x" * 300) for index in range(2, 8)], None))
        disk.lose_power(random.Random(seed))
        found.add(len(entries_on(disk)))

        again = make_wal(disk)  # after the repair the log goes on
        last = len(entries_on(disk))
        again.persist(again.encode([Entry(2, last + 1, 0, b"y")], None))
        assert len(entries_on(disk)) == last + 1
    assert {1, 7} < found and len(found) > 4


def test_a_snapshot_counts_with_its_file_and_its_note() -> None:
    disk = make_disk()
    wal = make_wal(disk)
    snapshot = Snapshot(b"{}", 1, 1, ConfState([1]))
    wal.persist(wal.encode_snapshot(WalSnapshot(1, 1, ConfState([1]))))
    assert disk.find_start().is_empty()

    wal.save_snapshot(snapshot)
    assert disk.find_start() is snapshot and entries_on(disk, snapshot) == []
