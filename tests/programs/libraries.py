"""The load on a client library: locks, elections and watches. One client uses each member, and one uses all.

Through the fault, each client
  * holds a lock and leads an election, while the next client waits for both, and observes the election;
  * takes and releases new locks and elections, and puts keys;
  * watches the keys of all clients.

Afterwards, each holder releases, its waiter must follow, and the holder must get another turn.
"""

import asyncio
import itertools
from contextlib import asynccontextmanager
from dataclasses import dataclass
from functools import partial

from benchmarks.environments import FOLDER
from tests.clients.running import PROGRAMS, node_with
from tests.compare.cluster import LEADER
from tests.programs.driver import running_driver
from tests.programs.timing import PAUSE_SECONDS, in_background, measure_outage, measure_wait
from tests.support.environments import java_environment
from tests.support.machine import build_go_program, need_java
from tests.support.patience import until

# The libraries renew after a third of it, so a lease can survive each fault.
TTL_SECONDS = 24
# The libraries have no deadline by default. This one is longer than a member's, so that the member's error arrives.
CALL_SECONDS = 10
CLIENTS = ("m0", "m1", "m2", "all")
RELEASES = {"lock": "unlock", "campaign": "resign"}
# Luck decides which call of a recipe meets the fault, so their errors are compared together.
RECIPES = {"unlock": "lock", "campaign": "election", "resign": "election"}


def prepare_jetcd():
    need_java()
    class_path = java_environment("jetcd", PROGRAMS / "jetcd.pom.xml", PROGRAMS / "DrivenJetcd.java")
    saving_cpu = ["-XX:TieredStopAtLevel=1", "-XX:+UseSerialGC"]
    return partial(running_library, ["java", *saving_cpu, "-cp", class_path, "DrivenJetcd"], {})


def prepare_go():
    return partial(running_library, [build_go_program("driven_concurrency", FOLDER)], {})


def prepare_node():
    node, modules = node_with("npm", "etcd3@1.1.2")
    return partial(running_library, [node, PROGRAMS / "driven_etcd3.js"], {"NODE_PATH": str(modules)})


@dataclass
class Contest:
    """A lock or an election that is held through the fault."""

    verb: str
    name: str
    holder: str
    key: bytes  # the holder's
    create_revision: int
    waiter: str
    waiting: asyncio.Future


class LibraryLoad:
    def __init__(self, trial, board, driver):
        self._trial = trial
        self._outcome = trial.outcome
        self._board = board
        self._driver = driver
        self._contests = []
        self._numbers = itertools.count()

    async def begin(self):
        call = self._driver.call
        urls = [member.client_url for member in self._board.members]
        for client, endpoints in zip(CLIENTS, [*urls, ",".join(urls)], strict=True):
            assert await call(client, "connect", endpoints), self._driver.errors
            assert await call(client, "watch", "c/"), self._driver.errors
        for holder, waiter in itertools.pairwise([*CLIENTS, CLIENTS[0]]):
            for verb in RELEASES:
                name = f"{verb}-of-{holder}"
                assert await call(holder, verb, name), self._driver.errors
                keys = await self._list_keys()
                [key] = [key for key in keys if name.encode() in key]
                self._contests.append(Contest(verb, name, holder, key, keys[key], waiter, call(waiter, verb, name)))
            assert await call(waiter, "observe", f"campaign-of-{holder}"), self._driver.errors
        await until(lambda: len(self._driver.leaders) == len(CLIENTS))

    async def _list_keys(self):
        """Return the revision at which each key was created."""
        async with self._board.client(LEADER) as client:
            response = await client.kv.get(b"", prefix=True, keys_only=True, timeout=CALL_SECONDS)
        return {pair.key: pair.create_revision for pair in response.kvs}

    def list_loops(self):
        return [
            measure_outage(self._trial, f"during: {verb} at {client}", partial(self._use_new_name, client, verb))
            for client in CLIENTS
            for verb in ("put", *RELEASES)
        ]

    async def _use_new_name(self, client, verb):
        call, number = self._driver.call, next(self._numbers)
        try:
            async with asyncio.timeout(CALL_SECONDS):
                if verb == "put":
                    return await call(client, verb, f"c/{number}")
                return await call(client, verb, f"new-{number}") and await call(client, RELEASES[verb], f"new-{number}")
        except TimeoutError:
            return False

    async def change_state(self):
        """The load does that all the time."""

    async def visit_stale_member(self):
        """Two of the clients are there already."""

    async def finish(self):
        # A new leader renews all leases. Only after their TTL does it show whether the keep-alives go on.
        await asyncio.sleep(TTL_SECONDS + 2)
        await asyncio.gather(self._check_watches(), *(self._hand_over(each) for each in self._contests))
        for client, source, code in self._driver.errors:
            endpoints = "all endpoints" if client == "all" else "one endpoint"
            self._outcome.symptoms.add(f"{RECIPES.get(source, source)} with {endpoints}: {code}")

    async def _hand_over(self, contest):
        has_returned = contest.waiting.done()  # asked first, because the holder's lease may end in between
        is_held = (await self._list_keys()).get(contest.key) == contest.create_revision
        if not is_held:
            self._outcome.symptoms.add(f"{contest.name} is lost")
        if has_returned:
            if not contest.waiting.result():
                self._outcome.symptoms.add(f"the waiting {contest.verb} at {contest.waiter} fails")
            elif is_held:
                self._outcome.harms.add(f"{contest.name} has two holders")
        await measure_wait(self._trial, f"after: {contest.name} is free again", self._take_turns(contest))

    async def _take_turns(self, contest):
        release = RELEASES[contest.verb]
        await self._repeat(contest.holder, release, contest.name)
        # A program whose call has failed does not know a key that it could release.
        if await contest.waiting:
            if contest.verb == "campaign":
                await self._check_observer(contest.waiter)
            await self._repeat(contest.waiter, release, contest.name)
        await self._repeat(contest.holder, contest.verb, contest.name)

    async def _repeat(self, client, verb, name):
        while not await self._driver.call(client, verb, name):
            await asyncio.sleep(PAUSE_SECONDS)

    async def _check_observer(self, client):
        await asyncio.sleep(2 * PAUSE_SECONDS)
        if self._driver.leaders[client] != client:
            self._outcome.symptoms.add(f"the observer at {client} misses the new leader")

    async def _check_watches(self):
        async with self._board.client(LEADER) as client:
            last = (await client.kv.put(b"c/last", b"", timeout=CALL_SECONDS)).header.revision
        written = [revision for revision, _, _ in await self._board.history(LEADER, last) if revision <= last]
        await asyncio.gather(*(self._check_watch(client, written) for client in CLIENTS))

    async def _check_watch(self, client, written):
        seen, name = self._driver.revisions[client], f"after: the watch at {client} is up to date"
        await measure_wait(self._trial, name, until(lambda: written[-1] in seen))
        newest = max(seen, default=0)
        if any(revision < newest for revision in set(written) - set(seen)):
            self._outcome.harms.add("a watch misses events")
        if seen != sorted(set(seen)):
            self._outcome.harms.add("a watch repeats or reorders events")


@asynccontextmanager
async def running_library(command, environment, trial, board):
    async with running_driver([*command, str(TTL_SECONDS)], environment, trial.folder / "program.log") as driver:
        load = LibraryLoad(trial, board, driver)
        await load.begin()
        async with in_background(*load.list_loops()):
            await until(lambda: len(driver.revisions) == len(CLIENTS))
            await asyncio.sleep(2 * PAUSE_SECONDS)
            assert not driver.errors, f"errors before the fault: {driver.errors}"
            yield load
