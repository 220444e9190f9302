"""The clients of the soak. Each failed request is counted, and an answer may never be wrong."""

import asyncio
import http.client
import itertools
import json
import time
from contextlib import closing, suppress

from etcdkit.base.errors import EtcdError
from etcdkit.client.rpc.request import watch_request
from tests.soak.cluster import CALL_SECONDS
from tests.soak.ledger import NUMBERED

PAUSE_SECONDS = 0.1
WRITERS_PER_MEMBER = 2
KEYS_PER_WRITER = 50
BULK = NUMBERED + b"bulk/"
VALUE_BYTES_MAX = 1_000_000
V2_ERRORS = (OSError, http.client.HTTPException)


class Load:
    def __init__(self, board, ledger, availability, chance):
        self.board, self.ledger, self.chance = board, ledger, chance
        self.availability = availability
        self.go_watched = 1  # the last revision that the Go client's watch has reported
        self.pause_seconds = PAUSE_SECONDS  # between two requests of a client
        self.is_idle = False
        self.is_stopping = False
        self.bulk_bytes = 0
        self.bulk_bytes_wanted = 0
        self.v2_counter = 0
        self._noise = chance.randbytes(VALUE_BYTES_MAX)

    def clients(self):
        """Return coroutines that run until `is_stopping`."""
        members = range(self.board.size)
        return [
            *(self._write_and_read(member, writer) for member in members for writer in range(WRITERS_PER_MEMBER)),
            *(self._use_leases(member) for member in members),
            self._grow_and_shrink(),
            self._count_in_v2(),
        ]

    async def wait_turn(self, pauses=1):
        """Return whether to send another request."""
        await asyncio.sleep(self.chance.uniform(0, 2 * pauses * self.pause_seconds))
        while self.is_idle:
            self.availability.skip_idle_time()
            await asyncio.sleep(PAUSE_SECONDS)
        return not self.is_stopping

    async def watch(self, member):
        """Follow all keys until cancelled. The client resumes by itself, except while its member is a learner."""
        async with self.board.client(member) as client:
            while True:
                request = watch_request(b"\0", range_end=b"\0", start_revision=self.ledger.watched[member] + 1)
                with suppress(EtcdError), closing(client.watch(request)) as watcher:
                    await self._read_events(member, watcher)
                await asyncio.sleep(PAUSE_SECONDS)

    async def _read_events(self, member, watcher):
        while True:
            with self.availability.counting("watch"):
                if (response := await watcher.read()) is None:
                    raise EtcdError("the watch has ended")
            assert not response.compact_revision, f"m{member} has compacted unread events"
            self.ledger.report(member, response.events)
            if response.events:
                self.availability.succeed("watch event")

    async def _count(self, operation, call):
        with self.availability.counting(operation):
            return await call

    async def _put(self, client, key, size):
        value = self.ledger.new_value(self._noise[:size])
        revision = (await self._count("put", client.kv.put(key, value))).header.revision
        self.ledger.acknowledge(value, revision)
        return revision, value

    async def _write_and_read(self, member, writer):
        """Write at one member, and read the key at the next."""
        async with self.board.client(member) as client, self.board.client((member + 1) % self.board.size) as reader:
            while await self.wait_turn():
                key = NUMBERED + b"%d/%d/%d" % (member, writer, self.chance.randrange(KEYS_PER_WRITER))
                with suppress(EtcdError):
                    revision, value = await self._put(client, key, int(10 ** self.chance.uniform(2, 4)))
                    [found] = (await self._count("read", reader.kv.get(key))).kvs
                    # A put that timed out earlier may have been applied since.
                    assert found.value == value or found.mod_revision > revision, f"a stale read of {key}"
                    self.ledger.counts["reads"] += 1

    async def _grow_and_shrink(self):
        """Keys are deleted in random order, which leaves holes all over the file."""
        sizes, numbers = {}, itertools.count()
        async with self.board.client() as client:
            while await self.wait_turn(0.5):
                with suppress(EtcdError):
                    if self.bulk_bytes < self.bulk_bytes_wanted:
                        key = BULK + b"%d" % next(numbers)
                        size = self.chance.choice([VALUE_BYTES_MAX, int(10 ** self.chance.uniform(4, 6))])
                        sizes[key] = 0  # it must be deleted even if the outcome is unknown
                        await self._put(client, key, size)
                        sizes[key] = size
                        self.bulk_bytes += size
                    elif sizes and not self.bulk_bytes_wanted:
                        key = self.chance.choice(list(sizes))
                        await self._count("delete", client.kv.delete(key))
                        self.bulk_bytes -= sizes.pop(key)

    async def _use_leases(self, member):
        """Renew each lease a few times, and let it expire. Its TTL counts from the moment of the request."""
        async with self.board.client(member) as client:
            while await self.wait_turn():
                with suppress(EtcdError):
                    asked_at = time.monotonic()
                    lease = await self._count("grant", client.lease.grant(self.chance.randint(2, 8)))
                    key = b"leased/%x" % lease.ID
                    self.ledger.promise(key, asked_at + lease.TTL)
                    await self._count("put", client.kv.put(key, lease=lease.ID))
                    for _ in range(self.chance.randint(1, 5)):
                        await asyncio.sleep(self.chance.random())
                        asked_at = time.monotonic()
                        with self.availability.counting("keep-alive"):
                            renewed = await client.lease.keep_alive_once(lease.ID, timeout=CALL_SECONDS)
                        self.ledger.promise(key, asked_at + renewed.TTL)
                    self.ledger.counts["leases"] += 1

    async def _count_in_v2(self):
        while await self.wait_turn(10):
            with suppress(*V2_ERRORS), self.availability.counting("v2", V2_ERRORS):
                if not await asyncio.to_thread(self.increment_v2, self.chance.randrange(self.board.size)):
                    raise http.client.HTTPException("an error status")

    def increment_v2(self, member):
        """Return whether it succeeded. The compare keeps a late request from setting the counter back."""
        context = self.board.cluster.tls.context()
        connection = http.client.HTTPSConnection(self.board.endpoints[member], timeout=CALL_SECONDS, context=context)

        def ask(verb, query):
            connection.request(verb, f"/v2/keys/counter?{query}")
            response = connection.getresponse()
            return response.status, response.read()

        with closing(connection):
            status, body = ask("GET", "quorum=true")
            if status not in (200, 404):
                return False
            found = int(json.loads(body)["node"]["value"]) if status == 200 else 0
            assert found in (self.v2_counter, self.v2_counter + 1), f"the v2 counter is {found}, not {self.v2_counter}"
            condition = f"prevValue={found}" if found else "prevExist=false"
            self.v2_counter = found
            if ask("PUT", f"value={found + 1}&{condition}")[0] not in (200, 201):
                return False
        self.v2_counter += 1
        self.ledger.counts["v2 writes"] += 1
        return True
