"""Three members with a small quota, small volumes and a memory limit, to which nobody gives a command.

Clients overwrite keys at changing rates and sizes, 100 times the quota in an hour, while members are killed. No write
may be refused for space, no watch may be cancelled, and the archiver may have no gap. Then live keys fill the store,
and writes must resume soon after their deletion.

ETCDKIT_SOAK_MINUTES and ETCDKIT_SOAK_SEED are as in `test_soak.py`. ETCDKIT_SOAK_UPSTREAM=3.7.5 puts the same load on
that version of upstream, which fails at its first refusal, and tells when that came.
"""

import asyncio
import os
import random
import time
from collections import Counter
from itertools import count

import pytest

from etcdkit import AsyncClient, EtcdError, NoSpace
from tests.soak import limits
from tests.soak.backups import running_archiver, verify_archives
from tests.soak.cluster import CALL_SECONDS, retry
from tests.support.harness_cluster import start_etcd_cluster
from tests.support.machine import go_etcd
from tests.support.ours import ours_binary
from tests.support.patience import until
from tests.support.small_disk import MIB

pytestmark = [pytest.mark.slow(order=1), pytest.mark.full]

MINUTES = float(os.environ.get("ETCDKIT_SOAK_MINUTES") or 2)
SEED = int(os.environ.get("ETCDKIT_SOAK_SEED") or (os.getpid() if "ETCDKIT_SOAK_MINUTES" in os.environ else 1))
UPSTREAM = os.environ.get("ETCDKIT_SOAK_UPSTREAM")
QUOTA_BYTES = 32 * MIB
# Upstream needs this much for its first two WAL segments.
VOLUME_BYTES = 256 * MIB
TOTAL_BYTES = int(100 * QUOTA_BYTES * MINUTES / 60)
# The largest takes two pages, so 1,000 revisions stay below a quarter of the quota.
VALUE_SIZES = (200, 1_900, 4_000, 8_000, 8_000)
# Of the mean rate that the run needs.
RATE_FACTORS = (0.1, 0.5, 1, 2, 2.5)
PUTS_PER_SECOND_MAX = 1000
# They share three clients. Many at once keep the rate up if each write is slow.
WRITERS = 96
RESUME_SECONDS_MAX = 90


@pytest.mark.timeout(2 * MINUTES * 60 + 1200)
def test_a_cluster_keeps_running_alone(tmp_path, caplog):
    caplog.set_level("ERROR", "etcdkit.client")  # it warns of each lost connection
    program = go_etcd(UPSTREAM) / "etcd" if UPSTREAM else ours_binary("etcd")
    print(f"\nsoak: unattended, {UPSTREAM or 'ours'}, {MINUTES:g} minutes, seed {SEED}, in {tmp_path}")
    options = {"memory_bytes": limits.MEMORY_BYTES, "disk_bytes": VOLUME_BYTES}
    flags = [f"--quota-backend-bytes={QUOTA_BYTES}"]
    with (
        start_etcd_cluster(tmp_path, 3, binaries=[program] * 3, flags=flags, **options) as cluster,
        running_archiver(cluster) as archiver,
    ):
        asyncio.run(Unattended(cluster).run(archiver))


