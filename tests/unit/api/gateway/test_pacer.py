"""Many tasks use one share in each turn, by a clock that only their work moves."""

import asyncio

from etcdkit.api.gateway import pacer
from tests.unit.event_loop import run


def test_tasks_share_the_time_of_a_turn_in_order_even_if_some_are_cancelled(monkeypatch):
    done, shared = [], pacer.Pacer("lines")
    monkeypatch.setattr(pacer, "perf_counter", lambda: len(done) * pacer.SHARE_SECONDS / 9.5)

    async def work(number):
        await shared.wait()
        done.append(number)

    async def scenario():
        tasks = [asyncio.create_task(work(number)) for number in range(200)]
        await asyncio.sleep(0)
        for task in tasks[10:100]:
            task.cancel()
        for _ in range(15):
            before = len(done)
            await asyncio.sleep(0)
            assert len(done) - before <= 10
        assert done == [*range(10), *range(100, 200)]

    run(scenario())
