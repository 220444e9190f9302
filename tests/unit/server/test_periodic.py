"""Periodic tasks run again and again until they are stopped, and a failure is reported."""

import asyncio
import logging
import time

from etcdkit.server.pauses import Pauses
from etcdkit.server.periodic import PeriodicTasks
from tests.support.event_loop import run, until

PAUSES = Pauses({}, logging.getLogger(), time.monotonic)


def test_each_task_runs_at_its_interval() -> None:
    async def scenario() -> None:
        failures: list[BaseException] = []
        runs = {"often": 0, "rarely": 0}
        tasks = PeriodicTasks(asyncio.get_running_loop(), failures.append, PAUSES)

        def often() -> None:
            runs["often"] += 1

        def rarely() -> None:
            runs["rarely"] += 1

        tasks.every(0.001, often, "a test")
        tasks.every(3_600.0, rarely, "a test")
        assert runs["often"] == 0, "the first time is after one interval"
        await until(lambda: runs["often"] == 3)
        tasks.stop()

        assert (runs["rarely"], failures) == (0, [])

    run(scenario())


class ManualLoop:
    """Timers that fire only in `wake`, each a little late."""

    def __init__(self):
        self.now, self.timers = 0.0, []

    def time(self):
        return self.now

    def call_later(self, seconds, callback, *arguments):
        self.timers.append((self.now + seconds, lambda: callback(*arguments)))

    def wake(self, late):
        self.timers.sort(key=lambda timer: timer[0])
        at, callback = self.timers.pop(0)
        self.now = at + late
        callback()


def test_multiples_of_an_interval_share_its_timer() -> None:
    loop, runs = ManualLoop(), []
    pauses = Pauses({}, logging.getLogger(), loop.time)
    tasks = PeriodicTasks(loop, runs.append, pauses)
    for seconds in (0.1, 0.1, 0.5, 30.0):
        tasks.every(seconds, lambda seconds=seconds: runs.append(seconds), "a test")
    for _ in range(300):
        loop.wake(late=0.0001)

    assert [runs.count(seconds) for seconds in (0.1, 0.5, 30.0)] == [600, 60, 1]
    assert [at for at, _ in loop.timers] == [pauses.next_tick_at]


def test_the_next_tick_calls_the_watchdog_once() -> None:
    loop, runs = ManualLoop(), []
    pauses = Pauses({}, logging.getLogger(), loop.time)
    PeriodicTasks(loop, runs.append, pauses).every(0.25, lambda: None, "a test")
    pauses.on_next_tick = lambda: runs.append(pauses.next_tick_at)
    loop.wake(late=0.0)
    loop.wake(late=0.0)

    assert runs == [0.5]


def test_late_ticks_do_not_stretch_a_longer_interval() -> None:
    loop, runs = ManualLoop(), []
    tasks = PeriodicTasks(loop, runs.append, PAUSES)
    tasks.every(0.01, lambda: None, "a test")
    tasks.every(0.1, lambda: runs.append(loop.now), "a test")
    for _ in range(20):
        loop.wake(late=0.04)

    assert len(runs) == 10


def test_after_a_stop_no_task_runs_again() -> None:
    async def scenario() -> None:
        loop = asyncio.get_running_loop()
        runs: list[float] = []
        tasks = PeriodicTasks(loop, lambda error: None, PAUSES)

        def stop_others() -> None:
            runs.append(loop.time())
            tasks.stop()

        tasks.every(0.001, stop_others, "a test")
        tasks.every(0.001, stop_others, "a test")
        await until(lambda: bool(runs))
        later = loop.create_future()
        loop.call_later(0.005, later.set_result, None)
        await later

        assert len(runs) == 1
        assert all(timer.cancelled() for timer in tasks._timers)

    run(scenario())


def test_an_exception_is_reported() -> None:
    async def scenario() -> None:
        failures: list[BaseException] = []
        tasks = PeriodicTasks(asyncio.get_running_loop(), failures.append, PAUSES)

        def broken() -> None:
            raise OSError("no disk")

        tasks.every(0.001, broken, "a test")
        await until(lambda: bool(failures))
        tasks.stop()

        assert str(failures[0]) == "no disk"

    run(scenario())
