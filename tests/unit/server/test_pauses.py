"""Long pieces of work are logged and counted by name; short ones leave no trace."""

import os
import subprocess
import sys

import pytest

from etcdkit.server.core_wait import CoreWait, ThreadWait
from etcdkit.server.metrics.source import Histograms
from etcdkit.server.pauses import LOGGED_SECONDS, PAUSE_SECONDS, Pauses
from tests.support.patience import PATIENCE_SECONDS
from tests.unit.log_lines import Lines, logger_with


def test_long_work_is_counted_and_logged_now_and_then() -> None:
    histograms: Histograms = {}
    lines = Lines()
    now = [100.0]
    pauses = Pauses(histograms, logger_with(lines), lambda: now[0])

    pauses.note("compaction", PAUSE_SECONDS / 2)
    assert (histograms, lines.lines) == ({}, [])

    for seconds in (0.05, 0.06, 0.07):
        pauses.note("compaction", seconds)
        now[0] += LOGGED_SECONDS / 2
    assert histograms[("compaction",)].count == 3
    assert [(line["work"], line["took"]) for line in lines.lines] == [("compaction", "50ms"), ("compaction", "70ms")]


def test_a_short_pause_does_not_hide_a_long_one():
    lines = Lines()
    pauses = Pauses({}, logger_with(lines), lambda: 100.0)
    for seconds in (0.3, 8.0, 0.7, 9.0):
        pauses.note("reads from the disk", seconds)
    assert [line["took"] for line in lines.lines] == ["300ms", "8s"]


def test_work_is_not_blamed_for_the_wait_for_a_core():
    histograms, lines = {}, Lines()
    now = waited = 0.0
    core_wait = CoreWait(lambda: now, lambda: waited)
    pauses = Pauses(histograms, logger_with(lines), lambda: now, core_wait)

    def work(name, seconds, waited_seconds):
        nonlocal now, waited
        core_wait.sample()
        now, waited = now + seconds, waited + waited_seconds
        core_wait.sample()  # a heartbeat may come before the report
        pauses.note(name, seconds)

    work("expired v2 keys", 0.5, 0.5)
    work("heartbeat", 0.0625, 0.0625)
    work("compaction", 0.25, 0.0625)

    assert list(histograms) == [("waiting for a core",), ("compaction",)]
    assert [line["msg"] for line in lines.lines] == [
        "all requests had to wait: the process waited for a core",
        "all requests had to wait for one piece of work",
    ]


def test_the_system_tells_how_long_a_thread_waited_for_a_core(request):
    wait = ThreadWait()
    request.addfinalizer(wait.close)
    before = wait.read_seconds()
    if before is None:
        pytest.skip("this kernel has no scheduler statistics")
    cores = os.sched_getaffinity(0)
    os.sched_setaffinity(0, {min(cores)})
    rival = subprocess.Popen(
        [sys.executable, "-c", f"import time\nwhile time.process_time() < {PATIENCE_SECONDS}: pass"]
    )
    try:
        while wait.read_seconds() < before + 0.05:
            assert rival.poll() is None
    finally:
        os.sched_setaffinity(0, cores)
        rival.kill()
        rival.wait()
