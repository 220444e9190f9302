"""The faults, and the course of a scenario: a cluster of three starts, then a program, and then comes one fault."""

import asyncio
import os

from tests.compare.cluster import LEADER, running_board, running_links
from tests.compare.leader import ALL, FOLLOWERS
from tests.programs.network import PeerLinks
from tests.programs.timing import poll

# Longer than a request's timeout, and than a member needs to end the streams that require a leader.
FAULT_SECONDS = 9
# Small counts stand for the thousands of writes of a long partition.
KEPT_ENTRIES = 100
FLAGS = (
    "--enable-v2=true",
    f"--snapshot-count={KEPT_ENTRIES}",
    f"--experimental-snapshot-catchup-entries={KEPT_ENTRIES}",
)


async def partition(board, program):
    """The leader is cut off from the other members. Clients still reach it."""
    async with board.links.isolating_leader():
        await asyncio.sleep(FAULT_SECONDS)


async def catch_up(board, program):
    """The leader is cut off until it needs a snapshot, which then arrives slowly. Meanwhile it serves old data."""

    def has_snapshot():
        return "applied snapshot" in board.members[LEADER].running.log_path.read_text()

    await fill(board, LEADER, count=20, value_bytes=100_000)
    await board.elect(LEADER)
    # Late messages would bring it the first entries of the new term.
    async with board.links.isolating_leader(resets=True):
        successor = await board.find_leader(set(FOLLOWERS))
        await program.change_state()
        for _ in range(3):
            await fill(board, successor, count=KEPT_ENTRIES, value_bytes=1)
        board.links.slow_target = LEADER
    await asyncio.gather(asyncio.sleep(FAULT_SECONDS), program.visit_stale_member())
    assert not has_snapshot(), "the member caught up too early"
    board.links.slow_target = None
    await poll(has_snapshot)


async def fill(board, number, count, value_bytes):
    async with board.client(number) as client:
        await asyncio.gather(*(client.kv.put(b"filler", os.urandom(value_bytes), timeout=30) for _ in range(count)))


async def lost_quorum(board, program):
    """One follower is killed, and the other one hangs."""
    killed, hung = FOLLOWERS
    async with board.links.refusing(killed):
        with board.members[hung].running.paused():
            await asyncio.to_thread(board.kill, killed)
            await asyncio.sleep(FAULT_SECONDS)
    await asyncio.to_thread(board.start, killed)


async def rolling_restart(board, program):
    """Each member gets SIGTERM and starts again, the leader first."""
    for number in ALL:
        await board.stop(number)
        async with board.links.refusing(number):
            await asyncio.sleep(2)
        await asyncio.to_thread(board.start, number)
        await board.wait_serving()
        await asyncio.sleep(3)


FAULTS = {"partition": partition, "catch-up": catch_up, "lost-quorum": lost_quorum, "rolling-restart": rolling_restart}


async def play(trial, running_program, fault):
    async with (
        running_links(3, PeerLinks) as (links, ports, own_flags),
        running_board(trial, 3, links, ports=ports, own_flags=own_flags, flags=FLAGS) as board,
    ):
        await board.elect(LEADER)
        async with running_program(trial, board) as program:
            await board.elect(LEADER)  # again, if the machine is busy
            await fault(board, program)
            await board.wait_serving()
            await program.finish()
        board.check_alive()
