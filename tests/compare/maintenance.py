"""Two maintenance tasks overlap on one member, whose store has old revisions scattered among live ones.

Each task calls `midway` once, while it is under way and held there. The first task's call starts the second task, so
the overlap does not depend on the speed of the machine.
"""

import asyncio
import hashlib
import os
import random
import signal
import time
from contextlib import aclosing, contextmanager, suppress
from pathlib import Path

from benchmarks.children import Children
from etcdkit.base.errors import Compacted, EtcdError
from etcdkit.client.rpc.aio import AsyncRpcClient
from etcdkit.client.rpc.request import put_request
from tests import soak
from tests.compare.cluster import LEADER, running_board, running_links
from tests.compare.probes import AFTER, DURING, running_probes
from tests.compare.verdict import NEVER
from tests.soak.cluster import retry
from tests.support.faults.repairs import wait_committed
from tests.support.patience import PATIENCE_SECONDS, until
from tests.support.small_disk import MIB

# Free space, in multiples of the store. The manual asks for 1.33 before a defragmentation.
ROOMS = {"much-room": None, "little-room": 1.45}

BULK = b"bulk/"
BATCHES = 150
HOLD_SECONDS = 2
TASK_SECONDS_MAX = 90
LEARNER = 1
# The log is short, so a new member needs the store.
FLAGS = ("--snapshot-count=100", "--experimental-snapshot-catchup-entries=50")
# No request starts a scrub, so one follows the other.
ALWAYS_SCRUBBING = {"PYTHONPATH": str(Path(soak.__file__).with_name("site")), "SCRUB_SECONDS": "1"}


@contextmanager
def paused_children(pid):
    def send(number):
        for child in children:
            with suppress(ProcessLookupError):
                os.kill(child, number)

    children = Children().find(pid)
    send(signal.SIGSTOP)
    try:
        yield
    finally:
        send(signal.SIGCONT)


class Tasks:
    def __init__(self, board, probes, client):
        self._board, self._probes, self._client = board, probes, client
        self._member = board.members[LEADER]
        self._content = {}
        self._revision = 0
        self.store_bytes = 0

    async def fill(self):
        chance = random.Random(1)
        for batch in range(BATCHES):
            keys = [BULK + b"%d/%d" % (0 if chance.random() < 0.2 else batch, number) for number in range(100)]
            values = {key: chance.randbytes(500) for key in keys}
            response = await self._client.kv.txn([], [put_request(key, value) for key, value in values.items()])
            self._content |= values
        self._revision = response.header.revision
        # A later commit would take the room that the scenario leaves free.
        await asyncio.to_thread(wait_committed, self._member)
        self.store_bytes = (await self._client.maintenance.status()).dbSize

    async def check_content(self, client):
        found = await retry(client.kv.get, BULK, prefix=True, serializable=True)
        if {kv.key: kv.value for kv in found.kvs} != self._content:
            self._probes.report("a store has wrong data")

    async def add_cut_off_learner(self, ports, flags):
        cluster, links = self._board.cluster, self._board.links
        learner = cluster.new_member(ports)
        added = await self._client.cluster.member_add([learner.peer_url], is_learner=True)
        links.member_ids[added.member.ID] = LEARNER
        await links.cut([(LEADER, LEARNER)])
        cluster.members.append(learner)
        learner.initial_cluster = cluster.list_peers()
        learner.binary, learner.flags = self._member.binary, ["--initial-cluster-state=existing", *flags]
        learner.start(wait=False)
        await asyncio.to_thread(learner.running.wait_logged, "starting etcd server")

    # -- the tasks, each with a connection of its own

    async def compaction(self, client, midway):
        async def has_begun():
            try:
                await client.kv.get(BULK, revision=self._revision - 1, serializable=True)
            except Compacted:
                return True
            return False

        async with asyncio.TaskGroup() as tasks:
            tasks.create_task(client.kv.compact(self._revision, physical=True))
            await until(has_begun)
            await midway()

    async def defragmentation(self, client, midway):
        disk = self._board.cluster.disk
        mostly_copied = disk.free_bytes - sum(map(len, self._content.values()))
        async with asyncio.TaskGroup() as tasks:
            call = tasks.create_task(client.maintenance.defragment())
            await until(lambda: call.done() or disk.free_bytes < mostly_copied)
            if not call.done():
                with paused_children(self._member.running.pid):
                    await midway()

    async def snapshot(self, client, midway):
        digest = hashlib.sha256()
        async with aclosing(client.maintenance.snapshot()) as responses:
            last = (await anext(responses)).blob
            await midway()
            async for response in responses:
                digest.update(last)
                last = response.blob
        if digest.digest() != last:
            self._probes.report("the snapshot does not match its hash")

    async def hash(self, client, midway):
        """A hash cannot be held, so the second task is sent right behind it."""
        async with asyncio.TaskGroup() as tasks:
            tasks.create_task(client.maintenance.hash_kv())
            await client.maintenance.status()
            await midway()

    async def catch_up(self, client, midway):
        links = self._board.links
        await links.heal()
        await until(lambda: links.delivered_bytes > MIB)
        await links.cut([(LEADER, LEARNER)])
        await midway()
        await links.heal()
        async with AsyncRpcClient([self._board.members[LEARNER].endpoint]) as learner:
            while (await retry(learner.maintenance.status)).header.revision < self._revision:
                await asyncio.sleep(0.2)
            await self.check_content(learner)

    async def scrub(self, client, midway):
        async def wait_scrubbed():
            count = self._member.count("scrubbed the store")
            while self._member.count("scrubbed the store") == count:
                await asyncio.sleep(0.1)

        await wait_scrubbed()
        await asyncio.sleep(1)  # the next one has begun, and its rate limit makes it last
        await midway()
        await wait_scrubbed()


