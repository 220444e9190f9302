"""What a client remembers of a queue between two calls. All of it only saves work: the cluster checks each claim.

Rules
  * Upstream counts all keys of a range, whatever its limit. So the read of a long folder ends at a horizon, a little
    behind the previous page. If it finds no free job, the horizon moves on in growing steps.
  * A client that sees no other worker takes the next jobs from the same page, without reading again.
  * Threads share it without a mutex, which a signal handler or a fork could find taken. A race costs a failed claim.
"""

from __future__ import annotations

import os
from collections import deque
from collections.abc import Container
from math import inf
from typing import Final

from etcdkit.client.queues.format import DELAYED, JOB_NAME, JOBS, NUMBERS_END, number_of
from etcdkit.pb import kv_pb2
from etcdkit.pb import rpc_pb2 as rpc

# A client remembers so many queues.
QUEUES_MAX: Final = 256
# A page serves so many takes, for so long: a job that returns or falls due meanwhile is passed by.
PAGE_JOBS: Final = 64
PAGE_SECONDS: Final = 0.1
PAGE_KEYS_MAX: Final = 1_000
HORIZON_GROWTH: Final = 8
# After a sign of another worker, or of another writer, the client expects more of them for so long.
CROWDED_SECONDS: Final = 1.0


class Horizon:
    """The number at which the next read of a folder ends; None: the folder is short, or was never read."""

    def __init__(self) -> None:
        self.number: int | None = None
        self.step = 1


class Backlog:
    """Times are those of `time.monotonic`; keys have their namespace."""

    def __init__(self) -> None:
        self.horizons = {JOBS: Horizon(), DELAYED: Horizon()}
        self.page: deque[bytes] = deque()  # the keys of the next free jobs
        self.page_until = 0.0
        self.claiming: dict[bytes, float] = {}  # jobs whose claims are under way, and until when that is believed
        # Its last claims: the name of the job, the revision, and when the claim was noted.
        self.claimed: deque[tuple[bytes, int, float]] = deque(maxlen=PAGE_JOBS)
        self.token = os.urandom(8).hex().encode()  # the value of its claims
        self.crowded_until = 0.0
        self.took_last = False
        self.spare_leases: deque[SpareLease] = deque()
        self.id_lease = (0, 0, 0.0)  # its id, for how long it keeps ids, and until when it gets more of them
        self.last_put = (0, 0.0)  # its revision, and until when the next put may use that
        self.writers_until = 0.0


class SpareLease:
    """A worker's lease between two jobs. Nothing renews it, so it ends by itself if the worker stays idle."""

    def __init__(self, number: int, ttl: int, expires_at: float, chains: int) -> None:
        self.id = number
        self.ttl = ttl
        self.expires_at = expires_at
        self.chains = chains  # see `aio/job_claims.py`


Backlogs = dict[tuple[int, bytes, int], Backlog]


def get_backlog(backlogs: Backlogs, prefix: bytes, ttl: int) -> Backlog:
    key = os.getpid(), prefix, ttl  # a forked process must not use its parent's leases
    if (backlog := backlogs.get(key)) is None:
        if len(backlogs) >= QUEUES_MAX:
            backlogs.clear()
        backlog = backlogs[key] = Backlog()
    return backlog


class FolderScan:
    """Finds the first free jobs of a folder whose numbers are below `end`. Send `request` until it `is_done`."""

    def __init__(self, folder: bytes, horizon: Horizon, limit: int, end: float = inf) -> None:
        self._folder = folder
        self._horizon = horizon
        self._end = end
        self.request = rpc.RangeRequest(key=folder, limit=limit, keys_only=True)
        self._aim(horizon.number)
        self.free: list[kv_pb2.KeyValue] = []
        self.is_done = False
        self.has_more = False  # free jobs may follow those of `free`

    def take(self, page: rpc.RangeResponse, taken: Container[bytes], revision: int) -> None:
        """`taken`: the names of the jobs that are not free."""
        start, horizon, until = len(self._folder), self._horizon, self._until
        self.free = [kv for kv in page.kvs if JOB_NAME.fullmatch(kv.key, start) and kv.key[start:] not in taken]
        self.has_more = page.more or until is not None
        self.is_done = bool(self.free) or not self.has_more
        if not self.has_more:
            horizon.number = None
        elif self.free:
            middle, last = number_of(self.free[len(self.free) // 2].key), number_of(self.free[-1].key)
            horizon.step = 4 * (last - middle) + 2 if page.more else min(2 * horizon.step, last + 1)
            horizon.number = last + horizon.step
        elif page.more:
            self.request.key = page.kvs[-1].key + b"\0"
            self.request.limit = min(4 * self.request.limit, PAGE_KEYS_MAX)
        elif until is not None:
            horizon.step *= HORIZON_GROWTH
            self.request.key = self.request.range_end
            # Only jobs that were copied from another cluster have revisions above the present one.
            self._aim(None if self._end == inf and until > revision else until + horizon.step)

    def _aim(self, number: int | None) -> None:
        self._until = number if number is not None and number < min(self._end, 10**19) else None
        end = self._end if self._until is None else self._until
        self.request.range_end = self._folder + (NUMBERS_END if end == inf else b"%019d" % end)
