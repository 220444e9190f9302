"""What happens to a healthy cluster in a year, once in about three minutes. Nothing here damages a file."""

import asyncio
import hashlib
import itertools
import math
import shutil
import time
from contextlib import asynccontextmanager, suppress

from etcdkit.base.errors import Compacted, EtcdError, MemberNotFound, MemberNotLearner, PeerURLExist
from tests.soak.availability import NO_FAULT, Bound
from tests.soak.cluster import retry, run
from tests.soak.health import watching_health
from tests.soak.load import PAUSE_SECONDS
from tests.soak.locks import give_up_at_a_disconnected_member
from tests.support.ours import ours_binary
from tests.support.patience import PATIENCE_SECONDS, until

# It is restarted only for an upgrade, because a restart would hide a leak.
ELDER = 0
# More than 256 commits, so that the numbers in LMDB's tree of free pages differ in more than one byte.
SLOW_READER_SECONDS = 35
# Long enough for a member to react to slow links; then the requests are counted.
REACTION_SECONDS = 8
OUTAGE_SECONDS_MAX = 60
LEADER_SYNC_MS = 3000
# A request that a failed leader has lost times out after 7 s. The elections: a transfer to the victim, the failover,
# and one split vote.
MEMBER_DOWN = Bound(outage_seconds=10, elections=3)
SLOW = Bound(outage_seconds=10, elections=0)
# Requests time out, but the leader must stay: these disks are too slow for an election.
VERY_SLOW = Bound(outage_seconds=OUTAGE_SECONDS_MAX, elections=0)
# Upstream answers nothing while it defragments, and can stall while it hashes a growing store. If it leads, no member
# can renew a lease until it has finished. The duration of the call is added to this bound.
UPSTREAM_BLOCKS = Bound(outage_seconds=NO_FAULT.outage_seconds, elections=0)


