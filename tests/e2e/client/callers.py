"""Several callers on one client, as threads or greenlets, of which some are ended."""

import time
from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress
from random import Random
from types import SimpleNamespace

from etcdkit import Client, EtcdError
from tests.e2e.client.endings import OPERATIONS, POINTS, TTL, connect, has_no_keys, interrupt, run_with_signal
from tests.support.client_halves import block, done
from tests.support.patience import PATIENCE_SECONDS

# The others expect to be alone with their keys or their file.
SHAREABLE = [operation for name, operation in OPERATIONS.items() if name not in ("keys", "snapshot")]


class Threads:
    half = Client
    sleep = staticmethod(time.sleep)

    def run(self, coroutine):
        with suppress(StopIteration):
            coroutine.send(None)  # with Client, nothing in it waits for a loop

    async def gather(self, *coroutines):
        with ThreadPoolExecutor(len(coroutines)) as threads:
            list(threads.map(self.run, coroutines))

    async def cancel(self, operation, client, random):
        point = random.choice(run_with_signal(operation, client, None, None))
        run_with_signal(operation, client, point, interrupt)


class Greenlets(Threads):
    async def cancel(self, operation, client, random):
        import gevent

        with gevent.Timeout(random.uniform(0, 0.02), False):
            await operation(client)


class Round:
    def __init__(self, runtime, client):
        self.runtime, self.client = runtime, client
        self.has_close_begun = self.has_close_ended_calls = False

    async def call(self, random):
        for operation in random.sample(SHAREABLE, 3):
            await done(self.runtime.sleep(random.uniform(0, 0.03)))
            is_later = self.has_close_ended_calls
            try:
                async with block(self.client):
                    if random.random() < 0.3:
                        await self.runtime.cancel(operation, self.client, random)
                    else:
                        await operation(self.client)
            except EtcdError:
                if is_later or not self.has_close_begun:
                    raise
                self.has_close_ended_calls = True  # although it may still be running
                async with block(self.client):
                    await done(self.client.put("state", "stopped"))

    async def close(self, random):
        async with block(self.client), block(self.client.lock("held/closer", ttl=TTL)) as lock:
            await done(self.runtime.sleep(random.uniform(0, 0.05)))
            self.has_close_begun = True
            await done(self.client.close())
            self.has_close_ended_calls = True
            assert not lock.lost.is_set()


async def run_rounds(runtime, endpoint):
    server = SimpleNamespace(endpoint=endpoint)
    for seed in range(POINTS):
        print("seed", seed)
        shared = Round(runtime, connect(runtime.half, server))
        callers = [shared.call] * 4 + [shared.close] * (seed % 2)
        await runtime.gather(*(caller(Random(f"{seed} {at}")) for at, caller in enumerate(callers)))
        deadline = time.monotonic() + PATIENCE_SECONDS
        with connect(Client, server) as judge:
            while not has_no_keys(judge):
                assert time.monotonic() < deadline, "a key is left"
                await done(runtime.sleep(0.01))
