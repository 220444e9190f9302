"""Both Python clients while members are killed, paused and cut off: ours and Go's, with and without TLS.

    watches        each sees every write, once and in order
    locks          two holders at a time only if one of them was told that it had lost the lock; their tokens grow
    semaphores     the same, for more holders than the limit
    leases         a key disappears only after its owner was told
    updates        none is lost, and none is carried out twice: by `update`, by `transact`, and fenced by a lock
    queues         every job is taken at least once, and finished exactly once
    registrations  come back; in a long campaign, on a machine that is not busy, within a TTL
    mirrors        show whole transactions only, and in the end what the cluster has

`make client-campaign ROUNDS=50` troubles them more often, with more versions of Go's etcd.
"""

from __future__ import annotations

import asyncio
import os
import random
import threading
import time
from collections import Counter
from contextlib import contextmanager, suppress
from itertools import count
from typing import Final

import pytest

from etcdkit import AsyncClient, Client, EtcdError, LeaseNotFound, put
from etcdkit.testing import EtcdCluster
from tests.client_halves import block, done
from tests.clients.machine import go_etcd
from tests.clients.waiting import wait_until
from tests.patience import PATIENCE_SECONDS
from tests.reference import reference_binary

pytestmark = pytest.mark.slow

IS_LONG: Final = "ETCDKIT_CLIENT_ROUNDS" in os.environ
ROUNDS: Final = int(os.environ.get("ETCDKIT_CLIENT_ROUNDS", "3"))
TTL: Final = 3
SLOTS: Final = 2
# Between two rounds of a worker: it bounds the load.
REST_SECONDS: Final = 0.1
KILL, PAUSE, CUT = range(3)


def number(found):
    return int(found.text) if found else 0