class Unattended:
    def __init__(self, cluster):
        self._cluster = cluster
        self._rng = random.Random(SEED)
        self._began_at = time.monotonic()
        self._counts = Counter()
        self._value_bytes = self._pause_seconds = 0
        self._is_loaded = True
        self._watched = {}  # the last revision of each watcher

    def _connect(self, first):
        endpoints = [member.endpoint for member in self._cluster.members]
        return AsyncClient(endpoints[first % 3 :] + endpoints[: first % 3], timeout=CALL_SECONDS)

    def _say(self, text):
        minutes, quotas = (time.monotonic() - self._began_at) / 60, self._counts["bytes"] / QUOTA_BYTES
        print(f"{minutes:5.1f} min, {quotas:5.1f} times the quota: {text}", flush=True)

    async def run(self, archiver):
        await until(lambda: any((self._cluster.folder / "archives").glob("*.db")), pause_seconds=0.2)
        self._began_at = time.monotonic()
        async with asyncio.TaskGroup() as tasks, self._connect(0) as client:
            watchers = [tasks.create_task(self._watch(number)) for number in range(3)]
            await until(lambda: len(self._watched) == 3)
            async with asyncio.TaskGroup() as load:
                for work in (self._vary_load(), self._kill(), *map(self._write_through, range(3))):
                    load.create_task(work)
            revision = await retry(client.put, "end", "of the load")
            await until(lambda: min(self._watched.values()) >= revision, pause_seconds=0.2)
            await verify_archives(archiver, self._cluster.folder, revision)
            for watcher in watchers:
                watcher.cancel()
            await self._fill_and_delete(client)
        members = self._cluster.members
        for member in members:
            member.check_alive()
            assert not member.count("Traceback") and not member.count("self-repair: "), member.name
            print(limits.describe_memory(member))
        assert not limits.find_violations(members)
        self._counts["compactions"] = sum(member.count("compacting, because") for member in members)
        assert self._counts["compactions"] and self._counts["kills"], "the run was too short to show anything"
        self._say("passed: " + ", ".join(f"{number} {kind}" for kind, number in sorted(self._counts.items())))

    async def _vary_load(self):
        """The run takes longer if the members are too slow for the rate."""
        while time.monotonic() - self._began_at < MINUTES * 60 or self._counts["bytes"] < TOTAL_BYTES:
            self._value_bytes = self._rng.choice(VALUE_SIZES)
            bytes_per_second = self._rng.choice(RATE_FACTORS) * 1.3 * TOTAL_BYTES / (MINUTES * 60)
            self._pause_seconds = WRITERS / min(bytes_per_second / self._value_bytes, PUTS_PER_SECOND_MAX)
            await asyncio.sleep(self._rng.uniform(2, 15))
        self._is_loaded = False

    async def _write_through(self, number):
        async with self._connect(number) as client, asyncio.TaskGroup() as writers:
            for _ in range(WRITERS // 3):
                writers.create_task(self._write(client))

    async def _write(self, client):
        while self._is_loaded:
            value, next_at = self._rng.randbytes(self._value_bytes), time.monotonic() + self._pause_seconds
            try:
                await client.put(f"hot/{self._rng.randrange(200)}", value)
                self._counts.update(puts=1, bytes=len(value))
            except NoSpace:
                self._say(f"a write was refused for space, after {self._counts['puts']} puts")
                raise
            except EtcdError:
                self._counts["other errors"] += 1
                next_at = time.monotonic() + 0.2
            await asyncio.sleep(next_at - time.monotonic())

    async def _watch(self, number):
        """Each revision has one change. A cancelled watch raises an error."""
        async with self._connect(number) as client, client.watch(prefix="", since=2) as changes:
            self._watched[number] = 1
            async for change in changes:
                assert change.kv.mod_revision == self._watched[number] + 1
                self._watched[number] = change.kv.mod_revision

    async def _kill(self):
        next_at = time.monotonic() + 20
        while self._is_loaded:
            await asyncio.sleep(1)
            for member in self._cluster.members:
                member.check_alive()
            if time.monotonic() >= next_at:
                victim = self._rng.choice(self._cluster.members)
                self._say(f"killing {victim.name}")
                await asyncio.to_thread(victim.kill)
                await asyncio.sleep(self._rng.choice((0, 3, 20)))
                await asyncio.to_thread(victim.start)
                self._counts["kills"] += 1
                next_at = time.monotonic() + self._rng.uniform(15, 60)

    async def _fill_and_delete(self, client):
        for number in count():
            assert number * 100_000 < 2 * QUOTA_BYTES, "live keys never filled the store"
            if await retry(is_refused, client, f"live/{number}", os.urandom(100_000)):
                break
        await until(lambda: is_refused(client, "probe", ""))  # until the alarm stands
        self._say(f"{number} live keys of 100 kB fill the store")
        await retry(client.delete_prefix, "live/")
        deleted_at = time.monotonic()
        while await retry(is_refused, client, "probe", ""):
            assert time.monotonic() - deleted_at < RESUME_SECONDS_MAX
            await asyncio.sleep(0.5)
        self._say(f"writes resumed {time.monotonic() - deleted_at:.0f} s after the deletion")


async def is_refused(client, key, value):
    try:
        await client.put(key, value)
    except NoSpace:
        return True
    return False
