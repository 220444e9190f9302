"""All sliced work shares one allowance. Slices take time only on the test's stopwatch."""

import asyncio
import gc
import weakref
from collections import Counter
from types import SimpleNamespace

import pytest
import uvloop

from etcdkit.base.loop.allowance import SHARE_SECONDS, TURN_SECONDS, get_allowance
from etcdkit.base.loop.tasks import run_in_turns, wait_for_turn
from etcdkit.embed.grpc_methods import GuardedScheduler


class TimedTurns:
    def __init__(self):
        self.loop = asyncio.get_running_loop()
        self.now = 0.0
        self.turn = 0
        self.apply_seconds = 0.0
        self.unsliced_seconds = 0.0
        self.seconds_by_turn = Counter()
        self.allowance = get_allowance(self.loop, lambda: self.now)
        self.count_turn()

    def count_turn(self):
        self.turn += 1
        self.now += self.unsliced_seconds
        self.allowance.charge(self.apply_seconds)
        self.loop.call_soon(self.count_turn)

    def spend(self, seconds):
        self.now += seconds
        self.seconds_by_turn[self.turn] += seconds

    def job(self, slices, seconds=SHARE_SECONDS):
        """Return the turn in which the job ends."""
        for _ in range(slices):
            yield
            self.spend(seconds)
        return self.turn


@pytest.mark.parametrize("tasks, kinds", [(1, 1), (800, 1), (800, 40)])
@pytest.mark.parametrize("slice_seconds", [0.0001, 0.003, 0.03])
def test_a_turn_is_bounded_however_many_tasks_there_are(tasks, kinds, slice_seconds):
    async def scenario():
        turns = TimedTurns()
        await asyncio.gather(*(run_in_turns(turns.job(5, slice_seconds), str(n % kinds)) for n in range(tasks)))

        assert turns.now == pytest.approx(5 * tasks * slice_seconds)
        assert max(turns.seconds_by_turn.values()) <= TURN_SECONDS + SHARE_SECONDS + slice_seconds

    asyncio.run(scenario())


@pytest.mark.parametrize("run", [asyncio.run, uvloop.run])
def test_coroutines_fill_the_share_of_each_turn_in_order_even_if_some_are_cancelled(run):
    done = {}

    async def work(turns, number):
        for _ in range(2):
            await wait_for_turn("snapshots")
            turns.spend(SHARE_SECONDS / 19.5)
        done[number] = turns.turn

    async def scenario():
        turns = TimedTurns()
        tasks = [asyncio.create_task(work(turns, number)) for number in range(200)]
        await asyncio.sleep(0)
        for task in tasks[10:100]:
            task.cancel()
        await asyncio.wait(tasks)

    run(scenario())
    assert list(done) == [*range(10), *range(100, 200)]
    assert Counter(done.values()) == {done[0] + turn: 10 for turn in range(11)}


def test_a_flood_of_one_kind_delays_neither_another_kind_nor_a_small_job():
    async def scenario():
        turns = TimedTurns()
        flood = asyncio.gather(*(run_in_turns(turns.job(3)) for _ in range(500)))
        await asyncio.sleep(0)
        began = turns.turn

        assert await run_in_turns(turns.job(0)) == began
        assert await run_in_turns(turns.job(10), "reads") <= began + 11
        assert min(await flood) > 1000, "the tasks of a kind take turns"

    asyncio.run(scenario())


@pytest.mark.parametrize("apply_seconds, kinds_in_a_turn", [(0, 3), (TURN_SECONDS - 0.0015, 2), (5 * TURN_SECONDS, 1)])
def test_applying_takes_time_from_other_work_but_starves_none(apply_seconds, kinds_in_a_turn):
    async def scenario():
        turns = TimedTurns()
        turns.apply_seconds = apply_seconds
        ends = await asyncio.gather(*(run_in_turns(turns.job(100), kind) for kind in "abc"))

        assert ends == [pytest.approx(300 / kinds_in_a_turn, abs=4)] * 3

    asyncio.run(scenario())


@pytest.mark.parametrize(
    "tasks, unsliced_seconds, sliced_seconds",
    [(50, 0.001, SHARE_SECONDS), (50, 0.008, 0.004), (50, 1.0, TURN_SECONDS), (1, 1.0, SHARE_SECONDS)],
)
def test_many_tasks_get_more_time_only_in_turns_that_are_long_anyway(tasks, unsliced_seconds, sliced_seconds):
    async def scenario():
        turns = TimedTurns()
        turns.unsliced_seconds = unsliced_seconds
        await asyncio.gather(*(run_in_turns(turns.job(50, 0.0001)) for _ in range(tasks)))

        assert max(turns.seconds_by_turn.values()) == pytest.approx(sliced_seconds, abs=0.0002)

    asyncio.run(scenario())


@pytest.mark.parametrize("apply_seconds, step_seconds", [(2 * TURN_SECONDS, 0), (0, 2 * TURN_SECONDS)])
def test_watches_catch_up_in_every_turn_and_take_their_time_from_other_work(apply_seconds, step_seconds):
    async def scenario():
        turns = TimedTurns()
        turns.apply_seconds = apply_seconds
        scheduler = GuardedScheduler(turns.loop, SimpleNamespace(guard=lambda step: step()))
        steps = []

        def step():
            steps.append(turns.turn)
            turns.spend(step_seconds)
            scheduler.call_soon(step)

        scheduler.call_soon(step)
        ends = await asyncio.gather(*(run_in_turns(turns.job(20), kind) for kind in "abc"))

        assert steps == list(range(steps[0], turns.turn + 1))
        assert ends == [pytest.approx(60, abs=4)] * 3

    asyncio.run(scenario())


def test_a_failed_step_and_a_cancelled_job_do_not_stop_the_others():
    async def scenario():
        turns = TimedTurns()
        errors = []
        turns.loop.set_exception_handler(lambda _, context: errors.append(type(context["exception"])))
        cancelled = asyncio.gather(run_in_turns(turns.job(100)), wait_for_turn("requests"), return_exceptions=True)
        await asyncio.sleep(0)
        turns.allowance.call_soon("requests", lambda: 1 / 0)
        cancelled.cancel()
        await asyncio.wait([cancelled])
        cancelled.exception()
        spent = turns.now

        await run_in_turns(turns.job(5))

        assert turns.now - spent == pytest.approx(5 * SHARE_SECONDS)
        assert errors == [ZeroDivisionError]

    asyncio.run(scenario())


def test_the_error_of_a_job_reaches_its_caller_and_keeps_no_request_in_memory():
    def refuse(request):
        yield
        raise ValueError

    async def scenario():
        request = Counter()
        reference = weakref.ref(request)
        with pytest.raises(ValueError):
            await run_in_turns(refuse(request))
        del request
        await asyncio.sleep(0)
        assert reference() is None

    gc.disable()
    try:
        asyncio.run(scenario())
    finally:
        gc.enable()