async def run_both(trial, board, first, second):
    """Record when each task succeeds. Both times count from the first one's start, because one may await the other."""
    is_midway, began_at = asyncio.Event(), time.monotonic()

    async def hold():
        is_midway.set()
        await asyncio.sleep(HOLD_SECONDS)
        board.set_sync_ms(0)

    async def go_on():
        pass

    async def run(order, task, client, midway):
        seconds = NEVER
        try:
            await asyncio.wait_for(task(client, midway), TASK_SECONDS_MAX)
            seconds = time.monotonic() - began_at
        except* (EtcdError, TimeoutError) as errors:
            (trial.folder / f"{order}-task.log").write_text(f"{errors.exceptions}\n")
        trial.outcome.waits[f"{DURING}: {order} task"] = seconds

    async with (
        board.client(LEADER, command_timeout=PATIENCE_SECONDS) as one,
        board.client(LEADER, command_timeout=PATIENCE_SECONDS) as other,
        asyncio.TaskGroup() as tasks,
    ):
        for client in (one, other):
            await client.maintenance.status()  # connects
        board.set_sync_ms(50)  # so that a task that commits cannot end at once
        running = tasks.create_task(run("first", first, one, hold))
        await until(lambda: is_midway.is_set() or running.done())
        assert is_midway.is_set(), "the first task ended before the second began"
        await run("second", second, other, go_on)


async def overlap(trial, first, second, room):
    """`first` and `second` name methods of `Tasks`."""
    options = {
        "flags": [*FLAGS, f"--wal-dir={trial.folder / 'wal'}"],
        "small_disk": ("m0", (64 if room else 1024) * MIB),
        "environment": ALWAYS_SCRUBBING if first == "scrub" else {},
    }
    async with (
        running_links(2) as (links, ports, flags),
        running_board(trial, 1, links, ports=ports[:1], own_flags=flags, **options) as board,
        running_probes(trial, board) as probes,
        board.client(LEADER, command_timeout=PATIENCE_SECONDS) as client,
    ):
        tasks = Tasks(board, probes, client)
        await tasks.fill()
        if "catch_up" in (first, second):
            await tasks.add_cut_off_learner(ports[LEARNER], flags[LEARNER])
        if room:
            await asyncio.to_thread(board.cluster.disk.leave_free, room * tasks.store_bytes)
        else:
            trial.outcome.expected |= {f"{DURING}: first task", f"{DURING}: second task"}
        probes.begin(DURING)
        await run_both(trial, board, getattr(tasks, first), getattr(tasks, second))
        await probes.measure((), onset_seconds=0)
        probes.report_exits(range(len(board.members)))

        # A start verifies the files.
        await asyncio.to_thread(board.kill, LEADER)
        probes.begin(AFTER)
        board.start(LEADER)
        await probes.measure((), onset_seconds=0)
        probes.report_exits([LEADER])
        if trial.outcome.waits[f"{AFTER}: read"] != NEVER:
            await tasks.check_content(client)
