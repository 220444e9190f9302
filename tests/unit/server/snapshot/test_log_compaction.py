"""The log in memory is bounded in entries and bytes, and keeps what followers need."""

import errno
import os

import pytest

from etcdkit.base.log import silent_logger
from etcdkit.pb.raft_values import ConfState, Entry, Snapshot
from etcdkit.raft.errors import LogCompacted
from etcdkit.raft.storage import MemoryStorage
from etcdkit.server.settings import ServerSettings
from etcdkit.server.snapshot.log_compaction import LogCompactor
from etcdkit.server.snapshot.log_spill import LogSpill
from etcdkit.transport.flow.reserve import Reserve

MIB = 1 << 20
LARGE = bytes(MIB)  # all entries share it
THREE = ConfState([1, 2, 3])


class Log:
    def __init__(self, catchup_entries=5_000, budget_mib=1024, folder=None):
        self.storage = MemoryStorage()
        self.followers = []
        self.is_sending = self.is_disk_frozen = False
        self.jobs = []
        self.term = 1
        self.spill = LogSpill(self.storage, self, lambda: folder, silent_logger())
        self.turns_wanted = 0
        self.reserve = Reserve(
            ServerSettings(memory_budget_bytes=budget_mib * MIB, snapshot_catchup_entries=catchup_entries).memory_plan
        )
        self.compactor = LogCompactor(
            self.storage,
            self.spill,
            catchup_entries=catchup_entries,
            reserve=self.reserve,
            log=silent_logger(),
            follower_indexes=lambda: self.followers,
            is_log_needed=lambda index: self.is_sending,
            store_bytes=lambda: 8 * MIB,
            schedule=self.schedule,
        )

    def schedule(self):
        self.turns_wanted += 1

    def append(self, count, data=b"x"):
        first = self.storage.last_index() + 1
        self.storage.append([Entry(self.term, index, data=data) for index in range(first, first + count)])

    def apply(self, count, data=b"x", *, per_turn=1):
        for _ in range(count // per_turn):
            self.append(per_turn, data)
            self.turn()

    def submit(self, job, done):
        self.jobs.append((job, done))

    def turn(self):
        self.compactor.poll(self.storage.last_index(), THREE)
        while self.jobs and not self.is_disk_frozen:
            job, done = self.jobs.pop(0)
            try:
                job()
            except OSError as error:
                done(error)
            else:
                done(None)

    def count_in_memory(self):
        return len(self.storage._entries)

    def disk_mib(self):
        return sum(file.size_bytes for file in self.spill._files) // MIB

    def __len__(self):
        return self.storage.last_index() - self.storage.first_index() + 1


@pytest.fixture
def small(tmp_path):
    """A log that keeps 2 MiB in memory, and 48 MiB in all."""
    log = Log(catchup_entries=10, budget_mib=16, folder=tmp_path)
    yield log
    log.spill.close()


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
    log, sizes = Log(budget_mib=budget_mib), []
    for _ in range(100):
        log.apply(1, LARGE)
        sizes.append(len(log))

    assert max(sizes) == pytest.approx(usual_mib, abs=2)
    assert log.disk_mib() == 0


def test_the_bytes_grow_with_the_flag():
    log = Log(catchup_entries=10_000)
    log.apply(300, LARGE)

    assert 124 <= len(log) <= 130


def test_a_replayed_log_keeps_its_end_and_is_freed_in_slices():
    log = Log()
    log.apply(1_000, LARGE, per_turn=1_000)

    assert 60 <= len(log) <= 66
    assert log.turns_wanted == 1


@pytest.mark.parametrize("is_sending", [False, True])
def test_a_follower_keeps_its_entries_on_disk_up_to_a_limit(small, is_sending):
    small.is_sending, small.followers = is_sending, [] if is_sending else [0]
    for count in range(1, 48):
        small.apply(1, LARGE)
        assert (len(small), small.count_in_memory() <= 4) == (count, True)
    small.apply(3, LARGE)

    assert len(small) <= 4, "it needs a snapshot now"


def test_spilled_entries_are_read_as_they_were_written(small):
    small.followers, written = [0], []
    for small.term in range(1, 9):
        for count, size in ((1500, 3), (3, 300_000)):
            small.append(count, os.urandom(size))
            written += small.storage.entries(len(written) + 1, len(written) + count + 1)
            small.turn()
    storage, end = small.storage, len(written) + 1
    assert 3 * 1503 < storage.spilled_index() < len(written)

    assert storage.entries(1, end) == written
    assert [storage.term(index) for index in range(1, end)] == [entry.term for entry in written]
    for low in (*range(1, end - 5, 499), storage.spilled_index()):
        assert storage.entries(low, low + 5) == written[low - 1 : low + 4]
        assert storage.entries(low, end, 1) == [written[low - 1]]


def test_the_files_go_as_the_follower_catches_up_also_without_writes(small):
    small.followers = [0]
    small.apply(40, LARGE)
    for acknowledged, disk_mib in ((0, 40), (20, 24), (40, 0)):
        small.followers = [acknowledged]
        small.compactor.recheck_spilled()
        for _ in range(3):
            small.turn()
        assert (small.storage.first_index(), small.disk_mib()) == (acknowledged + 1, disk_mib)


@pytest.mark.parametrize("compacted", [1, 2, 1000])
def test_the_log_may_be_compacted_or_replaced_while_a_piece_is_written(small, compacted):
    small.is_sending = small.is_disk_frozen = True
    small.apply(6, LARGE)
    if compacted <= 6:
        small.compactor.cut(compacted, 6, THREE)
    else:
        small.storage.apply_snapshot(Snapshot(b"", compacted, 1, THREE))
    small.is_disk_frozen = False
    small.apply(6, LARGE)

    indexes = range(compacted + 1, small.storage.last_index() + 1)
    assert small.storage.first_index() == indexes.start
    assert [entry.index for entry in small.storage.entries(indexes.start, indexes.stop)] == list(indexes)


def test_a_corrupt_piece_counts_as_compacted(small):
    small.is_sending = True
    small.apply(8, LARGE)
    os.pwrite(small.spill._files[0]._file.fileno(), b"!", MIB + 1000)

    with pytest.raises(LogCompacted):
        small.storage.entries(1, 9)
    assert small.storage.first_index() == 3
    assert len(small.storage.entries(3, 9)) == 6


@pytest.mark.parametrize(("is_sending", "kept_mib"), [(False, 7), (True, 15)])
def test_without_room_on_the_disk_fewer_entries_stay_in_memory(small, monkeypatch, is_sending, kept_mib):
    monkeypatch.setattr("etcdkit.base.disk.space.free_bytes", lambda path: 200 * MIB)
    small.is_sending, small.followers = is_sending, [0]
    small.apply(kept_mib, LARGE)
    assert (len(small), small.disk_mib()) == (kept_mib, 0)
    assert small.reserve.follower_bytes // MIB == kept_mib - 2
    small.apply(2, LARGE)

    assert len(small) <= 4 and small.reserve.follower_bytes == 0


def test_the_files_leave_room_for_a_defragmentation_and_the_disk_is_tried_again(small, monkeypatch):
    room_mib = 256 + 8 + 7
    monkeypatch.setattr("etcdkit.base.disk.space.free_bytes", lambda path: (room_mib - small.disk_mib()) * MIB)
    small.is_sending = True
    for _ in range(15):
        small.apply(1, LARGE)
        assert small.disk_mib() <= 7
    assert len(small.storage.entries(1, 16)) == 15, "as many as without any room"
    room_mib = 1000
    small.apply(30, LARGE)

    assert len(small) > 20
    assert small.count_in_memory() <= 4


@pytest.mark.parametrize("is_idle", [False, True])
def test_the_files_stay_until_the_member_needs_their_space(small, monkeypatch, is_idle):
    small.followers, small.is_sending = [0], True
    small.apply(4, LARGE)
    free_mib = 128 + 8
    monkeypatch.setattr("etcdkit.base.disk.space.free_bytes", lambda path: free_mib * MIB)
    small.apply(4, LARGE)
    turns_wanted = small.turns_wanted
    small.turn()
    assert (len(small), small.disk_mib(), small.turns_wanted) == (8, 4, turns_wanted)
    free_mib -= 1
    if is_idle:
        small.compactor.recheck_spilled()
        small.turn()
    else:
        small.apply(2, LARGE)

    assert (small.storage.first_index(), small.disk_mib()) == (5, 0)


def test_a_failed_write_frees_the_files_although_the_disk_reports_room(small, monkeypatch):
    def exceed_quota(*arguments):
        raise OSError(errno.EDQUOT, os.strerror(errno.EDQUOT))

    small.is_sending = True
    small.apply(4, LARGE)
    monkeypatch.setattr("etcdkit.storage.spill_file.write_whole", exceed_quota)
    small.apply(2, LARGE)

    assert (small.storage.first_index(), small.disk_mib()) == (7, 0)


def test_a_snapshot_on_disk_does_not_wait_for_a_slow_follower():
    log = Log(catchup_entries=10)
    log.followers = [0]
    log.apply(200)
    assert len(log) == 200

    assert log.compactor.maybe_compact_behind(195, THREE) == 185
    assert log.storage.first_index() == 186


def test_nothing_is_removed_while_a_snapshot_is_sent(small):
    small.is_sending = True
    small.apply(300)
    assert small.compactor.maybe_compact_behind(300, THREE) is None
    assert len(small) == 300
    small.is_sending = False
    small.apply(100)

    assert len(small) == 10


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