class Clients:
    """Workers that use the recipes until the end, and what they have found wrong."""

    def __init__(self):
        self.is_over = threading.Event()
        self.faults = []
        self.done = Counter()  # rounds of each kind of work that ended well
        self.sent = Counter()  # increments of each key that may have been carried out
        self.confirmed = Counter()
        self.jobs = set()  # that were certainly put
        self.away_seconds = []
        self._job_numbers = count()
        self._threads = []
        self._holders = {"lock": [], "slots": []}
        self._token = 0
        self._guard = threading.Lock()

    def start(self, work, client):
        """Repeat `work` in a thread with an event loop. A request may fail; then it goes on."""

        has_begun = threading.Event()

        async def repeat():
            with suppress(EtcdError):
                await done(client.get("log"))
            has_begun.set()
            while not self.is_over.is_set():
                try:
                    await work(client)
                    self._add(self.done, work.__name__)
                except (EtcdError, TimeoutError):
                    pass
                except Exception as error:
                    self.faults.append(f"{work.__name__}: {error!r}")
                    break
                await asyncio.sleep(REST_SECONDS)
            if isinstance(client, AsyncClient):
                await client.close()

        self.done[work.__name__] = 0
        self._threads.append(threading.Thread(target=asyncio.run, args=(repeat(),), daemon=True))
        self._threads[-1].start()
        has_begun.wait(PATIENCE_SECONDS)  # all TLS handshakes at once would overwhelm members on a busy machine

    def stop(self):
        self.is_over.set()
        for thread in self._threads:
            thread.join(PATIENCE_SECONDS)
        assert not any(thread.is_alive() for thread in self._threads)

    def wait_progress(self):
        before = dict(self.done)
        wait_until(f"all go on after {before}", lambda: self.faults or all(self.done[k] > before[k] for k in before))

    def _add(self, counter, name):
        with self._guard:
            counter[name] += 1

    @contextmanager
    def _holding(self, name, hold, limit):
        holders = self._holders[name]
        with self._guard:
            holders.append(hold.lost)
            if sum(not lost.is_set() for lost in holders) > limit:
                self.faults.append(f"more than {limit} hold the {name}, and none was told")
        try:
            yield
        finally:
            with self._guard:
                holders.remove(hold.lost)

    async def write(self, client):
        await done(client.put("log", str(self.done["write"])))

    async def lock(self, client):
        async with block(client.lock("job", ttl=TTL)) as lock:
            with self._holding("lock", lock, 1):
                with self._guard:
                    if lock.revision <= self._token and not lock.lost.is_set():
                        self.faults.append(f"token {lock.revision} after {self._token}")
                    self._token = max(self._token, lock.revision)
                total = number(await done(client.get("fenced")))
                await done(lock.lost.wait_for(0.05))
                self._add(self.sent, "fenced")
                if await done(client.txn().when(lock.is_held).then(put("fenced", str(total + 1))).commit()):
                    self._add(self.confirmed, "fenced")

    async def semaphore(self, client):
        async with block(client.semaphore("slots", SLOTS, ttl=TTL)) as slot:
            with self._holding("slots", slot, SLOTS):
                await done(slot.lost.wait_for(0.5))

    async def lease(self, client):
        async with block(client.lease(ttl=TTL)) as lease:
            key = f"owned/{lease.id}"
            await done(client.put(key, "", lease=lease))
            until = time.monotonic() + 2 * TTL
            while time.monotonic() < until and not self.is_over.is_set() and not lease.lost.is_set():
                if await done(client.get(key)) is None and not lease.lost.is_set():
                    self.faults.append("a key is gone, and its owner was not told")
                await asyncio.sleep(REST_SECONDS)

    async def update(self, client):
        self._add(self.sent, "counter")
        await done(client.update("counter", lambda old: str(number(old) + 1)))
        self._add(self.confirmed, "counter")

    async def transact(self, client):
        def write(stm, a, b):
            if number(a) != -number(b):
                self.faults.append(f"a transaction has read {a} with {b}")
            stm.put("pair/a", str(number(a) + 1))
            stm.put("pair/b", str(number(b) - 1))

        async def move(stm):
            write(stm, await stm.get("pair/a"), await stm.get("pair/b"))

        def move_in_thread(stm):
            write(stm, stm.get("pair/a"), stm.get("pair/b"))

        self._add(self.sent, "pair/a")
        await done(client.transact(move if isinstance(client, AsyncClient) else move_in_thread))
        self._add(self.confirmed, "pair/a")

    async def produce(self, client):
        if await done(client.queue("queue").count()) < 5:
            job = str(next(self._job_numbers))
            await done(client.queue("queue").put(job))
            self.jobs.add(job)

    async def consume(self, client):
        async with block(client.queue("queue", ttl=TTL).take(timeout=1)) as job:
            await done(job.lost.wait_for(0.3))
            await done(job.finish(put(f"finished/{job.text}", "")))

    async def register(self, client):
        """Take the lease away, and measure for how long a cluster that answers at once lacks the key."""
        key = f"services/{type(client).__name__}"
        async with block(client.register(key, "here", ttl=TTL)):
            if found := await done(client.get(key)):
                with suppress(LeaseNotFound):
                    await done(client.revoke_lease(found.lease))
            away_since = asked_at = time.monotonic()
            while not self.is_over.is_set():
                with suppress(EtcdError):
                    if await done(client.get(key)):
                        self.away_seconds.append(asked_at - away_since)
                        return
                if time.monotonic() - asked_at > 3 * REST_SECONDS:
                    away_since = time.monotonic()  # the cluster itself was away
                await asyncio.sleep(REST_SECONDS)
                asked_at = time.monotonic()

    def look_at(self, mirror):
        pair = mirror.snapshot()
        if number(pair.get("a")) != -number(pair.get("b")):
            self.faults.append(f"a mirror shows half a transaction: {pair}")


class Follower(threading.Thread):
    """Watches all writes, and keeps their revisions and values."""

    def __init__(self, client):
        super().__init__(daemon=True)
        self._client = client
        self.seen = []
        self.start()

    def run(self):
        with self._client.watch("log", since=1) as events:
            for event in events:
                self.seen.append((event.kv.mod_revision, event.kv.text))

    def wait_revision(self, revision):
        wait_until("the watch has seen the last write", lambda: self.seen and self.seen[-1][0] >= revision)


def find_leader(cluster, client):
    """As a client sees it; during an election, any member."""
    leader = client.maintenance.status().leader_id
    name = next((member.name for member in client.cluster.members() if member.id == leader), None)
    return next((member for member in cluster.members if member.name == name), cluster.members[0])


def choose_member(cluster, client, rng, *, spares_leader):
    leader = find_leader(cluster, client)
    if not spares_leader and rng.random() < 0.5:
        return leader
    return rng.choice([member for member in cluster.members if member is not leader])


