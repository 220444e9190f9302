"""Both Python clients while members are killed, paused, cut off and restored: ours and Go's, plain or secured.

"Secured" is with TLS, and with a password at etcd's own bcrypt cost. Clients connect directly, or through HAProxy or
nginx; those that know only one member, and those that check the results, always connect directly.

    watches        each sees every write, once and in order
    locks          two holders at a time only if one of them was told that it had lost the lock; their tokens grow
    semaphores     the same, for more holders than the limit
    leases         a key disappears only after its owner was told
    updates        none is lost, and none is carried out twice: by `update`, by `transact`, and fenced by a lock
    queues         every job is taken at least once, and finished exactly once
    registrations  come back; in a long campaign, on a machine that is not busy, within a TTL
    mirrors        show whole transactions only, and in the end what the cluster has
    waiters        go on within GO_ON_SECONDS of each fault, while it lasts; after a restore, plain watches raise
    cost           a job needs no login, and few log entries, with 1 and with 40 workers

`make step ARGS=client-campaign` troubles them more often, with more versions of Go's etcd.
"""

import asyncio
import os
import random
import re
import ssl
import subprocess
import threading
import time
import urllib.request
from collections import Counter
from contextlib import ExitStack, contextmanager, suppress
from itertools import count, product
from pathlib import Path
from typing import Final

import pytest

from etcdkit import AsyncClient, Client, EtcdError, LeaseNotFound, Restored, put
from etcdkit.testing import EtcdCluster, EtcdServer
from etcdkit.throwaway.member import describe
from tests.e2e.client.campaigns import HAS_ALL_SETTINGS, IS_LONG, REST_SECONDS, find_executable, find_leader, surely
from tests.support.client_halves import block, done
from tests.support.hosts.load_balancers import running_balancer
from tests.support.ours import ours_binary
from tests.support.patience import PATIENCE_SECONDS, wait_until

pytestmark = pytest.mark.slow(order=4)

ROUNDS: Final = int(os.environ.get("ETCDKIT_CLIENT_ROUNDS", "3"))
TTL: Final = 3
SLOTS: Final = 2
KILL, PAUSE, CUT = range(3)
# It includes an election, or a restart. The short campaign must also pass on a machine that is busy.
GO_ON_SECONDS: Final = 15 if IS_LONG else 120
SECURED: Final = {"tls": True, "root_password": "secret", "flags": ["--bcrypt-cost=10"]}
# Put, claim and removal are 3. Each claim that comes too late adds 3.
ENTRIES_PER_JOB_MAX: Final = 10


def connect(half, served, endpoints=(), **settings):
    target = served.target
    return half(endpoints or target.endpoints, ca=target.ca, user=target.user, password=target.password, **settings)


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
                except EtcdError, TimeoutError:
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
        wait_until(lambda: self.faults or all(self.done[k] > before[k] for k in before), f"all go on after {before}")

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
        async with block(client.queue("queue", ttl=TTL, attempts=1_000).take(timeout=1)) as job:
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
        self.error = None
        self.start()

    def run(self):
        with self._client.watch("log", since=1) as events:
            try:
                for event in events:
                    self.seen.append((event.kv.mod_revision, event.kv.text))
            except EtcdError as error:
                self.error = error

    def wait_revision(self, revision):
        wait_until(lambda: self.error or (self.seen and self.seen[-1][0] >= revision), "the watch has the last write")
        assert self.error is None


