"""Bugs of self-repair."""

from etcdkit.embed.self_repair import rules
from etcdkit.pb.raft_values import HardState, Snapshot
from sim.faults.planted import NO_FAULTS
from sim.world.disk import fresh_disk
from sim.world.wal import VirtualWal
from tests.sim.planting import Bug, Patch

right_record, right_merge = rules.record_snapshot, rules.merge_hard_state


def repairs(settings):
    return settings.has_corrupt_stores and settings.members > 1


def drop_suffix(wal, own, snapshot, donor_term):
    """The member begins a new log at the snapshot, with its term and vote."""
    disk = wal._disk
    disk.segments = fresh_disk([], HardState()).segments
    empty = VirtualWal(disk, disk.open_log(Snapshot()), Snapshot(), NO_FAULTS)
    right_record(empty, HardState(own.term, own.vote, 0), snapshot, donor_term)


def forget_vote(own, snapshot, donor_term):
    return right_merge(HardState(own.term, 0, own.commit), snapshot, donor_term)


REPAIR_BUGS = {
    "a repair drops the log's suffix": Bug(patch=Patch(rules, "record_snapshot", drop_suffix), needs=repairs),
    "a repair forgets the vote": Bug(patch=Patch(rules, "merge_hard_state", forget_vote), needs=repairs),
}
