"""The delay of watch events while others read large ranges without a pause.

Readers, writer and watcher share one connection, as in etcd's own test (tests/e2e/watch_delay_test.go). The time of an
event runs from the start of its put. The large responses are not decoded.
"""

import asyncio
import dataclasses
import json
import sys
import time
from collections import deque
from typing import Final

import uvloop

from benchmarks import messages
from benchmarks.clients.calls import Countdown, PrefixWatch, TimedCall
from benchmarks.clients.connections import close, connect, wait_or_lost
from benchmarks.clients.protocol import DelayJob, Outcome, Stopwatch, say_outcome, say_ready

PUT_PAUSE_SECONDS: Final = 0.02


async def run(job: DelayJob) -> Outcome:
    lost: asyncio.Future[None] = asyncio.get_running_loop().create_future()
    (session,) = await connect(job.address, 1, lost, job.tls_files)
    countdown = Countdown()
    began: deque[float] = deque()  # of the puts whose events are missing
    times: list[float] = []
    whole_range = messages.range_page(messages.OBJECTS, limit=0)

    def on_events(count: int) -> None:
        times.extend(time.perf_counter() - began.popleft() for _ in range(count))
        countdown.arrived(count)

    def read(seconds: float = 0.0) -> None:
        if not countdown.over.done():
            TimedCall(session, messages.RANGE_PATH, whole_range, read, lost)

    await wait_or_lost(PrefixWatch(session, messages.KEY, on_events, lost).created, lost)
    say_ready()
    stopwatch = Stopwatch()
    countdown.expect(2 * job.puts)
    for _ in range(job.readers):
        read()
    for _ in range(job.puts):
        await asyncio.sleep(PUT_PAUSE_SECONDS)
        began.append(time.perf_counter())
        TimedCall(session, messages.PUT_PATH, messages.put(), lambda seconds: countdown.arrived(), lost)
    await wait_or_lost(countdown.over, lost)
    outcome = dataclasses.replace(stopwatch.outcome(), times=times)
    lost.cancel()
    close([session])
    return outcome


if __name__ == "__main__":
    say_outcome(uvloop.run(run(DelayJob(**json.loads(sys.argv[1])))))