class Waiters:
    """Of both halves: an idle worker, a waiter for a lock, an observer and a mirror. They wait without a timeout."""

    def __init__(self, cluster, judge, front):
        self._cluster = cluster
        self._gate = judge.lock("gate", ttl=600)
        self._gate.acquire()
        self._is_over = False
        self._rounds = count()
        self._seen = {}
        self.seconds = []
        self._clients = [connect(half, cluster, front) for half in (Client, AsyncClient)]
        self._threads = [
            threading.Thread(target=asyncio.run, args=(self._repeat(wait, client),), daemon=True)
            for wait in (self._work, self._pass_gate, self._observe, self._mirror)
            for client in self._clients
        ]
        for thread in self._threads:
            thread.start()

    async def _repeat(self, wait, client):
        name = wait.__name__, type(client).__name__
        self._seen[name] = set()
        while not self._is_over:
            with suppress(EtcdError):
                await wait(client, lambda text: self._seen[name].add(text) or self._is_over)
            await asyncio.sleep(REST_SECONDS)
        if isinstance(client, AsyncClient):
            await client.close()

    async def _work(self, client, tell):
        async with block(client.queue(f"idle/{type(client).__name__}", ttl=TTL).take()) as job:
            tell(job.text)

    async def _pass_gate(self, client, tell):
        async with block(client.lock("gate", ttl=TTL)):
            found = await done(client.get("signal/round"))
            tell(found and found.text)

    async def _observe(self, client, tell):
        leaders = client.election("chief").observe()
        while not tell((await anext(leaders) if isinstance(client, AsyncClient) else next(leaders)).text):
            pass

    async def _mirror(self, client, tell):
        async with block(client.mirror("signal/")) as mirror:
            while not tell("round" in mirror and mirror["round"].text):
                await asyncio.sleep(REST_SECONDS)

    def check(self, without=None, *, is_last=False):
        """Give each of them a reason to go on, through the members that work, and measure until all have."""
        began_at, text = time.monotonic(), str(next(self._rounds))
        self._is_over = is_last
        endpoints = [member.endpoint for member in self._cluster.members if member is not without]
        with connect(Client, self._cluster, endpoints, timeout=2) as client:
            surely(lambda: client.put("signal/round", text))
            for each in self._clients:
                surely(lambda: client.queue(f"idle/{type(each).__name__}").put(text))  # noqa: B023
            self._gate.release()
            chief = client.election("chief").campaign(text, ttl=600)
            surely(chief.acquire)
            if is_last:
                wait_until(lambda: not any(thread.is_alive() for thread in self._threads), "all waiters end")
            else:
                while late := [name for name, texts in list(self._seen.items()) if text not in texts]:
                    assert time.monotonic() < began_at + PATIENCE_SECONDS, f"round {text}: {late} do not go on"
                    time.sleep(REST_SECONDS)
                self.seconds.append(round(time.monotonic() - began_at, 1))
                assert self.seconds[-1] < GO_ON_SECONDS, f"round {text}: they went on late: {self.seconds}"
                surely(self._gate.acquire)
            chief.release()


def restore(cluster, program, snapshot):
    """Replace the data of all members, without raising the revision."""
    etcdutl = ours_binary("etcdutl") if program == "ours" else Path(find_executable(program)).with_name("etcdutl")
    for member in cluster.members:
        member.clear()
    for member in cluster.members:
        flags = {
            "data-dir": member._data_directory,
            "name": member.name,
            "initial-cluster": describe(cluster.members),
            "initial-advertise-peer-urls": member.peer_url,
            **({"bump-revision": 0} if program == "ours" else {}),
        }
        command = [etcdutl, "snapshot", "restore", snapshot, *(f"--{name}={text}" for name, text in flags.items())]
        subprocess.run(command, check=True, capture_output=True)
    cluster.start()


def choose_member(cluster, client, rng, *, hits_leader):
    leader = find_leader(cluster, client)
    if hits_leader:
        return leader
    return rng.choice([member for member in cluster.members if member is not leader])


def trouble(cluster, member, kind, waiters):
    """Let one member fail until a client that knows only this one has lost its lease."""
    harm, repair = [(member.kill, member.start), (member.pause, member.resume), (member.cut, member.heal)][kind]
    with ExitStack() as held:
        client = held.enter_context(connect(Client, cluster, member.endpoint, timeout=PATIENCE_SECONDS))
        lease = surely(lambda: held.enter_context(client.lease(TTL)))
        harm()
        waiters.check(without=member)
        assert lease.lost.wait(PATIENCE_SECONDS)
        repair()


