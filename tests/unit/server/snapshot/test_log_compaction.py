"""The log in memory is bounded in entries and bytes, and keeps what followers need."""

from __future__ import annotations

import pytest

from etcdkit.base.log import silent_logger
from etcdkit.pb.raft_values import ConfState, Entry, Snapshot
from etcdkit.raft.storage import MemoryStorage
from etcdkit.server.snapshot.log_compaction import LogCompactor

MIB = 1 << 20
LARGE = bytes(MIB)  # all entries share it
THREE = ConfState([1, 2, 3])


class Log:
    def __init__(self, catchup_entries=5_000, budget_mib=1024):
        self.storage = MemoryStorage()
        self.followers = []
        self.is_sending = self.is_install_late = False
        self.turns_wanted = 0
        self.compactor = LogCompactor(
            self.storage,
            catchup_entries=catchup_entries,
            budget_bytes=budget_mib * MIB,
            log=silent_logger(),
            follower_indexes=lambda: self.followers,
            is_log_needed=lambda index, is_small: self.is_sending or (self.is_install_late and is_small),
            schedule=self.schedule,
        )

    def schedule(self):
        self.turns_wanted += 1

    def append(self, count, data=b"x"):
        first = self.storage.last_index() + 1
        self.storage.append([Entry(1, index, data=data) for index in range(first, first + count)])

    def apply(self, count, data=b"x", *, per_turn=1):
        for _ in range(count // per_turn):
            self.append(per_turn, data)
            self.compactor.poll(self.storage.last_index(), THREE)

    def __len__(self):
        return self.storage.last_index() - self.storage.first_index() + 1


def test_every_100_entries_the_log_is_cut_down_to_the_catch_up_entries():
    log = Log()
    log.apply(5_099)
    assert len(log) == 5_099
    log.apply(1)

    assert len(log) == 5_000
    assert (log.storage.snapshot().index, log.storage.snapshot().conf_state) == (5_100, THREE)
    assert log.turns_wanted == 0, "so few entries are freed at once"


def test_entries_that_are_not_applied_stay_and_do_not_count():
    log = Log(catchup_entries=10)
    log.append(500, LARGE)
    log.compactor.poll(30, THREE)

    assert log.storage.first_index() == 21


def test_large_entries_are_bounded_in_bytes():
    log = Log()
    log.apply(70, LARGE)
    for _ in range(200):
        log.apply(1, LARGE)
        assert 60 <= len(log) <= 66


@pytest.mark.parametrize(("budget_mib", "usual_mib"), [(16, 2), (128, 16), (512, 64), (2048, 64)])
def test_the_limits_follow_the_memory_budget(budget_mib, usual_mib):
    def peak_mib(log):
        sizes = []
        for _ in range(budget_mib + 10):
            log.apply(1, LARGE)
            sizes.append(len(log))
        return pytest.approx(max(sizes), abs=2)

    usual, followed, sending = (Log(budget_mib=budget_mib) for _ in range(3))
    followed.followers, sending.is_sending = [0], True

    assert (peak_mib(usual), peak_mib(followed), peak_mib(sending)) == (usual_mib, 4 * usual_mib, budget_mib)


def test_the_bytes_grow_with_the_flag():
    log = Log(catchup_entries=10_000)
    log.apply(300, LARGE)

    assert 124 <= len(log) <= 130


def test_a_replayed_log_keeps_its_end_and_is_freed_in_slices():
    log = Log()
    log.apply(1_000, LARGE, per_turn=1_000)

    assert 60 <= len(log) <= 66
    assert log.turns_wanted == 1


def test_a_connected_follower_keeps_its_entries_up_to_a_limit():
    log = Log()
    log.followers = [10, 100]
    log.apply(250, LARGE)
    assert log.storage.first_index() == 11
    log.followers = [10]
    log.apply(17, LARGE)
    assert log.storage.first_index() > 11
    log.apply(2, LARGE)

    assert len(log) <= 66, "it needs a snapshot now"


def test_a_snapshot_on_disk_does_not_wait_for_a_slow_follower():
    log = Log(catchup_entries=10)
    log.followers = [0]
    log.apply(200)
    assert len(log) == 200

    assert log.compactor.maybe_compact_behind(195, THREE) == 185
    assert log.storage.first_index() == 186


def test_a_late_installation_keeps_the_log_only_while_it_is_small():
    log = Log(catchup_entries=10)
    log.is_install_late = True
    log.apply(250, LARGE)
    assert log.compactor.maybe_compact_behind(250, THREE) is None
    assert len(log) == 250
    log.apply(10, LARGE)

    assert len(log) < 20


def test_nothing_is_removed_while_a_snapshot_is_sent():
    log = Log(catchup_entries=10)
    log.is_sending = True
    log.apply(300, LARGE)
    assert log.compactor.maybe_compact_behind(300, THREE) is None
    assert len(log) == 300
    log.is_sending = False
    log.apply(2, LARGE)

    assert len(log) == 10


def test_it_goes_on_after_a_snapshot_of_the_leader():
    log = Log()
    log.apply(60, LARGE)
    log.storage.apply_snapshot(Snapshot(b"", 1_000, 1, THREE))
    log.compactor.maybe_compact_behind(60, THREE)  # its own, older snapshot has reached the disk
    log.compactor.poll(1_000, THREE)
    log.apply(60, LARGE)
    assert (len(log), log.storage.snapshot().index) == (60, 1_000)
    log.apply(60, LARGE)

    assert 60 <= len(log) <= 66
