"""The leadership check: how long a confirmation by a quorum counts, and what ends it."""

import asyncio
from collections.abc import Awaitable, Callable

from etcdkit.base.errors import Timeout
from etcdkit.base.loop.tasks import TaskOwner
from etcdkit.server.leases.leadership_check import LeadershipCheck
from tests.support.event_loop import run
from tests.unit.server.raft_double import RaftDouble


class Fixture:
    """A leadership check whose clock and whose rounds are controlled by the test."""

    def __init__(self) -> None:
        self.raft = RaftDouble(is_leader=True, term=3)
        self.now = 100.0
        self.rounds: list[asyncio.Future[None]] = []
        self.failures: list[BaseException] = []
        self.tasks = TaskOwner(self.failures.append)
        self.leadership_check = LeadershipCheck(
            self.raft,
            confirm=self._confirm,
            wait_quorum=self._confirm,
            clock=lambda: self.now,
            fresh_seconds=1.0,
            tasks=self.tasks,
        )

    def _confirm(self) -> Awaitable[None]:
        self.rounds.append(asyncio.get_running_loop().create_future())
        return self.rounds[-1]

    async def begin(self) -> asyncio.Future[bool]:
        """Start a check, and let it run until it waits."""
        asked = asyncio.ensure_future(self.leadership_check.wait_confirmed())
        await self.settle()
        return asked

    async def settle(self) -> None:
        for _ in range(5):
            await asyncio.sleep(0)


def run_check(check: Callable[[Fixture], Awaitable[None]]) -> None:
    async def scenario() -> None:
        fixture = Fixture()
        await check(fixture)
        await fixture.tasks.close()
        assert fixture.failures == []

    run(scenario())


def test_a_confirmation_counts_for_an_election_timeout() -> None:
    async def check(fixture: Fixture) -> None:
        assert not fixture.leadership_check.is_confirmed(), "no quorum has confirmed it yet"
        asked = await fixture.begin()
        fixture.now += 0.4
        fixture.rounds[0].set_result(None)
        assert await asked
        fixture.now += 0.5
        assert fixture.leadership_check.is_confirmed() and await fixture.leadership_check.wait_confirmed()
        fixture.now += 0.2
        assert not fixture.leadership_check.is_confirmed(), (
            "counted from when it was asked, not from when it was answered"
        )

    run_check(check)


def test_a_member_that_was_stopped_meanwhile_asks_again() -> None:
    """The round was answered, but so late that another one may have been elected since."""

    async def check(fixture: Fixture) -> None:
        asked = await fixture.begin()
        fixture.now += 30.0
        fixture.rounds[0].set_result(None)
        await fixture.settle()
        assert not await asked and not fixture.leadership_check.is_confirmed()
        again = await fixture.begin()
        fixture.rounds[1].set_result(None)

        assert await again

    run_check(check)


def test_a_request_during_an_old_round_gets_a_new_one() -> None:
    async def check(fixture: Fixture) -> None:
        first = await fixture.begin()
        fixture.now += 30.0
        second = await fixture.begin()
        fixture.rounds[0].set_result(None)
        await fixture.settle()
        assert len(fixture.rounds) == 2
        fixture.rounds[1].set_result(None)

        assert not await first
        assert await second

    run_check(check)


def test_one_round_serves_all_requests() -> None:
    async def check(fixture: Fixture) -> None:
        asked = [await fixture.begin() for _ in range(3)]
        fixture.rounds[0].set_result(None)

        assert await asyncio.gather(*asked) == [True, True, True]
        assert len(fixture.rounds) == 1

    run_check(check)


def test_a_cancelled_request_does_not_end_the_round() -> None:
    async def check(fixture: Fixture) -> None:
        impatient, patient = await fixture.begin(), await fixture.begin()
        impatient.cancel()
        await fixture.settle()
        fixture.rounds[0].set_result(None)

        assert await patient

    run_check(check)


def test_a_failed_round_confirms_nothing() -> None:
    async def check(fixture: Fixture) -> None:
        asked = await fixture.begin()
        fixture.rounds[0].set_exception(Timeout())

        assert not await asked and not fixture.leadership_check.is_confirmed()

    run_check(check)


def test_a_confirmation_ends_with_the_term_and_the_role() -> None:
    async def check(fixture: Fixture) -> None:
        asked = await fixture.begin()
        fixture.rounds[0].set_result(None)
        assert await asked
        fixture.raft.is_leader = False
        assert not fixture.leadership_check.is_confirmed() and not await fixture.leadership_check.wait_confirmed()
        fixture.raft.is_leader = True
        assert fixture.leadership_check.is_confirmed()
        fixture.raft.term += 2
        assert not fixture.leadership_check.is_confirmed(), "another one led in between"

    run_check(check)


def test_a_round_of_an_older_term_confirms_nothing() -> None:
    async def check(fixture: Fixture) -> None:
        asked = await fixture.begin()
        fixture.raft.term += 2
        fixture.rounds[0].set_result(None)

        assert not await asked and not fixture.leadership_check.is_confirmed()

    run_check(check)


def test_a_follower_starts_no_round() -> None:
    async def check(fixture: Fixture) -> None:
        fixture.raft.is_leader = False

        assert not await fixture.leadership_check.wait_confirmed()
        assert fixture.rounds == []

    run_check(check)