def trouble(cluster, member, kind):
    """Let one member fail until a client that knows only this one has lost its lease."""
    harm, repair = [(member.kill, member.start), (member.pause, member.resume), (member.cut, member.heal)][kind]
    with Client(member.endpoint, ca=cluster.target.ca, timeout=PATIENCE_SECONDS) as client, client.lease(TTL) as lease:
        harm()
        assert lease.lost.wait(PATIENCE_SECONDS)
        repair()


def start_workers(clients, cluster, shared):
    ca = cluster.target.ca
    both = (shared, AsyncClient(cluster.endpoints, ca=ca))
    clients.start(clients.write, shared)
    clients.start(clients.produce, shared)
    for client in both:
        for work in ("lock", "semaphore", "lease", "update", "transact", "consume", "register"):
            clients.start(getattr(clients, work), client)
    # These fail with their member, in the middle of what they hold.
    for endpoint in cluster.endpoints:
        for work in (clients.lock, clients.semaphore, clients.consume):
            clients.start(work, AsyncClient(endpoint, ca=ca))


def find_executable(program):
    if program == "ours":
        return ""
    return str(reference_binary("etcd") if program == "real" else go_etcd(program) / "etcd")


# A TLS handshake costs etcd 3.5.1 ("real") so much that it cannot serve these clients on a busy machine.
SHORT: Final = ("ours plain", "ours tls", "real plain", "3.5.36 tls")
LONG: Final = (*SHORT, "real tls", "3.5.36 plain", "3.7.4 plain", "3.7.4 tls")


@pytest.mark.parametrize("setting", LONG if IS_LONG else SHORT)
def test_promises_hold_while_members_fail(setting):
    program, tls = setting.split()[0], setting.endswith("tls")
    rng = random.Random(ROUNDS)
    clients = Clients()
    with (
        EtcdCluster(executable=find_executable(program), tls=tls) as cluster,
        cluster.client() as shared,
        Client(cluster.endpoints, ca=cluster.target.ca, timeout=PATIENCE_SECONDS) as judge,
        judge.mirror("pair/", on_change=lambda events: clients.look_at(mirror)) as mirror,
    ):
        followers = [Follower(judge) for _ in range(3)]
        start_workers(clients, cluster, shared)
        try:
            for round_number in range(ROUNDS):
                kind = (KILL, PAUSE, CUT)[round_number % 3]
                # A leader of Go's etcd that wakes from a pause may revoke leases that its successor has just renewed.
                spares_leader = kind == PAUSE and program != "ours"
                trouble(cluster, choose_member(cluster, judge, rng, spares_leader=spares_leader), kind)
                clients.wait_progress()
        finally:
            clients.stop()
        assert clients.faults == []
        check_watches(judge, followers)
        check_updates(judge, clients, mirror)
        check_jobs(judge, clients)
        assert clients.away_seconds and (not IS_LONG or max(clients.away_seconds) < TTL)
        print(dict(clients.done), f"registrations were away for at most {max(clients.away_seconds):.1f} s")


def put_surely(client, key):
    """A write may still meet an election."""
    for _ in range(100):
        with suppress(EtcdError):
            return client.put(key, "end")
    return client.put(key, "end")


def check_watches(client, followers):
    last = put_surely(client, "log")
    for follower in followers:
        follower.wait_revision(last)
    first = followers[0].seen
    assert first == sorted(set(first)) and first[-1] == (last, "end")
    assert all(follower.seen == first for follower in followers)
    assert client.get("log").version == len(first), "every write was seen"


def check_updates(client, clients, mirror):
    for key in ("fenced", "counter", "pair/a"):
        found = client.get(key)
        assert number(found) == found.version, f"each write of {key} has added one to the value before it"
        assert 0 < clients.confirmed[key] <= number(found) <= clients.sent[key], key
    mirror.wait(put_surely(client, "end"), PATIENCE_SECONDS)
    assert sorted(mirror.values()) == list(client.scan("pair/"))


def check_jobs(client, clients):
    queue = client.queue("queue", ttl=60)
    while queue.count():
        with suppress(EtcdError, TimeoutError), queue.take(timeout=1) as job:
            job.finish(put(f"finished/{job.text}", ""))
    finished = {found.name.removeprefix("finished/"): found.version for found in client.scan("finished/")}
    assert clients.jobs and clients.jobs <= set(finished) and set(finished.values()) == {1}
