"""Which URL answers, and how soon, in virtual time."""

import asyncio

import pytest

from etcdkit.server.membership.url_race import UrlRace
from sim.world.clock import ProcessLoop, Schedule

DEAD = 1000


def ask(race, **seconds_by_url):
    """Return the URLs that were asked, the one that answered, and when."""
    schedule, asked = Schedule(), []
    loop = ProcessLoop(schedule, rate=1.0, on_killed=lambda: None)
    results = []

    async def send(url):
        asked.append(url)
        await asyncio.sleep(seconds_by_url[url])
        return url

    async def run():
        winner = await race.ask(list(seconds_by_url), send)
        results.append((asked, winner, pytest.approx(schedule.now, abs=0.01)))

    loop.enter(lambda: loop.create_task(run()))
    schedule.run_until(DEAD)
    return results[0]


@pytest.mark.parametrize("seconds", [0.01, 0.6, 1.5, 6])
def test_a_slow_url_wins_against_a_dead_one(seconds):
    assert ask(UrlRace(), a=seconds, b=DEAD)[1:] == ("a", seconds)
    assert ask(UrlRace(), a=DEAD, b=seconds)[1:] == ("b", seconds + 0.25)


def test_the_last_winner_is_asked_alone_until_it_hangs():
    race = UrlRace()
    ask(race, a=DEAD, b=0.5)

    assert ask(race, a=0.1, b=0.5) == (["b"], "b", 0.5)
    assert ask(race, a=0.1, b=DEAD) == (["b", "a"], "a", 1.1)
    assert ask(race, a=0.1, b=DEAD) == (["a"], "a", 0.1)
