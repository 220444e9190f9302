"""Places for handshakes: those who mean it get one, whoever only holds one loses it."""

import asyncio

import uvloop

from etcdkit.transport.tls import HandshakeLimiter
from tests.support.patience import PATIENCE_SECONDS


class Visitor:
    def __init__(self, limiter: HandshakeLimiter) -> None:
        self.limiter = limiter
        self.is_in = asyncio.Event()

    def come(self) -> Visitor:
        if self.limiter.enter(self):
            self.is_in.set()
        return self

    def go_on(self) -> None:
        self.is_in.set()


def test_a_place_that_is_left_goes_to_who_waited_longest() -> None:
    async def scenario() -> None:
        limiter = HandshakeLimiter(asyncio.get_running_loop(), limit=1)
        first, second, third = (Visitor(limiter).come() for _ in range(3))
        assert [visitor.is_in.is_set() for visitor in (first, second, third)] == [True, False, False]

        limiter.leave(second)  # gave up waiting
        limiter.leave(first)

        await asyncio.wait_for(third.is_in.wait(), PATIENCE_SECONDS)
        assert (len(limiter._since), limiter.evicted_count) == (1, 0)

    uvloop.run(scenario())


def test_places_that_become_free_at_once_are_filled_over_several_turns():
    async def scenario():
        limiter = HandshakeLimiter(asyncio.get_running_loop(), limit=20)
        visitors = [Visitor(limiter).come() for _ in range(40)]
        for holder in visitors[:20]:
            limiter.leave(holder)

        counts = set()
        for _ in range(10):
            counts.add(sum(visitor.is_in.is_set() for visitor in visitors[20:]))
            await asyncio.sleep(0)
        assert counts == {0, 8, 16, 20}

    uvloop.run(scenario())


def test_who_holds_a_place_too_long_loses_it_while_others_wait() -> None:
    async def scenario() -> None:
        limiter = HandshakeLimiter(asyncio.get_running_loop(), limit=2)
        holders = [Visitor(limiter).come() for _ in range(2)]
        good = Visitor(limiter).come()

        await asyncio.wait_for(good.is_in.wait(), PATIENCE_SECONDS)

        # Only as many as there are others waiting, and the oldest first.
        assert list(limiter._since) == [holders[1], good]
        assert limiter.evicted_count == 1

    uvloop.run(scenario())
