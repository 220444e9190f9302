"""The simulator's own account of what a WAL holds."""

from etcdkit.pb.raft_values import Entry, HardState
from sim.checks.durable_log import DurableLog


def make_log():
    return DurableLog(0, {0: 0, 1: 1, 2: 2, 3: 2}, HardState(2, 7, 1))


def test_a_write_counts_only_after_its_sync():
    log = make_log()
    log.note_encoded(1, [Entry(3, 4)], HardState(3, 8, 3))
    assert not log.has_held(4, 3) and not log.has_voted(3, 8)

    log.note_synced(1)
    assert log.has_held(4, 3) and log.has_voted(3, 8) and log.has_voted(2, 9) and not log.has_voted(3, 9)


def test_entries_are_not_safe_once_a_write_may_replace_them():
    log = make_log()
    log.note_encoded(1, [Entry(3, 2)])
    assert log.find_safe_index() == 1

    log.note_synced(1)
    assert log.terms == {0: 0, 1: 1, 2: 3} and log.has_held(3, 2)


def test_a_received_snapshot_replaces_the_log_with_the_commit_index():
    log = make_log()
    log.note_encoded(1, snapshot=(9, 4))
    log.note_encoded(2, state=HardState(4, 0, 9))
    log.note_synced(1)
    assert (log.snapshot_index, log.last_index) == (0, 3)

    log.note_synced(2)
    assert (log.snapshot_index, log.terms) == (9, {9: 4})


def test_an_own_snapshot_keeps_the_entries_after_it():
    log = make_log()
    log.note_encoded(1, snapshot=(1, 1))
    log.note_synced(1)
    assert (log.snapshot_index, log.last_index) == (1, 3)
