"""The watchdog reports pauses that no piece of work has reported, with their kind and their code."""

import json
import subprocess
import sys

import pytest

from etcdkit.base.log import silent_logger
from etcdkit.cli.etcd import watchdog
from etcdkit.cli.etcd.watchdog import CHECK_SECONDS, IDLE_CHECK_SECONDS, ThreadUsage, Watchdog
from etcdkit.server.metrics.source import Histograms
from etcdkit.server.pauses import Pauses
from tests.support.patience import PATIENCE_SECONDS
from tests.support.reference import REPOSITORY

START = ThreadUsage(seconds=0.0, cpu_seconds=0.0, major_faults=0)


def watch(*usages: ThreadUsage) -> tuple[Watchdog, Pauses, Histograms]:
    histograms: Histograms = {}
    pauses = Pauses(histograms, silent_logger(), lambda: 0.0)
    return Watchdog(pauses, iter([START, *usages]).__next__), pauses, histograms


@pytest.mark.parametrize(
    ("usage", "expected"),
    [
        (ThreadUsage(0.02, 0.02, 0), []),
        (ThreadUsage(0.05, 0.04, 0), [(watchdog.OTHER_WORK,)]),
        (ThreadUsage(0.05, 0.001, 3), [(watchdog.PAGE_FAULTS,)]),
        (ThreadUsage(0.05, 0.001, 0), []),
        (ThreadUsage(0.5, 0.001, 0), [(watchdog.WAITING,)]),
    ],
)
def test_a_late_check_is_a_pause(usage: ThreadUsage, expected: list[tuple[str]]) -> None:
    dog, _, histograms = watch(usage)
    dog.check()

    assert list(histograms) == expected


def test_a_pause_counts_once() -> None:
    dog, pauses, histograms = watch(ThreadUsage(0.06, 0.06, 0), ThreadUsage(0.12, 0.12, 0))
    pauses.note("compaction", 0.05)
    dog.check()
    assert list(histograms) == [("compaction",)]

    dog.check()
    assert list(histograms) == [("compaction",), (watchdog.OTHER_WORK,)]


def test_an_idle_member_is_checked_less_often() -> None:
    dog, _, histograms = watch(ThreadUsage(0.01, 0.0, 0), ThreadUsage(0.11, 0.05, 0))

    assert (dog.check(), dog.check(), histograms) == (IDLE_CHECK_SECONDS, CHECK_SECONDS, {})


def test_an_idle_member_is_checked_when_its_tick_wakes_it() -> None:
    dog, _, histograms = watch(ThreadUsage(0.01, 0.0, 0), ThreadUsage(0.07, 0.0, 0), ThreadUsage(0.17, 0.0, 0))

    assert [dog.check(seconds) for seconds in (0.06, 0.0, 5.0)] == [0.06, IDLE_CHECK_SECONDS, IDLE_CHECK_SECONDS]
    assert histograms == {}


# In a process of its own, because pytest uses SIGALRM, too.
SCRIPT = """
import asyncio, json, signal, time, uvloop
from etcdkit.cli.etcd.watchdog import watch_loop
from etcdkit.server.pauses import Pauses
from etcdkit.server.periodic import PeriodicTasks
from tests.unit.log_lines import Lines, logger_with

def slow_code():
    while signal.getitimer(signal.ITIMER_REAL)[0]: pass
    time.sleep(0.2)

async def main():
    lines = Lines()
    pauses = Pauses({}, logger_with(lines), lambda: time.monotonic() * 1e6)
    PeriodicTasks(asyncio.get_running_loop(), print, pauses).every(0.1, lambda: None, "a test")
    with watch_loop(pauses):
        while pauses.on_next_tick is None:  # an idle member's watchdog has no timer of its own
            await asyncio.sleep(0.01)
        while not any("slow_code" in line.get("where", "") for line in lines.lines):
            await asyncio.sleep(0.01)
            slow_code()
    print(json.dumps([lines.lines[-1], signal.getitimer(signal.ITIMER_REAL)[0]]))

uvloop.run(main())
"""


@pytest.mark.medium
def test_the_log_names_the_code_that_kept_the_loop() -> None:
    done = subprocess.run(
        [sys.executable, "-c", SCRIPT], cwd=REPOSITORY, capture_output=True, check=True, timeout=PATIENCE_SECONDS
    )
    line, alarm_seconds = json.loads(done.stdout)

    assert line["where"].startswith("slow_code (<string>:") and " < main (" in line["where"]
    assert alarm_seconds == 0
