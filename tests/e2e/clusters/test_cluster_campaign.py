"""Members of ours in real trouble: killed, stopped, cut off, again and again, under load from clients on all of them.

No acknowledged write is lost, the history is linearizable, watches are complete, all members hold the same in the end.
No put is applied twice.

ETCDKIT_CLUSTER_ROUNDS sets the rounds. Each kind of trouble occurs before any is repeated. A failure names the seed.
"""

import asyncio
import os
import random
from collections.abc import Awaitable, Callable, Sequence
from contextlib import AbstractAsyncContextManager, nullcontext, suppress
from itertools import chain, islice
from pathlib import Path

import pytest

from etcdkit.base.errors import EtcdError
from etcdkit.client.rpc.aio import AsyncRpcClient
from sim.checks.linearizability import check_history
from tests.support.faults.board import Board, running_board
from tests.support.faults.clients import Clients
from tests.support.machine import go_etcd, released_etcd
from tests.support.patience import PATIENCE_SECONDS

pytestmark = pytest.mark.slow(order=4)

IS_LONG = "ETCDKIT_CLUSTER_ROUNDS" in os.environ
ROUNDS = int(os.environ.get("ETCDKIT_CLUSTER_ROUNDS", "7"))
MIXED_ROUNDS = max(3, ROUNDS // 3)
CLIENTS_PER_MEMBER = 2
# Frequent snapshots and a short log: whoever was away comes back by a snapshot as often as by the log.
FLAGS = ("--snapshot-count=200", "--experimental-snapshot-catchup-entries=100")
ATTEMPT_SECONDS = 2.0

Nemesis = Callable[[Board, Clients, random.Random], Awaitable[None]]


async def _kill_one(board: Board, clients: Clients, rng: random.Random) -> None:
    victim = rng.randrange(board.size)
    board.kill(victim)
    await clients.wait_done(rng.randrange(200))
    board.start(victim)


async def _kill_the_leader(board: Board, clients: Clients, rng: random.Random) -> None:
    """A refused connection starts an election at once. Behind a proxy that accepts it, the timeout must do that."""
    victim = await board.find_leader()
    async with board.links.refusing(victim) if rng.random() < 0.7 else nullcontext():
        board.kill(victim)
        await clients.wait_done(rng.randrange(200))
    board.start(victim)


async def _stop_the_leader(board: Board, clients: Clients, rng: random.Random) -> None:
    victim = await board.find_leader()
    await board.stop(victim)
    await clients.wait_done(rng.randrange(200))
    board.start(victim)


async def _kill_all(board: Board, clients: Clients, rng: random.Random) -> None:
    for number in range(board.size):
        board.kill(number)
    for number in rng.sample(range(board.size), board.size):
        board.start(number)


async def _pause_one(board: Board, clients: Clients, rng: random.Random) -> None:
    victim = await board.find_leader() if rng.random() < 0.5 else rng.randrange(board.size)
    board.pause(victim)
    await clients.wait_done(rng.randrange(400))
    board.resume(victim)


async def _cut_one_way(board: Board, clients: Clients, rng: random.Random) -> None:
    """One member is not heard any more, or hears nothing any more; or only one direction of one link is down."""
    victim = await board.find_leader() if rng.random() < 0.5 else rng.randrange(board.size)
    others = [number for number in range(board.size) if number != victim]
    directions = rng.choice(
        [
            [(victim, other) for other in others],
            [(other, victim) for other in others],
            [(victim, rng.choice(others))],
        ]
    )
    await board.links.cut(directions)
    await clients.wait_done(rng.randrange(400))
    await board.links.heal()


async def _cut_off(board: Board, clients: Clients, rng: random.Random) -> None:
    """A minority, with the leader or without, is alone."""
    minority = set(rng.sample(range(board.size), rng.randint(1, (board.size - 1) // 2)))
    majority = set(range(board.size)) - minority
    await board.links.cut([pair for a in minority for b in majority for pair in ((a, b), (b, a))])
    await clients.wait_done(rng.randrange(400))
    await board.links.heal()


TROUBLES: tuple[Nemesis, ...] = (
    _kill_one,
    _kill_the_leader,
    _stop_the_leader,
    _kill_all,
    _pause_one,
    _cut_one_way,
    _cut_off,
)


@pytest.mark.full(cases=["5"])
@pytest.mark.parametrize("size", [3, 5])
@pytest.mark.timeout(60 + ROUNDS * 30)
def test_a_cluster_keeps_its_promises_in_trouble(tmp_path: Path, size: int) -> None:
    seed = random.SystemRandom().randrange(1 << 32)
    print(f"seed {seed}")  # pytest shows it where the test fails
    asyncio.run(_campaign(running_board(tmp_path, size, *FLAGS), TROUBLES, ROUNDS, random.Random(seed)))


async def _fail_the_first_as_leader(board: Board, clients: Clients, rng: random.Random) -> None:
    await board.wait_serving()
    while (leader := await board.find_leader()) != 0:
        with suppress(EtcdError):
            async with AsyncRpcClient([board.endpoints[leader]]) as client:
                await client.maintenance.move_leader(board.ids[0], timeout=ATTEMPT_SECONDS)
        await clients.wait_done(10)
    await rng.choice([_split_the_first, _split_the_first, _kill_the_leader, _stop_the_leader])(board, clients, rng)


async def _split_the_first(board: Board, clients: Clients, rng: random.Random) -> None:
    """It loses the others, or one direction to them, while its clients go on reading."""
    outward, inward = [(0, 1), (0, 2)], [(1, 0), (2, 0)]
    await board.links.cut(rng.choice([outward + inward, outward, inward, [(0, 1), (1, 0)]]))
    await clients.wait_done(rng.randrange(200, 600))
    await board.links.heal()


@pytest.mark.full(cases=["go-3.7.5"])
@pytest.mark.parametrize("version", ["3.7.5", *(["3.5.37", "3.6.18"] if IS_LONG else [])])
@pytest.mark.parametrize("leads", ["ours", "go"])
@pytest.mark.timeout(120 + ROUNDS * 30)
def test_a_mixed_cluster_is_linearizable_when_its_leader_fails(tmp_path: Path, leads: str, version: str) -> None:
    """Our leader counts the follower that asks for a read as a witness, also if that is one of Go's."""
    others = dict.fromkeys([1, 2] if leads == "ours" else [0], go_etcd(version) / "etcd")
    board = running_board(tmp_path, 3, f"--behave-as={version[:3]}", others=others)
    asyncio.run(_campaign(board, [_fail_the_first_as_leader], MIXED_ROUNDS, random.Random(ROUNDS)))


@pytest.mark.parametrize("leads", ["ours", "release"])
@pytest.mark.timeout(120 + ROUNDS * 30)
def test_a_cluster_with_the_previous_release_is_linearizable_when_its_leader_fails(tmp_path: Path, leads: str) -> None:
    others = dict.fromkeys([1, 2] if leads == "ours" else [0], released_etcd())
    board = running_board(tmp_path, 3, others=others)
    asyncio.run(_campaign(board, [_fail_the_first_as_leader], MIXED_ROUNDS, random.Random(ROUNDS)))


async def _campaign(
    starting: AbstractAsyncContextManager[Board], troubles: Sequence[Nemesis], rounds: int, rng: random.Random
) -> None:
    async with starting as board:
        clients = Clients(board.endpoints, rng)
        watching = asyncio.ensure_future(clients.watch())
        asking = asyncio.ensure_future(clients.run(CLIENTS_PER_MEMBER))
        try:
            shuffled = chain.from_iterable(rng.sample(troubles, len(troubles)) for _ in range(rounds))
            for trouble in islice(shuffled, rounds):
                async with asyncio.timeout(PATIENCE_SECONDS):
                    await trouble(board, clients, rng)
                    await clients.wait_done(rng.randrange(50, 150))
                board.check_alive()
            await board.wait_serving()
        finally:
            clients.stop()
            await asking
        await _judge(board, clients)
        watching.cancel()
        await asyncio.gather(watching, return_exceptions=True)


async def _judge(board: Board, clients: Clients) -> None:
    hashes = await board.hashes()
    assert len(set(hashes)) == 1, f"members differ: {hashes}"
    last_revision = hashes[0][0]
    histories = [await board.history(number, last_revision) for number in range(board.size)]
    assert all(history == histories[0] for history in histories), "members tell different histories"
    faults = check_history(clients.operations, [int(value) for _, _, value in histories[0]])
    assert not faults, "\n".join(faults[:20])
    for watcher in clients.watchers:
        async with asyncio.timeout(PATIENCE_SECONDS):
            while not (watcher.faults or (watcher.events and watcher.events[-1][0] >= last_revision)):
                await asyncio.sleep(0.02)
        assert not watcher.faults, watcher.faults
        assert watcher.events == histories[0], f"{watcher.endpoint} did not tell everything, once, in order"


def test_writes_are_accepted_again_after_the_leader_s_death(tmp_path: Path) -> None:
    async def scenario() -> None:
        async with running_board(tmp_path, 3) as board:
            leader = await board.find_leader()
            survivors = [endpoint for number, endpoint in enumerate(board.endpoints) if number != leader]
            async with AsyncRpcClient(survivors) as client:
                await client.kv.put(b"c/before", b"0")
                board.kill(leader)
                async with asyncio.timeout(PATIENCE_SECONDS):
                    await _put_until_taken(client)

    asyncio.run(scenario())


async def _put_until_taken(client: AsyncRpcClient) -> None:
    while True:
        try:
            # What was forwarded to the dead leader is lost: nobody but its asker can ask again.
            await client.kv.put(b"c/after", b"1", timeout=ATTEMPT_SECONDS)
            return
        except EtcdError:
            await asyncio.sleep(0.02)
