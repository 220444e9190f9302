"""Watches and pools together: once all clients read, every event has arrived, and all accounts are empty.

The Watch service, the watchable store and the budget are real. Clients stall, resume and leave at random, while other
calls take memory, with and without a grant. A last phase has no timers: they must not hide a lost wake-up.
"""

import asyncio
import random
from zlib import crc32

import pytest

from etcdkit.api.v3.local import HIGH_MARK_BYTES
from etcdkit.api.v3.watch import WatchApi
from etcdkit.base.host.memory_plan import MemoryPlan
from etcdkit.pb.rpc_pb2 import WatchResponse
from etcdkit.state.watch.watchable_store import WatchableStore
from etcdkit.transport.flow.budget import Budget
from tests.support.transport.by_hand import MIB, in_use
from tests.unit.api.v3.fake_call import FakeCall
from tests.unit.api.v3.large_revisions import make_gateway_call
from tests.unit.api.v3.watch_server import Turns, cancel, create
from tests.unit.state.watch.fakes import FakeStore

pytestmark = pytest.mark.slow

KEYS = [bytes([letter]) for letter in b"abcdefghijkl"]


class Client(FakeCall):
    """Charges what it has not read, as a transport does."""

    def __init__(self, api, accounts):
        super().__init__()
        self.accounts = accounts
        self.unread = []
        self.watches, self.events = {}, {}  # by watch id
        self.handler = api.open(self)

    def write(self, message):
        self.unread.append([message] if isinstance(message, bytes) else message)
        for piece in self.unread[-1]:
            self.accounts.streams.pool.hold_piece(self.accounts.streams, piece)
        return sum(len(piece) for pieces in self.unread for piece in pieces) <= HIGH_MARK_BYTES

    def take(self):
        unread, self.unread = self.unread, []
        for pieces in unread:
            for piece in pieces:
                self.accounts.streams.pool.drop_piece(piece)
        return unread

    def read(self):
        for pieces in self.take():
            response = WatchResponse.FromString(b"".join(pieces))
            for event in response.events:
                self.events[response.watch_id].append(
                    describe(event.kv.key, event.kv.mod_revision, event.kv, event.prev_kv)
                )
        if self.handler.is_full:
            self.handler.on_drain()


def describe(key, revision, *kvs):
    return key, revision, [0 if kv is None else crc32(kv.value) for kv in kvs]


class World:
    def __init__(self, seed):
        self.rng, self.turns, self.store = random.Random(seed), Turns(), FakeStore()
        self.store.slice_kvs = self.rng.choice([4, 1000])
        self.budget = Budget(MemoryPlan(self.rng.choice([4, 16]) * MIB), self.turns.call_soon)
        self.watches = WatchableStore(
            self.store,
            cluster_id=1,
            member_id=2,
            fragment_bytes_max=2 * MIB,
            progress_interval_seconds=600.0,
            random=self.rng,
            get_term=lambda: 3,
            stopwatch=lambda: 0.0,
            backlog_bytes_max=self.budget.backlog_bytes_max,
        )
        self.api = WatchApi(self.watches, self.budget, loop=self.turns, has_leader=lambda: True)
        self.connections = [self.budget.open_accounts(f"a:{number}") for number in range(3)]
        self.connections[0].set_prompt(True)
        self.clients = [self.connect() for _ in range(5)]
        self.releases = []

    def connect(self):
        client = Client(self.api, self.rng.choice(self.connections))
        if self.rng.random() < 0.3:
            client.connection = asyncio.run(make_gateway_call())
        return client

    def write(self):
        keys = self.rng.sample(KEYS, self.rng.choice([1, 1, 1, 2, len(KEYS)]))
        if self.rng.random() < 0.3:
            self.store.write({}, keys)
        else:
            self.store.write(dict.fromkeys(keys, self.rng.randbytes(10) * self.rng.choice([1, 5000, 50_000])))
        self.watches.notify(self.store.take_changes())
        self.api.flush()

    def watch(self):
        client, rng = self.rng.choice(self.clients), self.rng
        if not client.is_reading:
            return
        watch_id = len(client.events) + 1
        client.events[watch_id] = []
        client.watches[watch_id] = {
            "key": rng.choice([b"a", b"b", b"f"]),
            "range_end": rng.choice([b"g", b"z"]),
            "start_revision": max(self.store.current_revision + 1 - rng.choice([0, 0, 3, 10]), 1),
            "prev_kv": rng.random() < 0.5,
        }
        client.handler.on_message(create(watch_id=watch_id, fragment=rng.random() < 0.2, **client.watches[watch_id]))

    def cancel(self):
        client = self.rng.choice(self.clients)
        if client.is_reading and client.watches:
            client.handler.on_message(cancel(client.watches.popitem()[0]))

    def read(self):
        self.rng.choices(self.clients, [0, 1, 2, 4, 8])[0].read()

    def reconnect(self):
        client = self.clients.pop(self.rng.randrange(len(self.clients)))
        client.closed = True
        client.take()
        client.handler.on_close(8)
        self.clients.append(self.connect())

    def take_memory(self):
        account = getattr(self.rng.choice(self.connections), self.rng.choice(["streams", "responses", "lists"]))
        size = int(self.budget.total_bytes * self.rng.choice([0.05, 0.5, 2]))
        if self.rng.random() < 0.5:
            self.releases.append(account.claim(size, list).release)
        else:
            account.add(size)
            self.releases.append(lambda: account.add(-size))

    def release_memory(self):
        if self.releases:
            self.releases.pop(self.rng.randrange(len(self.releases)))()

    def run_turns(self):
        for _ in range(self.rng.choice([1, 5, 50])):
            if self.turns.callbacks:
                self.turns.callbacks.pop(0)()

    def pass_time(self):
        for _ in range(self.rng.choice([10, 30])):
            self.watches.tick(0.0)
        self.budget.stalls.check()
        self.turns.wait()

    def expect(self, key, range_end, start_revision, prev_kv):
        for change in self.store.history:
            if key <= change.key < range_end and change.revision >= start_revision:
                previous = self.store.kv_at(change.key, change.revision - 1) if prev_kv else None
                yield describe(change.key, change.revision, self.store.kv_at(change.key, change.revision), previous)


WEIGHTS = {
    World.write: 6,
    World.watch: 8,
    World.cancel: 1,
    World.read: 10,
    World.reconnect: 1,
    World.take_memory: 3,
    World.release_memory: 2,
    World.run_turns: 10,
    World.pass_time: 2,
}


@pytest.mark.parametrize("seed", range(12))
def test_once_clients_read_every_event_arrives_and_all_accounts_are_empty(seed):
    world = World(seed)
    for step in range(1000):
        if step >= 150 and world.budget.streams.waited_total >= 5:
            break
        world.rng.choices(list(WEIGHTS), list(WEIGHTS.values()))[0](world)
        world.watches.check_invariants()
        assert world.turns.callbacks or not world.watches.has_work, "a lost wake-up"
    else:
        pytest.fail("the load does not make watches wait")

    while world.releases:
        world.release_memory()
    for _ in range(1000):
        world.turns.run()
        assert not world.watches.has_work, "a lost wake-up"
        for client in world.clients:
            client.read()

    for client in world.clients:
        assert client.status is None
        for watch_id, options in client.watches.items():
            assert client.events[watch_id] == list(world.expect(**options))
    assert not world.watches.unsynced_count and not in_use(world.budget)
    assert not any(pool.debt_bytes or pool.excess_bytes for pool in world.budget.pools)
