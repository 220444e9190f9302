"""A light load at every member, which tells when the cluster serves, and with which data.

Requests are sent by the clock, so one that hangs does not hide a recovery. Each put has a key of its own, and each read
checks all keys that were acknowledged before it. So a member never counts as serving with unchecked data.
"""

import asyncio
import itertools
import time
from collections import defaultdict
from contextlib import asynccontextmanager, suppress

from etcdkit.base.errors import EtcdError
from tests.compare.verdict import NEVER
from tests.soak.cluster import retry

PREFIX = b"probe/"
SERVICES = ("put", "read", "keep-alive")
INTERVAL_SECONDS = 0.5
# More than a member's own limit for a request.
CALL_SECONDS = 8
# A fault can take an election timeout or two to show, so earlier successes do not prove that the cluster serves.
ONSET_SECONDS = 3
# If this process is delayed for so long, its links and its measurements are useless.
STALL_SECONDS = 2
# Members that wait for a CPU three times as long as the limit hold elections without any fault.
STARVED_LIMITS_MAX = 3
STALLED = "the machine stalled"
BEFORE, DURING, AFTER = "before", "during", "after"


def value_of(key):
    return b"the value of %s." % key


def read_at(number):
    return f"read at m{number}"


def longest_wait(successes, began_at, proof_from):
    """Return the longest time without a success, or NEVER if no request sent after `proof_from` has succeeded.

    `successes` has the times of each request and its response, in the order of the responses.
    """
    if not any(sent_at >= proof_from for sent_at, _ in successes):
        return NEVER
    times = [began_at, *(answered_at for sent_at, answered_at in successes if sent_at >= began_at)]
    return max(later - earlier for earlier, later in itertools.pairwise(times))


class Probes:
    def __init__(self, trial, board, lease):
        self._trial, self._board, self._lease = trial, board, lease
        self._numbers = itertools.count()
        self._successes = defaultdict(list)
        self._phase, self._began_at = BEFORE, time.monotonic()
        self.acknowledged = {}  # key -> the phase of its put

    def begin(self, phase):
        self._phase, self._began_at = phase, time.monotonic()

    def report(self, harm):
        self._trial.outcome.harms.add(f"{self._phase}: {harm}")

    def has_served(self, name, since):
        return longest_wait(self._successes[name], since, since) != NEVER

    async def wait_for(self, condition):
        """Return whether the condition came true within the trial's limit.

        Waiting for a CPU does not count. Otherwise neither release would serve on a busy machine, which is a tie.
        """
        self._board.take_starved_seconds()
        began_at, limit_seconds, starved_seconds = time.monotonic(), self._trial.limit_seconds, 0
        while not condition():
            if (now := time.monotonic()) > began_at + limit_seconds + starved_seconds:
                return False
            await asyncio.sleep(0.2)
            starved_seconds += self._board.take_starved_seconds()
            assert starved_seconds < STARVED_LIMITS_MAX * limit_seconds, "the machine is too busy"
            if time.monotonic() - now > STALL_SECONDS:
                self._trial.outcome.error = STALLED
        return True

    async def expect_service(self, numbers):
        """A scenario says nothing if the cluster fails before its fault."""
        now, names = time.monotonic(), [*SERVICES, *map(read_at, numbers)]
        is_served = await self.wait_for(lambda: all(self.has_served(name, now) for name in names))
        assert is_served, "the cluster does not serve before the fault"

    async def measure(self, numbers, *, onset_seconds=ONSET_SECONDS, is_gone=None):
        """Wait until the cluster and these members serve, or have exited for good. Record the waits of this phase."""
        board, proof_from = self._board, time.monotonic() + onset_seconds
        is_gone = is_gone or (lambda number: not board.is_running(number))

        def is_decided():
            left = [number for number in range(board.size) if not is_gone(number)]
            names = [*SERVICES, *(read_at(number) for number in numbers if number in left)]
            return len(left) <= board.size // 2 or all(self.has_served(name, proof_from) for name in names)

        await self.wait_for(is_decided)
        for name in [*SERVICES, *map(read_at, numbers)]:
            seconds = longest_wait(self._successes[name], self._began_at, proof_from)
            self._trial.outcome.waits[f"{self._phase}: {name}"] = seconds
        if self._phase == AFTER:
            self._trial.outcome.expected |= {f"{AFTER}: {name}" for name in SERVICES}

    def report_exits(self, numbers):
        for number in numbers:
            if not self._board.is_running(number):
                self.report(f"m{number} exits")

    async def send_to(self, number):
        """Run until cancelled."""
        board = self._board
        in_turn = [(self._read, "read", read_at(number)), (self._keep_alive, "keep-alive")]
        await asyncio.sleep(number * INTERVAL_SECONDS / board.size)
        async with board.client(number, command_timeout=CALL_SECONDS) as client, asyncio.TaskGroup() as tasks:
            for request, *names in itertools.cycle(in_turn):
                if board.is_running(number):
                    tasks.create_task(self._time(self._put, client, "put"))
                    tasks.create_task(self._time(request, client, *names))
                await asyncio.sleep(INTERVAL_SECONDS)

    async def _time(self, request, client, *names):
        sent_at = time.monotonic()
        with suppress(EtcdError):
            await request(client)
            for name in names:
                self._successes[name].append((sent_at, time.monotonic()))

    async def _put(self, client):
        key = PREFIX + b"%d" % next(self._numbers)
        await client.kv.put(key, value_of(key))
        self.acknowledged[key] = self._phase

    async def _read(self, client):
        expected = set(self.acknowledged)
        found = (await client.kv.get(PREFIX, prefix=True)).kvs
        for key in expected - {kv.key for kv in found}:
            self.report(f"writes from {self.acknowledged[key]} the fault are missing")
        if any(kv.value != value_of(kv.key) for kv in found):
            self.report("a value is wrong")

    async def _keep_alive(self, client):
        await client.lease.keep_alive_once(self._lease, timeout=CALL_SECONDS)


@asynccontextmanager
async def running_probes(trial, board):
    async with board.client(0) as client:
        lease = await retry(client.lease.grant, 3600)
    probes = Probes(trial, board, lease.ID)
    async with asyncio.TaskGroup() as tasks:
        sending = [tasks.create_task(probes.send_to(number)) for number in range(board.size)]
        await probes.expect_service(range(board.size))
        yield probes
        for task in sending:
            task.cancel()
