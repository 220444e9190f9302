"""Puts or reads one key after the other, all the time, and writes down how long each call took.

The first `go` begins it, the second one ends it. Then the job's file has two doubles for each call, in seconds: when it
began, by the clock that all processes of a machine share, and how long it took.
"""

import array
import json
import random
import select
import sys
import time

from benchmarks import messages
from benchmarks.clients.protocol import ProbeJob, Stopwatch, say_outcome, say_ready
from etcdkit.base.errors import EtcdError, Timeout
from etcdkit.transport.grpc.blocking import BlockingChannel

# A put waits for as long as etcd defragments.
TIMEOUT_SECONDS = 300.0
# Reads without a rest between them would need a core of their own.
READ_REST_SECONDS = 0.001


def call(channel: BlockingChannel, path: bytes, message: bytes) -> None:
    """Call until it succeeds: etcd gives a put up after seven seconds, and may defragment for longer."""
    deadline = time.monotonic() + TIMEOUT_SECONDS
    while True:
        try:
            channel.unary(path, message, TIMEOUT_SECONDS)
            return
        except EtcdError as error:
            if error.text != Timeout.text or time.monotonic() > deadline:
                raise


def run(job: ProbeJob) -> None:
    rng = random.Random(1)
    times = array.array("d")
    path, rest = (messages.RANGE_PATH, READ_REST_SECONDS) if job.is_reading else (messages.PUT_PATH, 0.0)
    with BlockingChannel(job.address) as channel:
        say_ready()
        stopwatch = Stopwatch()
        while not select.select([sys.stdin], [], [], rest)[0]:
            key = messages.distinct_key(rng.randrange(job.keys))
            message = messages.range_one(key, serializable=True) if job.is_reading else messages.put(key)
            begin = time.monotonic()
            call(channel, path, message)
            times.extend((begin, time.monotonic() - begin))
    with open(job.file, "wb") as file:
        times.tofile(file)
    say_outcome(stopwatch.outcome())


if __name__ == "__main__":
    run(ProbeJob(**json.loads(sys.argv[1])))