class Routine:
    def __init__(self, load, upstream, chance):
        self.load, self.board, self.ledger, self.chance = load, load.board, load.ledger, chance
        self._upstream = upstream  # its `etcd`, or None
        self._is_killed = itertools.cycle([False, True])
        self._copies = itertools.cycle(["export", "backup", "rescue"])
        self.steps = [
            self.burst,
            self.idle,
            self.compact,
            self.defragment,
            self.rolling_restart,
            self.restart_after_a_slow_snapshot,
            self.replace,
            self.disconnect_the_leader,
            self.slow_disks,
            self.slow_links,
        ]

    def shuffled(self):
        while True:
            yield from self.chance.sample(self.steps, len(self.steps))

    async def begin(self, name, bound=NO_FAULT):
        """Measure a new step. The last one lasts until the clients are served, so it gets the whole of its outage."""
        availability, now = self.load.availability, time.monotonic()
        await until(lambda: availability.has_served_since(now))
        availability.begin(name, bound, await self.board.read_term())

    def _choose_victim(self):
        return self.chance.choice([number for number in range(self.board.size) if number != ELDER])

    async def burst(self):
        self.load.pause_seconds = PAUSE_SECONDS / 50
        await asyncio.sleep(5)
        self.load.pause_seconds = PAUSE_SECONDS

    async def idle(self):
        self.load.is_idle = True
        await asyncio.sleep(12)
        self.load.is_idle = False

    async def compact(self, *numbers):
        """Only what every watch has read."""
        revision = min(*self.ledger.watched, self.load.go_watched)
        async with self.board.client(*numbers) as client:
            # A physical compaction waits for a running defragmentation, so it needs the same deadline.
            await retry(client.kv.compact, revision, physical=True, timeout=PATIENCE_SECONDS, done_if=Compacted)

    async def defragment(self, number=None):
        number = self.chance.randrange(self.board.size) if number is None else number
        async with self.board.client(number) as client:
            await retry(client.kv.get, b"logged in")
            async with self._allowing_upstream_to_block(number, "defragments"):
                await client.maintenance.defragment(timeout=PATIENCE_SECONDS)

    @asynccontextmanager
    async def _allowing_upstream_to_block(self, number, activity):
        if self.board.members[number].binary != self._upstream or self.load.is_stopping:
            yield
            return
        await self.begin(f"fault: upstream {activity}", UPSTREAM_BLOCKS)
        began_at = time.monotonic()
        yield
        self.load.availability.extend_bound(math.ceil(time.monotonic() - began_at))
        await self.begin("between steps")

    async def overlap_maintenance(self):
        """Scripts that do not know of each other work on one member."""
        number = self.chance.randrange(self.board.size)
        kinds = [self.compact, self.defragment, self._read_snapshot, self._hash]
        async with asyncio.TaskGroup() as tasks:
            for task in self.chance.sample(kinds, self.chance.randint(2, len(kinds))):
                tasks.create_task(task(number))
                await asyncio.sleep(self.chance.random())

    async def _hash(self, number):
        async with self.board.client(number) as client:
            await retry(client.maintenance.hash_kv, 0, timeout=PATIENCE_SECONDS, done_if=Compacted)

    async def compare_hashes(self):
        """Return whether it was possible: a member may still be compacting."""
        revision, found = min(self.ledger.watched), set()
        for number in range(self.board.size):
            async with self.board.client(number) as client, self._allowing_upstream_to_block(number, "hashes"):
                answer = await retry(client.maintenance.hash_kv, revision, timeout=PATIENCE_SECONDS, done_if=Compacted)
            if answer is None:
                return False
            found.add((answer.compact_revision, answer.hash))
        assert len(found) == len(dict(found)), f"the hashes differ at revision {revision}: {found}"
        return len(found) == 1

    # -- members

    async def rolling_restart(self):
        for number in range(self.board.size):
            if number != ELDER:
                async with watching_health(self.board.cluster):
                    await self.restart(number)

    async def restart(self, number, binary=None):
        board = self.board
        await self.begin("fault: restart", MEMBER_DOWN)
        if self.chance.random() < 0.5:
            await self._move_leader(number)
        member = board.members[number]
        if next(self._is_killed):
            await asyncio.to_thread(member.kill)
        else:
            await board.stop(number)
            assert member.running.process.returncode in (0, -15), member.running.log_tail()
        async with board.links.refusing(number):
            await self.check_offline(member)
        member.binary = binary or member.binary
        board.start(number)
        await board.wait_serving()
        self.ledger.counts["restarts"] += 1

    async def _move_leader(self, number):
        async with self.board.client(await self.board.find_leader()) as client:
            with suppress(EtcdError):
                await client.maintenance.move_leader(self.board.ids[number])

    async def check_offline(self, member):
        """The commands that copy the whole directory take turns."""
        etcdutl, source, target = ours_binary("etcdutl"), member.data_dir, self.board.folder / "copy"
        await run(etcdutl, "inspect", source)
        await run(etcdutl, "hashkv", source)
        if member.binary == self._upstream:
            return
        match next(self._copies):
            case "export":
                await run(etcdutl, "export-data-dir", target, f"--data-dir={source}")
            case "backup":
                await run(etcdutl, "backup", "--with-v3", f"--data-dir={source}", f"--backup-dir={target}")
            case "rescue":
                report = await run(etcdutl, "snapshot", "restore", source, f"--data-dir={target}")
                assert "the database is whole" in report or f"keys from {source}/member/s" in report, report
                assert not any(sign in report for sign in ("MISSING", "corrupt", "were lost")), report
        await asyncio.to_thread(shutil.rmtree, target)

    async def restart_after_a_slow_snapshot(self):
        """While the reader lasts, the member cannot reuse any page."""
        number = self._choose_victim()
        await self._read_snapshot(number, SLOW_READER_SECONDS)
        await self.restart(number)

    async def _read_snapshot(self, number, slow_seconds=0):
        digest, last = hashlib.sha256(), b""
        async with self.board.client(number) as client:
            await retry(client.kv.get, b"logged in")
            slow_until = time.monotonic() + slow_seconds
            async for response in client.maintenance.snapshot():
                digest.update(last)
                last = response.blob
                if time.monotonic() < slow_until:
                    await asyncio.sleep(len(last) / 200_000)
        assert digest.digest() == last, "the snapshot does not match its hash"

    async def replace(self):
        """A new machine with the old address joins as a learner."""
        board, number = self.board, self._choose_victim()
        member = board.members[number]
        await self.begin("fault: replacement", MEMBER_DOWN)
        await board.stop(number)
        async with board.client(*set(range(board.size)) - {number}) as client:
            await retry(client.cluster.member_remove, board.ids[number], done_if=MemberNotFound)
            await asyncio.to_thread(shutil.rmtree, member.data_dir)
            await retry(client.cluster.member_add, [member.peer_url], is_learner=True, done_if=PeerURLExist)
            for other in set(range(board.size)) - {number}:  # the new member may ask either for the list
                async with board.client(other) as direct:
                    listed = await retry(direct.cluster.member_list)
            [board.ids[number]] = [each.ID for each in listed.members if each.isLearner]
            member.flags = [*member.flags, "--initial-cluster-state=existing"]
            board.start(number)
            await retry(client.cluster.member_promote, board.ids[number], done_if=MemberNotLearner)
        await board.wait_serving()

    async def upgrade(self):
        for number in range(self.board.size):
            await self.restart(number, ours_binary("etcd"))
            await self.burst()

    # -- the surroundings

    async def disconnect_the_leader(self):
        if len(self.board.ours()) > 1:
            victim, other = self.chance.sample(self.board.ours(), 2)
            await self.begin("fault: disconnection", MEMBER_DOWN)
            await self._move_leader(victim)
            await give_up_at_a_disconnected_member(self.board, victim, other)

    async def slow_disks(self):
        """Shared storage degrades until a sync takes longer than an election. The leader's disk is the slowest."""
        await self.begin("fault: slow disks", SLOW)
        self.board.set_sync_ms(200)
        await self._expect_service("slow disks", 2)
        await self.begin("fault: very slow disks", VERY_SLOW)
        leader = await self.board.find_leader()
        self.load.is_idle = True  # under load, no follower catches up, so a harmful leader transfer would fail
        async with self.board.client(leader) as client:
            await retry(client.kv.get, b"logged in")
            self.board.set_sync_ms(1500)
            self.board.set_sync_ms(LEADER_SYNC_MS, leader)
            for _ in range(6):
                with suppress(EtcdError):
                    await client.kv.put(b"slow")
                await asyncio.sleep(2)
        self.load.is_idle = False
        await self._expect_service("very slow disks", 0)
        # A sync in progress stays slow. Beside fast followers that is a frozen disk, and the leader must hand over.
        self.board.set_sync_ms(0, leader)
        await asyncio.sleep(LEADER_SYNC_MS / 1000 + 0.5)
        self.board.set_sync_ms(0)
        await self.board.wait_serving()

    async def slow_links(self):
        await self.begin("fault: slow links", SLOW)
        self.board.links.delay_seconds = 0.02
        await self._expect_service("slow links", REACTION_SECONDS)
        self.board.links.delay_seconds = 0

    async def _expect_service(self, phase, after_seconds):
        await asyncio.sleep(after_seconds)
        deadline = time.monotonic() + OUTAGE_SECONDS_MAX
        wanted = self.ledger.counts["reads"] + 10  # each follows a successful put; more than can be in flight now
        while self.ledger.counts["reads"] < wanted:
            assert time.monotonic() < deadline, f"the cluster does not serve with {phase}"
            await asyncio.sleep(0.1)
