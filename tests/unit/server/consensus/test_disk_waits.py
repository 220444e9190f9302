"""A write that waits long for the disk thread is logged with its cause."""

import threading

import pytest

from etcdkit.server.consensus.disk_waits import EARLIER_JOBS, NEW_SEGMENT, SYNC, DiskWaits
from etcdkit.server.pauses import LOGGED_SECONDS
from tests.support.event_loop import run, until
from tests.unit.log_lines import Lines, logger_with
from tests.unit.server.loop_recorder import MANY, open_recorded, propose


@pytest.mark.parametrize(("seconds", "count"), [(0.0, 0), (0.099, 0), (0.1, 1), (30.0, 1)])
def test_only_long_waits_are_logged(seconds, count):
    lines = Lines()

    DiskWaits(logger_with(lines), lambda: 0.0).note(seconds / 2, seconds / 2, False)

    assert len(lines.lines) == count


def test_a_slow_disk_is_logged_now_and_then():
    lines, now = Lines(), 0.0
    waits = DiskWaits(logger_with(lines), lambda: now)

    for seconds in (0.25, 0.5, 0.75):
        waits.note(0.0, seconds, False)
        now += LOGGED_SECONDS / 2

    assert [line["took"] for line in lines.lines] == ["250ms", "750ms"]


@pytest.mark.parametrize("cause", [SYNC, NEW_SEGMENT, EARLIER_JOBS])
def test_a_member_names_the_cause(tmp_path, cause):
    lines, now, may_end = Lines(), 0.0, threading.Event()

    def take_long(step=""):
        nonlocal now
        may_end.wait()
        now = 0.25

    async def scenario():
        async with open_recorded(tmp_path, stopwatch=lambda: now) as (member, _):
            await member.elect()
            writes = member.raft_loop._writes
            writes._waits = DiskWaits(logger_with(lines), lambda: now)
            if cause == EARLIER_JOBS:
                member.disk.submit(take_long, lambda error: None)
            else:
                member.wal.on_step = take_long
            if cause == NEW_SEGMENT:
                member.wal.wal._encoder.segment_bytes = 1
            try:
                propose(member, MANY)
                await until(lambda: writes.is_writing)
            finally:
                may_end.set()
            await member.wait_quiet()

    run(scenario())

    assert lines.lines == [{"level": "warn", "msg": "writes had to wait for the disk", "work": cause, "took": "250ms"}]
