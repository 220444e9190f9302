"""Puts one key after the other, all the time, and writes down how long each put took.

The first `go` begins it, the second one ends it. Then the job's file has two doubles for each put, in seconds: when it
began, by the clock that all processes of a machine share, and how long it took.
"""

from __future__ import annotations

import array
import json
import random
import select
import sys
import time

from benchmarks import messages
from benchmarks.clients.protocol import PutterJob, Stopwatch, say_outcome, say_ready
from etcdkit.base.errors import EtcdError, Timeout
from etcdkit.transport.grpc.blocking import BlockingChannel

# A put waits for as long as etcd defragments.
TIMEOUT_SECONDS = 300.0


def put(channel: BlockingChannel, message: bytes) -> None:
    """Put until it succeeds: etcd gives a put up after seven seconds, and may defragment for longer."""
    deadline = time.monotonic() + TIMEOUT_SECONDS
    while True:
        try:
            channel.unary(messages.PUT_PATH, message, TIMEOUT_SECONDS)
            return
        except EtcdError as error:
            if error.text != Timeout.text or time.monotonic() > deadline:
                raise


def run(job: PutterJob) -> None:
    rng = random.Random(1)
    times = array.array("d")
    with BlockingChannel(job.address) as channel:
        say_ready()
        stopwatch = Stopwatch()
        while not select.select([sys.stdin], [], [], 0)[0]:
            message = messages.put(messages.distinct_key(rng.randrange(job.keys)))
            begin = time.monotonic()
            put(channel, message)
            times.extend((begin, time.monotonic() - begin))
    with open(job.file, "wb") as file:
        times.tofile(file)
    say_outcome(stopwatch.outcome())


if __name__ == "__main__":
    run(PutterJob(**json.loads(sys.argv[1])))
