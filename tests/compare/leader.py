"""The leader fails while the other disks or the links are slow. Then everything recovers.

`slow_links` has the slow links alone.
"""

import asyncio
from contextlib import asynccontextmanager

from tests.compare.cluster import LEADER, running_board, running_links
from tests.compare.probes import AFTER, DURING, running_probes

FOLLOWERS = (1, 2)
ALL = (LEADER, *FOLLOWERS)


@asynccontextmanager
async def killed(board):
    async with board.links.refusing(LEADER):
        await asyncio.to_thread(board.kill, LEADER)
        yield
    board.start(LEADER)


@asynccontextmanager
async def paused(board):
    with board.members[LEADER].running.paused():
        yield


@asynccontextmanager
async def cut_off(board):
    for follower in FOLLOWERS:
        await board.links.cut([(LEADER, follower), (follower, LEADER)])
    yield
    await board.links.heal()


@asynccontextmanager
async def frozen(board):
    with board.frozen_disk(LEADER):
        yield


FAULTS = {"killed": killed, "paused": paused, "cut-off": cut_off, "frozen": frozen}


async def fail_leader(trial, fault, sync_ms=0, round_trip_ms=0):
    async with (
        running_links(3) as (links, ports, flags),
        running_board(trial, 3, links, ports=ports, own_flags=flags) as board,
        running_probes(trial, board) as probes,
    ):
        await board.elect(LEADER)
        # After a slow sync, a member syncs on a thread. Otherwise a frozen disk would act like a pause.
        board.set_sync_ms(200)
        await probes.expect_service(ALL)
        await board.elect(LEADER)  # again, if the machine is busy
        board.set_sync_ms(sync_ms, *FOLLOWERS)
        links.round_trip_ms = round_trip_ms
        async with fault(board):
            probes.begin(DURING)
            await probes.measure(FOLLOWERS)
            board.set_sync_ms(0)
            links.round_trip_ms = 0
        probes.begin(AFTER)
        await probes.measure(ALL, onset_seconds=1)
        probes.report_exits(ALL)


async def slow_links(trial, size, round_trip_ms, flags=()):
    """No member fails, so the candidate must serve, whatever the previous release does."""
    async with (
        running_links(size) as (links, ports, own_flags),
        running_board(trial, size, links, ports=ports, own_flags=own_flags, flags=flags) as board,
        running_probes(trial, board) as probes,
    ):
        for share in (0.25, 0.5, 0.75, 1):  # in one step, the gap between responses could depose the leader
            links.round_trip_ms = share * round_trip_ms
            await asyncio.sleep(1)
        probes.begin(DURING)
        await probes.measure(range(size))
        trial.outcome.expected |= set(trial.outcome.waits)
        probes.report_exits(range(size))
