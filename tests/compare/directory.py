"""Members crash, and start on an absent, old or corrupt data directory. It stays so, or the right one returns."""

import asyncio
import shutil
import time
from contextlib import ExitStack

from tests.compare.cluster import LEADER, running_board
from tests.compare.probes import AFTER, DURING, read_at, running_probes, value_of
from tests.compare.verdict import NEVER
from tests.soak.cluster import retry, run

ALL = (0, 1, 2)
VICTIMS = {"one": (2,), "two": (2, 1), "all": (2, 1, 0)}
# A new cluster can rebuild a store from its WAL. A restored one, like an old one, needs a peer's store.
DAMAGES = ("absent", "old", "corrupt-store", "corrupt-restored-store", "corrupt-wal")
# A member may exit when it finds the damage, and repair it at the next start.
STARTS_MAX = 3


async def copy(source, target):
    await run("cp", "-a", "--sparse=always", f"{source}/.", target)


async def keep_old_copies(members):
    with ExitStack() as pauses:
        for member in members:
            pauses.enter_context(member.running.paused())
        for member in members:
            await copy(member.data_dir, member.data_dir.with_suffix(".old"))


async def restore_all(trial, board):
    snapshot = trial.folder / "snapshot.db"
    await asyncio.to_thread(board.cluster.ctl, "snapshot", "save", str(snapshot), at=board.members[LEADER])
    for member in board.members:
        await asyncio.to_thread(member.kill)
        await asyncio.to_thread(shutil.rmtree, member.data_dir)
        flags = [f"--name={member.name}", f"--data-dir={member.data_dir}"]
        flags += [f"--initial-cluster={member.initial_cluster}", f"--initial-advertise-peer-urls={member.peer_url}"]
        await run(trial.programs / "etcdutl", "snapshot", "restore", snapshot, *flags)
    for number in ALL:
        board.start(number)
    await board.wait_serving()
    for member in board.members:
        (member.data_dir / "member/snap/db.imported").unlink(missing_ok=True)


def corrupt(path, value):
    with path.open("r+b") as file:
        content = file.read(4 << 20)  # the rest is preallocated
        assert value in content, f"{path} lacks the value to corrupt"
        file.seek(0)
        file.write(content.replace(value, value.capitalize()))


async def do_damage(directory, damage, value):
    intact = directory.rename(directory.with_suffix(".intact"))
    if damage == "old":
        directory.with_suffix(".old").rename(directory)
    elif damage == "corrupt-wal":
        await copy(intact, directory)
        corrupt(min(directory.glob("member/wal/*.wal")), value)
    elif damage != "absent":
        await copy(intact, directory)
        # The first is the place of the store in 0.4.
        corrupt(next(directory.glob("member/store/*/data.mdb"), directory / "member/snap/db"), value)


async def bring_back(directory):
    """Replace the WAL and the store. Notes that the member has written beside them stay, as after `cp`."""
    for name in ("wal", "snap", "store"):
        await asyncio.to_thread(shutil.rmtree, directory / "member" / name, ignore_errors=True)
    await copy(directory.with_suffix(".intact"), directory)


async def crash_in_turn(board, probes, victims):
    """Each log gets another length. A leader without a quorum has stepped down when this returns."""
    await asyncio.to_thread(board.kill, victims[0])
    await probes.expect_service(set(ALL) - {victims[0]})
    for number in victims[1:]:
        await asyncio.to_thread(board.kill, number)
        async with board.client(LEADER) as client:
            while board.is_running(LEADER) and (await retry(client.maintenance.status)).leader:
                await asyncio.sleep(0.2)


class Supervisor:
    """Starts members again when they exit, as systemd does."""

    def __init__(self, board, numbers, starts_max):
        self._board = board
        self._starts_left = dict.fromkeys(numbers, starts_max)

    def is_gone(self, number):
        """Start the member if it is down and has a start left. Return whether it stays down."""
        if self._board.is_running(number):
            return False
        if not self._starts_left.get(number):
            return True
        self._starts_left[number] -= 1
        self._board.start(number)
        return False


async def damage_directories(trial, damage, victims, returns):
    async with running_board(trial, 3) as board:
        if damage == "corrupt-restored-store":
            await restore_all(trial, board)
        async with running_probes(trial, board) as probes:
            members = [board.members[number] for number in victims]
            if damage == "old":
                await keep_old_copies(members)
            await board.elect(LEADER)
            await probes.expect_service(ALL)
            await crash_in_turn(board, probes, victims)
            for member in members:
                await do_damage(member.data_dir, damage, value_of(next(iter(probes.acknowledged))))

            probes.begin(DURING)
            supervisor = Supervisor(board, victims, 1 if returns else STARTS_MAX)
            if damage == "old" and len(victims) == 2:
                # If both start at once, chance decides whether they elect each other, and lose writes.
                first, now = victims[0], time.monotonic()
                await probes.wait_for(lambda: supervisor.is_gone(first) or probes.has_served(read_at(first), now))
            await probes.measure(ALL, is_gone=supervisor.is_gone)
            if returns:
                await return_directories(trial.outcome, board, probes, victims)
            probes.report_exits(set(ALL) - set(victims))


async def return_directories(outcome, board, probes, victims):
    """An operator leaves a member alone if it serves the right data: its former directory is old by now."""
    broken = [number for number in victims if outcome.harms or outcome.waits[f"{DURING}: {read_at(number)}"] == NEVER]
    for number in broken:
        await asyncio.to_thread(board.kill, number)
    for number in broken:
        await bring_back(board.members[number].data_dir)
    probes.begin(AFTER)
    await probes.measure(ALL, is_gone=Supervisor(board, broken, STARTS_MAX).is_gone)