def start_workers(clients, cluster, shared, front):
    both = (shared, connect(AsyncClient, cluster, front))
    clients.start(clients.write, shared)
    clients.start(clients.produce, shared)
    for client in both:
        for work in ("lock", "semaphore", "lease", "update", "transact", "consume", "register"):
            clients.start(getattr(clients, work), client)
    # These fail with their member, in the middle of what they hold.
    for endpoint in cluster.endpoints:
        for work in (clients.lock, clients.semaphore, clients.consume):
            clients.start(work, connect(AsyncClient, cluster, endpoint))


@contextmanager
def expecting_old_panic(cluster, program):
    """etcd 3.5.1 ("real") panics if a read-only transaction is cancelled. Beside a fault, that costs the quorum."""
    try:
        yield
    except EtcdError, AssertionError, pytest.fail.Exception:
        if program == "real" and any("panic: unexpected error during txn" in each.log for each in cluster.members):
            pytest.xfail("a member of etcd 3.5.1 panicked at a cancelled read-only transaction")
        raise


@contextmanager
def endpoints_through(route, cluster, directory):
    if route == "direct":
        yield cluster.endpoints
    else:
        with running_balancer(route, cluster.target, directory) as target:
            yield target.endpoints


# Without 3.5.1: on a busy machine, its panic is frequent.
SHORT: Final = {
    "ours plain direct": "h2",
    "ours secured direct": "nghttp2",
    "3.5.37 plain direct": "nghttp2",
    "3.5.37 secured direct": "h2",
    "ours plain haproxy": "nghttp2",
    "ours secured nginx": "h2",
}
LONG: Final = (
    *SHORT,
    "ours secured haproxy",
    "ours plain nginx",
    "3.7.5 plain direct",
    "3.7.5 secured direct",
    # Last, because the waiters of a run that ends with the panic keep retrying.
    "real plain direct",
    "real secured direct",
)
# Each of LONG runs on both HTTP/2 implementations of the client, and each of SHORT on one of them.
RUNS: Final = list(product(LONG, ("nghttp2", "h2")) if HAS_ALL_SETTINGS else SHORT.items())


@pytest.mark.full(cases=["ours plain direct-h2", "ours plain haproxy-nghttp2", "3.5.37 secured direct-h2"])
@pytest.mark.parametrize(("setting", "http2"), RUNS, indirect=["http2"])
@pytest.mark.timeout(600 + ROUNDS * 30)
def test_promises_hold_while_members_fail(setting, http2, tmp_path):
    program, security, route = setting.split()
    access = SECURED if security == "secured" else {}
    rng = random.Random(ROUNDS)
    clients = Clients()
    with (
        EtcdCluster(executable=find_executable(program), **access) as cluster,
        endpoints_through(route, cluster, tmp_path) as front,
        connect(Client, cluster, front) as shared,
        connect(Client, cluster, timeout=PATIENCE_SECONDS) as judge,
        connect(Client, cluster, front, timeout=PATIENCE_SECONDS) as observer,
        observer.mirror("pair/", on_change=lambda events: clients.look_at(mirror)) as mirror,
    ):
        judge.maintenance.save_snapshot(tmp_path / "db")
        waiters = Waiters(cluster, judge, front)
        waiters.check()
        followers = [Follower(observer) for _ in range(3)]
        start_workers(clients, cluster, shared, front)
        try:
            for round_number in range(ROUNDS):
                # Six rounds give each kind of fault to the leader, and to a follower.
                kind, hits_leader = (KILL, PAUSE, CUT)[round_number % 3], round_number % 2 == 0
                # A leader of Go's etcd that wakes from a pause may revoke leases that its successor has just renewed.
                if kind == PAUSE and program != "ours":
                    hits_leader = False
                with expecting_old_panic(cluster, program):
                    trouble(cluster, choose_member(cluster, judge, rng, hits_leader=hits_leader), kind, waiters)
                    clients.wait_progress()
        finally:
            clients.stop()
        assert clients.faults == []
        check_watches(judge, followers)
        check_updates(judge, clients, mirror)
        check_jobs(judge, clients)
        assert clients.away_seconds and (not IS_LONG or max(clients.away_seconds) < TTL)
        print(dict(clients.done), f"registrations were away for at most {max(clients.away_seconds):.1f} s")

        restore(cluster, program, tmp_path / "db")
        waiters.check()
        wait_until(lambda: all(isinstance(each.error, Restored) for each in followers), "the watches have raised")
        wait_until(lambda: not mirror.snapshot() and mirror.error is None, "the mirror is empty again")
        waiters.check(is_last=True)
        print("at the start, after each fault and after the restore, waiters went on after", waiters.seconds, "s")


