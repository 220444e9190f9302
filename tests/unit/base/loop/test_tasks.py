"""The owner of tasks: it cancels them when it closes, and reports their errors."""

import asyncio
import threading

import pytest

from etcdkit.base.errors import EtcdError, NoSpace
from etcdkit.base.invariant import InvariantError
from etcdkit.base.loop.tasks import TaskOwner, run_on_thread
from tests.support.event_loop import run, until
from tests.support.patience import PATIENCE_SECONDS


def test_an_exception_of_a_task_is_reported() -> None:
    async def scenario() -> None:
        failures: list[BaseException] = []
        owner = TaskOwner(failures.append)

        async def fail() -> None:
            raise ValueError("oh")

        async def succeed() -> None:
            await asyncio.sleep(0)

        owner.start(fail())
        owner.start(succeed())
        await until(lambda: bool(failures))
        await owner.close()

        assert [str(error) for error in failures] == ["oh"]

    run(scenario())


def test_closing_cancels_running_tasks_and_waits_for_them() -> None:
    async def scenario() -> None:
        failures: list[BaseException] = []
        events: list[str] = []
        owner = TaskOwner(failures.append)

        async def endless() -> None:
            try:
                await asyncio.Event().wait()
            finally:
                await asyncio.sleep(0)
                events.append("cleaned up")

        owner.start(endless())
        owner.start(endless())
        await asyncio.sleep(0)
        await owner.close()

        assert events == ["cleaned up"] * 2 and failures == []

    run(scenario())


def test_an_exception_during_the_cancellation_is_reported() -> None:
    async def scenario() -> None:
        failures: list[BaseException] = []
        owner = TaskOwner(failures.append)

        async def stubborn() -> None:
            try:
                await asyncio.Event().wait()
            finally:
                raise ValueError("while cleaning up")

        owner.start(stubborn())
        await asyncio.sleep(0)
        await owner.close()
        await asyncio.sleep(0)

        assert [str(error) for error in failures] == ["while cleaning up"]

    run(scenario())


def test_closing_without_tasks_returns() -> None:
    async def scenario() -> None:
        await TaskOwner(lambda error: None).close()

    run(scenario())


def test_a_task_that_is_started_during_the_close_is_cancelled_too() -> None:
    async def scenario() -> None:
        failures: list[BaseException] = []
        ended: list[str] = []
        owner = TaskOwner(failures.append)

        async def wait(name: str) -> None:
            try:
                await asyncio.Event().wait()
            finally:
                if name == "first":
                    owner.start(wait("second"))
                    await asyncio.sleep(0)
                ended.append(name)

        owner.start(wait("first"))
        await asyncio.sleep(0)
        await owner.close()

        assert sorted(ended) == ["first", "second"] and failures == []
        assert not owner._tasks

    run(scenario())


@pytest.mark.parametrize(
    ("error", "refusal", "is_reported"),
    [(NoSpace(), NoSpace, False), (ValueError("x"), EtcdError, False), (InvariantError("x"), None, True)],
)
def test_a_request_that_fails_is_refused(error: Exception, refusal: type | None, is_reported: bool) -> None:
    """Only a broken invariant or a failed write stops the member."""

    async def scenario() -> None:
        asyncio.get_running_loop().set_exception_handler(lambda loop, context: None)
        failures: list[BaseException] = []
        refusals: list[EtcdError] = []
        owner = TaskOwner(failures.append)

        async def fail() -> None:
            raise error

        owner.start_request(fail(), refusals.append)
        await until(lambda: bool(failures or refusals))

        assert (failures == [error]) is is_reported
        assert [isinstance(one, refusal or EtcdError) for one in refusals] == [True] * (not is_reported)
        await owner.close()

    run(scenario())


def test_a_cancelled_wait_ends_after_the_work_on_the_thread() -> None:
    """Otherwise its file would be closed, and the descriptor reused, while the thread still writes."""

    async def scenario() -> None:
        may_end, has_ended = threading.Event(), threading.Event()

        def job() -> None:
            may_end.wait(PATIENCE_SECONDS)
            has_ended.set()

        task = asyncio.ensure_future(run_on_thread(job))
        await asyncio.sleep(0)
        for _ in range(2):
            task.cancel()
            await asyncio.sleep(0)
        assert not task.done()
        may_end.set()
        with pytest.raises(asyncio.CancelledError):
            await task
        assert has_ended.is_set()

    run(scenario())


def test_the_result_or_the_exception_of_the_thread_is_returned() -> None:
    async def scenario() -> None:
        assert await run_on_thread(lambda: 5) == 5
        with pytest.raises(ZeroDivisionError):
            await run_on_thread(lambda: 1 // 0)

    run(scenario())
