"""Work that ends, fails, or is abandoned when its client leaves."""

import asyncio

import pytest

from etcdkit.base.loop.abandon import run_unless_left


def run(work, wait_left, after_seconds=0):
    async def main():
        try:
            return await run_unless_left(work(), wait_left, after_seconds=after_seconds)
        finally:
            assert asyncio.all_tasks() == {asyncio.current_task()}
            assert not asyncio.current_task().cancelling()

    return asyncio.run(main())


async def hang():
    await asyncio.Event().wait()


async def leave():
    pass


async def time_out():
    await asyncio.sleep(0)
    raise TimeoutError("its own")


def test_short_work_is_not_watched():
    assert run(lambda: asyncio.sleep(0), leave, after_seconds=3600)


def test_the_watch_ends_with_the_work():
    is_watched = asyncio.Event()

    async def watch():
        is_watched.set()
        await hang()

    assert run(is_watched.wait, watch)


@pytest.mark.parametrize("wait_left", [leave, time_out])
def test_work_is_cancelled_when_the_watch_ends(wait_left):
    assert not run(hang, wait_left)


def test_a_timeout_of_the_work_is_not_taken_for_leaving():
    with pytest.raises(TimeoutError, match="its own"):
        run(time_out, hang)
