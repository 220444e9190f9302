"""Compaction in slices with pauses, and those who wait for its end."""

import asyncio
import time
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

import pytest

from etcdkit.base.host.memory_plan import MemoryPlan
from etcdkit.base.invariant import InvariantError
from etcdkit.base.log import silent_logger
from etcdkit.base.loop.tasks import TaskOwner
from etcdkit.server.metrics.source import MetricsSource
from etcdkit.server.pauses import Pauses
from etcdkit.server.upkeep.compaction_runner import CompactionRunner
from etcdkit.server.upkeep.schedule import TaskSchedule
from etcdkit.state.mvcc.store import Store
from etcdkit.transport.flow.reserve import Reserve
from tests.support.event_loop import run, until
from tests.support.storage.store_on_disk import open_store


class Fixture:
    def __init__(self, store: Store) -> None:
        self.store = store
        self.failures: list[BaseException] = []
        self.metrics = MetricsSource()
        self.runner = CompactionRunner(
            loop=asyncio.get_running_loop(),
            store=store,
            backend=store.backend,
            schedule=TaskSchedule(store.backend, Reserve(MemoryPlan(1 << 30))),
            get_quota_bytes=lambda: 0,
            batch=2,
            pause_seconds=0.0,
            metrics=self.metrics,
            pauses=Pauses(self.metrics.pause_duration_seconds, silent_logger(), time.monotonic),
            tasks=TaskOwner(self.failures.append),
            log=silent_logger(),
        )

    def put(self, count: int) -> None:
        for _ in range(count):
            self.store.put(b"a", b"v")


@contextmanager
def open_fixture(directory: Path) -> Iterator[Fixture]:
    with open_store(directory) as store:
        yield Fixture(store)


def finished(fixture: Fixture) -> int:
    return fixture.metrics.db_compaction_total_duration_milliseconds.count


def test_a_compaction_runs_to_its_end_slice_by_slice(tmp_path: Path) -> None:
    async def scenario() -> None:
        with open_fixture(tmp_path) as fixture:
            fixture.put(9)
            fixture.store.compact(9)
            fixture.runner.start()
            assert fixture.store.is_compacting, "nothing is done in the turn that asks"
            await until(lambda: not fixture.runner.is_running)

            assert fixture.store.counters.compacted_keys == 7
            assert finished(fixture) == 1

    run(scenario())


def test_who_waits_is_told_when_nothing_is_left(tmp_path: Path) -> None:
    async def scenario() -> None:
        with open_fixture(tmp_path) as fixture:
            fixture.put(9)
            fixture.store.compact(9)
            waiting = [asyncio.ensure_future(fixture.runner.wait_finished()) for _ in range(3)]
            await asyncio.gather(*waiting)

            assert not fixture.store.is_compacting

    run(scenario())


def test_with_nothing_to_do_nobody_waits(tmp_path: Path) -> None:
    async def scenario() -> None:
        with open_fixture(tmp_path) as fixture:
            await fixture.runner.wait_finished()
            assert finished(fixture) == 0

    run(scenario())


def test_a_newer_compaction_follows_the_one_that_runs(tmp_path: Path) -> None:
    async def scenario() -> None:
        with open_fixture(tmp_path) as fixture:
            fixture.put(9)
            fixture.store.compact(5)
            fixture.runner.start()
            await asyncio.sleep(0)
            fixture.store.compact(9)
            fixture.runner.start()
            await fixture.runner.wait_finished()

            assert (fixture.store.counters.compacted_keys, finished(fixture)) == (7, 2)

    run(scenario())


def test_one_after_the_other(tmp_path: Path) -> None:
    async def scenario() -> None:
        with open_fixture(tmp_path) as fixture:
            for revision in (5, 9):
                fixture.put(9)
                fixture.store.compact(revision)
                fixture.runner.start()
                await fixture.runner.wait_finished()

            assert finished(fixture) == 2

    run(scenario())


def test_one_who_gives_up_waiting_does_not_disturb_the_others(tmp_path: Path) -> None:
    async def scenario() -> None:
        with open_fixture(tmp_path) as fixture:
            fixture.put(9)
            fixture.store.compact(9)
            impatient = asyncio.ensure_future(fixture.runner.wait_finished())
            patient = asyncio.ensure_future(fixture.runner.wait_finished())
            await asyncio.sleep(0)
            impatient.cancel()
            await patient

            assert fixture.failures == []

    run(scenario())


def test_a_broken_store_ends_the_member(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    async def scenario() -> None:
        with open_fixture(tmp_path) as fixture:

            def broken(store: Store, batch: int) -> bool:
                raise InvariantError("broken")

            fixture.put(9)
            fixture.store.compact(9)
            with monkeypatch.context() as patch:
                patch.setattr(Store, "compact_step", broken)
                fixture.runner.start()
                await until(lambda: bool(fixture.failures))

            assert [str(error) for error in fixture.failures] == ["broken"]

    run(scenario())


def test_a_stop_ends_the_slices_and_the_waiting(tmp_path: Path) -> None:
    async def scenario() -> None:
        with open_fixture(tmp_path) as fixture:
            fixture.put(9)
            fixture.store.compact(9)
            waiting = asyncio.ensure_future(fixture.runner.wait_finished())
            await asyncio.sleep(0)
            fixture.runner.stop()
            await until(waiting.done)
            assert waiting.cancelled()
            removed = fixture.store.counters.compacted_keys
            for _ in range(10):
                await asyncio.sleep(0)

            assert fixture.store.counters.compacted_keys == removed and fixture.store.is_compacting

    run(scenario())
