"""The disk thread in virtual time: jobs in order, each with its delay, none while the disk hangs."""

import pytest

from etcdkit.pb.raft_values import Entry
from sim.world.clock import ProcessLoop, Schedule
from sim.world.disk_queue import DiskQueue
from tests.unit.sim.disks import entries_on, make_disk, make_wal


def make_queue(schedule: Schedule) -> DiskQueue:
    return DiskQueue(ProcessLoop(schedule, rate=1.0, on_killed=lambda: None), lambda: 1.0, is_busy=False)


def test_jobs_take_their_time_one_after_the_other() -> None:
    schedule, seen = Schedule(), list[object]()
    queue = make_queue(schedule)
    for name in ("a", "b"):
        queue.submit(lambda name=name: seen.append(name), seen.append)  # type: ignore[misc]
    assert not queue.is_idle
    schedule.run_until(1.5)
    assert seen == ["a", None]
    schedule.run_until(2.5)
    assert seen == ["a", None, "b", None] and queue.is_idle


def test_a_disk_that_hangs_finishes_nothing() -> None:
    schedule, seen = Schedule(), list[object]()
    queue = make_queue(schedule)
    queue.submit(lambda: seen.append("a"), seen.append)
    queue.hang(5.0)
    schedule.run_until(4.9)
    assert seen == [] and queue.hang_seconds == pytest.approx(0.1)
    schedule.run_until(5.1)
    assert seen == ["a", None]


def test_an_orderly_stop_finishes_what_is_queued_and_tells_nobody() -> None:
    seen = list[object]()
    queue = make_queue(Schedule())
    for name in ("a", "b"):
        queue.submit(lambda name=name: seen.append(name), seen.append)  # type: ignore[misc]
    queue.close()
    assert seen == ["a", "b"]


def test_a_job_may_be_cut_off_by_the_end_of_its_process() -> None:
    disk = make_disk()
    wal = make_wal(disk)
    queue = make_queue(Schedule())
    batches = [wal.encode([Entry(1, 2, 0, b"b")], None), wal.encode([Entry(1, 3, 0, b"c")], None)]

    def persist() -> None:
        for batch in batches:
            wal.persist(batch)

    queue.submit(persist, lambda error: None)
    queue.interrupt(wal, 2)
    assert entries_on(disk) == [1, 2]


def test_a_job_that_fails_says_so() -> None:
    schedule, seen = Schedule(), list[object]()
    queue = make_queue(schedule)

    def fail() -> None:
        raise OSError("full")

    queue.submit(fail, seen.append)
    schedule.run_until(1.0)
    assert len(seen) == 1 and isinstance(seen[0], OSError)
