"""Transactions with large values, as fast as they are answered, and one watcher that must receive all of them.

Each connection has one transaction in flight. The warm-up writes each key once, so that all events have a `prev_kv`.
"""

import asyncio
import itertools
import json
import sys

import uvloop

from benchmarks import messages
from benchmarks.clients.calls import Countdown, PrefixWatch, TimedCall
from benchmarks.clients.connections import close, connect, wait_or_lost
from benchmarks.clients.protocol import Outcome, Stopwatch, UpdateJob, say_outcome, say_ready
from benchmarks.values import fixed_value
from etcdkit.transport.http2._nghttp2 import Session


async def wait_updated(
    updates: list[bytes], count: int, sessions: list[Session], countdown: Countdown, lost: asyncio.Future[None]
) -> None:
    """Send `count` transactions, and wait for their responses and events."""
    waiting = itertools.islice(itertools.cycle(updates), count)

    def send_next(session: Session) -> None:
        def done(seconds: float) -> None:
            countdown.arrived()
            send_next(session)

        if (message := next(waiting, None)) is not None:
            TimedCall(session, messages.TXN_PATH, message, done, lost)

    countdown.expect(2 * count)
    for session in sessions:
        send_next(session)
    await wait_or_lost(countdown.over, lost)


async def run(job: UpdateJob) -> Outcome:
    lost: asyncio.Future[None] = asyncio.get_running_loop().create_future()
    countdown = Countdown()
    watching, *writing = await connect(job.address, job.connections + 1, lost)
    await wait_or_lost(PrefixWatch(watching, messages.OBJECTS, countdown.arrived, lost).created, lost)
    value = fixed_value(job.value_bytes)
    updates = [messages.update(messages.object_key(number), value) for number in range(job.keys)]
    await wait_updated(updates, job.keys, writing, countdown, lost)
    say_ready()
    stopwatch = Stopwatch()
    await wait_updated(updates, job.requests, writing, countdown, lost)
    outcome = stopwatch.outcome()
    lost.cancel()
    close([watching, *writing])
    return outcome


if __name__ == "__main__":
    say_outcome(uvloop.run(run(UpdateJob(**json.loads(sys.argv[1])))))
