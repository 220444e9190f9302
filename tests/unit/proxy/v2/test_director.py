"""Members that fail are left alone for a while; a refresh forgets that, and finds new ones."""

import asyncio
import random

from etcdkit.base.log import silent_logger
from etcdkit.proxy.v2.director import Director
from tests.support.patience import PATIENCE_SECONDS


def make_director(*answers: list[str], failure_wait_seconds: float = 1000, refresh_seconds: float = 0) -> Director:
    coming = iter(answers)

    async def find_urls() -> list[str]:
        return next(coming, answers[-1])

    return Director(
        find_urls,
        failure_wait_seconds=failure_wait_seconds,
        refresh_seconds=refresh_seconds,
        rng=random.Random(1),
        log=silent_logger(),
    )


def urls(director: Director) -> list[str]:
    return sorted(endpoint.url for endpoint in director.available)


def test_a_failed_member_is_left_out_until_the_next_refresh() -> None:
    async def run() -> None:
        director = make_director(["a", "b"])
        await director.refresh()
        failed = director.available[0]
        director.fail(failed)
        assert failed.url not in urls(director)
        await director.refresh()
        assert urls(director) == ["a", "b"]

    asyncio.run(run())


def test_a_failed_member_is_tried_again_after_a_while() -> None:
    async def run() -> None:
        director = make_director(["a"], failure_wait_seconds=0)
        await director.refresh()
        director.fail(director.available[0])
        assert urls(director) == []
        await asyncio.sleep(0.001)  # Timers of the loop run meanwhile.
        assert urls(director) == ["a"]

    asyncio.run(run())


def test_members_are_looked_for_again_and_again() -> None:
    async def run() -> None:
        director = make_director([], ["a"], ["b"])
        refreshing = asyncio.create_task(director.keep_refreshing())
        async with asyncio.timeout(PATIENCE_SECONDS):
            while urls(director) != ["b"]:
                await asyncio.sleep(0.01)  # The pause between two looks.
        refreshing.cancel()

    asyncio.run(run())