@pytest.mark.parametrize("workers", [1, 40])
@pytest.mark.parametrize("program", ["ours", "3.5.37", *(["3.7.5"] if HAS_ALL_SETTINGS else [])])
def test_the_cost_of_a_job_does_not_grow_with_the_workers(program, workers):
    """Each worker has a client of its own, as a process has."""
    jobs, taken = 20, []

    async def work(client):
        while True:
            async with block(client.queue("jobs", ttl=600).take()) as job:
                taken.append(job.text)
            if job.text == "end":
                break
        await done(client.close())

    def metric(pattern):
        context = ssl.create_default_context(cafile=server.target.ca)
        with urllib.request.urlopen(f"https://{server.endpoint}/metrics", context=context) as answer:
            return sum(map(float, re.findall(rf"^{pattern} (\S+)$", answer.read().decode(), re.MULTILINE)))

    def cost():
        return metric('grpc_server_started_total{.*"Authenticate".*'), judge.maintenance.status().raft_index

    with (
        EtcdServer(executable=find_executable(program), **SECURED) as server,
        connect(Client, server, timeout=PATIENCE_SECONDS) as judge,
    ):
        judge.count()
        before = cost()
        clients = [connect((Client, AsyncClient)[n % 2], server, timeout=PATIENCE_SECONDS) for n in range(workers)]
        threads = [threading.Thread(target=asyncio.run, args=(work(client),), daemon=True) for client in clients]
        for thread in threads:
            thread.start()
        wait_until(lambda: metric("etcd_debugging_mvcc_watcher_total") == workers, "all are idle")
        idle = cost()
        assert [idle[0] - before[0], idle[1] - before[1]] == [workers, workers], "one login each, and nothing else"
        for number in range(jobs):
            judge.queue("jobs").put(str(number))
            wait_until(lambda: not judge.count("jobs/jobs/"), "the job is done")
        logins, entries = (after - earlier for after, earlier in zip(cost(), idle, strict=True))
        for _ in threads:
            judge.queue("jobs").put("end")
        wait_until(lambda: not any(thread.is_alive() for thread in threads), "the workers end")
    print(f"{workers} workers: {logins:.0f} logins, {entries / jobs:.1f} log entries for each job")
    assert taken == [*map(str, range(jobs)), *["end"] * workers]
    assert logins == 0 and entries / jobs <= ENTRIES_PER_JOB_MAX


def put_surely(client, key):
    return surely(lambda: client.put(key, "end"))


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
    queue = client.queue("queue", ttl=60, attempts=1_000)
    while queue.count():
        with suppress(EtcdError, TimeoutError), queue.take(timeout=1) as job:
            job.finish(put(f"finished/{job.text}", ""))
    finished = {found.name.removeprefix("finished/"): found.version for found in client.scan("finished/")}
    assert clients.jobs and clients.jobs <= set(finished) and set(finished.values()) == {1}
