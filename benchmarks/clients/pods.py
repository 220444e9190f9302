"""Updates random pods at a fixed rate, and follows them with one `prev_kv` watch, from the first `go` to the second.

An update is sent when it is due, whether or not the earlier ones are answered. One that fails is counted, and is not
retried. The outcome follows when all are answered, and the watch has an event for each success.
"""

import asyncio
import dataclasses
import json
import random
import sys
import time

import uvloop

from benchmarks import messages
from benchmarks.clients.calls import PrefixWatch
from benchmarks.clients.connections import close, connect, wait_or_lost
from benchmarks.clients.protocol import PodJob, Stopwatch, say_outcome, say_ready
from benchmarks.full_size.objects import PODS, make_value, pod_key
from etcdkit.transport.grpc.client_call import failure
from etcdkit.transport.http2._nghttp2 import Session


class Tally:
    """What has been sent and received so far."""

    def __init__(self) -> None:
        self.sent = 0
        self.failed = 0
        self.events = 0
        self.times: list[float] = []

    def add_events(self, count: int) -> None:
        self.events += count

    @property
    def is_complete(self) -> bool:
        return len(self.times) == self.sent and self.events >= self.sent - self.failed


class Update:
    """One call in flight."""

    def __init__(self, session: Session, message: bytes, tally: Tally) -> None:
        self._tally = tally
        self._began = time.monotonic()
        self._call = session.request(messages.TXN_PATH, (), self, message)
        tally.sent += 1

    def on_close(self, error: int, /) -> None:
        self._tally.times.append(time.monotonic() - self._began)
        if failure(self._call) is not None:
            self._tally.failed += 1

    def on_message(self, message: bytes, /) -> None:
        pass

    def on_end(self) -> None:
        pass

    def on_drain(self) -> None:
        pass


async def send_updates(job: PodJob, session: Session, tally: Tally) -> None:
    rng = random.Random(3)
    told_to_end = asyncio.get_running_loop().run_in_executor(None, sys.stdin.readline)
    begin = time.monotonic()
    while not (tally.sent and told_to_end.done()):
        key = pod_key(rng.randrange(job.pods))
        Update(session, messages.update(key, make_value(key, rng, job.pod_bytes)), tally)
        session.flush()
        await asyncio.sleep(begin + tally.sent / job.per_second - time.monotonic())
    while not tally.is_complete:
        await asyncio.sleep(0.01)


async def run(job: PodJob) -> None:
    lost: asyncio.Future[None] = asyncio.get_running_loop().create_future()
    tally = Tally()
    writer, watcher = await connect(job.address, 2, lost)
    await wait_or_lost(PrefixWatch(watcher, PODS, tally.add_events, lost).created, lost)
    say_ready()
    stopwatch = Stopwatch()
    await wait_or_lost(asyncio.ensure_future(send_updates(job, writer, tally)), lost)
    say_outcome(dataclasses.replace(stopwatch.outcome(), times=tally.times, failed=tally.failed))
    lost.cancel()
    close([writer, watcher])


if __name__ == "__main__":
    uvloop.run(run(PodJob(**json.loads(sys.argv[1]))))
