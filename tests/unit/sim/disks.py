"""A simulated disk with a log."""

from etcdkit.pb.raft_values import Entry, HardState, Snapshot
from sim.faults.planted import NO_FAULTS, Faults
from sim.world.disk import Disk, fresh_disk
from sim.world.wal import VirtualWal

STATE = HardState(1, 0, 1)


def make_wal(disk: Disk, faults: Faults = NO_FAULTS) -> VirtualWal:
    start = disk.find_start()
    return VirtualWal(disk, disk.open_log(start), start, faults)


def make_disk() -> Disk:
    return fresh_disk([Entry(1, 1, 0, b"a")], STATE)


def entries_on(disk: Disk, start: Snapshot | None = None) -> list[int]:
    return [entry.index for entry in disk.open_log(start or Snapshot()).contents.entries]
