"""Many quiet connections with a watch each, and requests at a fixed average rate: half gets, half transactions.

The load is open: a request starts when it is due, whether or not the earlier ones are answered. The gaps are random
(Poisson), so that they do not fall into step with a member's timers. All messages are built in advance, from one seed.
A request's time runs from when it is sent, because the event loop's timers are only exact to a millisecond.

After its outcome the client keeps its connections and watches open, so that the parent can measure idle members.
"""

import asyncio
import dataclasses
import json
import random
import sys
from typing import Final, NamedTuple

import uvloop

from benchmarks import messages
from benchmarks.clients.calls import Countdown, PrefixWatch, TimedCall
from benchmarks.clients.connections import close, connect, wait_or_lost
from benchmarks.clients.protocol import PacedJob, Stopwatch, say_outcome, say_ready
from benchmarks.values import draw_value
from etcdkit.transport.http2._nghttp2 import Session

KEYS_PER_CONNECTION: Final = 5
VALUE_BYTES_MIN: Final = 1_000
VALUE_BYTES_MAX: Final = 8_000


class Request(NamedTuple):
    due_seconds: float
    connection: int
    path: bytes
    message: bytes


def prefix_of(connection: int) -> bytes:
    return b"/paced/%03d/" % connection


def plan(job: PacedJob) -> tuple[list[Request], list[Request]]:
    """Return the warm-up, which writes each key once, and the measured requests."""
    rng = random.Random(1)
    keys = [(at, prefix_of(at) + b"%d" % n) for n in range(KEYS_PER_CONNECTION) for at in range(job.connections)]

    def requests(chosen: list[tuple[int, bytes]], *, is_measured: bool) -> list[Request]:
        made, due = [], 0.0
        for number, (connection, key) in enumerate(chosen):
            due += rng.expovariate(job.requests_per_second)
            if is_measured and (job.only_gets or number % 2):
                made.append(Request(due, connection, messages.RANGE_PATH, messages.range_one(key, serializable=False)))
            else:
                value = draw_value(rng, rng.randint(VALUE_BYTES_MIN, VALUE_BYTES_MAX))
                made.append(Request(due, connection, messages.TXN_PATH, messages.update(key, value)))
        return made

    return requests(keys, is_measured=False), requests(rng.choices(keys, k=job.requests), is_measured=True)


async def wait_sent(
    requests: list[Request], sessions: list[Session], countdown: Countdown, lost: asyncio.Future[None]
) -> list[float]:
    """Send the requests, and wait for their responses and events; return their times."""
    loop = asyncio.get_running_loop()
    times: list[float] = []

    def done(seconds: float) -> None:
        times.append(seconds)
        countdown.arrived()

    def send(request: Request) -> None:
        session = sessions[request.connection]
        TimedCall(session, request.path, request.message, done, lost)
        session.flush()

    countdown.expect(len(requests) + sum(request.path == messages.TXN_PATH for request in requests))
    await asyncio.sleep(0)  # the loop reads its clock once in a turn, and this turn may have waited for the parent
    for request in requests:
        loop.call_later(request.due_seconds, send, request)
    await wait_or_lost(countdown.over, lost)
    return times


async def run(job: PacedJob) -> None:
    loop = asyncio.get_running_loop()
    lost: asyncio.Future[None] = loop.create_future()
    countdown = Countdown()
    sessions: list[Session] = []
    for at in range(job.connections):
        sessions += await connect(job.addresses[at % len(job.addresses)], 1, lost, job.tls_files)
        await wait_or_lost(PrefixWatch(sessions[at], prefix_of(at), countdown.arrived, lost).created, lost)
    warm_up, measured = plan(job)
    await wait_sent(warm_up, sessions, countdown, lost)
    say_ready()
    stopwatch = Stopwatch()
    times = await wait_sent(measured, sessions, countdown, lost)
    say_outcome(dataclasses.replace(stopwatch.outcome(), times=times))
    await loop.run_in_executor(None, sys.stdin.read)
    lost.cancel()
    close(sessions)


if __name__ == "__main__":
    uvloop.run(run(PacedJob(**json.loads(sys.argv[1]))))
