"""What a client remembers of a queue between two calls. All of it only saves work: the cluster checks each claim.

Rules
  * Upstream counts all keys of a range, whatever its limit. So the read of a long folder ends at a horizon, a little
    behind the previous page. If it finds no free job, the horizon moves on in growing steps.
  * A client that sees no other worker takes the next jobs from the same page, without reading again.
  * Threads share it without a mutex, which a signal handler or a fork could find taken. A race costs a failed claim.

Each shortcut is here because a job costs more without it. These are the requests for each job with one process and with
eight, and the CPU time of a 3.7.4 member with 30,000 waiting jobs:

                                  with           without
    the revision of the last put  1.0, 2.0       2.0, 2.0
    the page                      2.1, 3.5       3.0, 3.7
    the spare lease               2.1, 3.5       3.1, 5.0
    the chain of claims           2.1, 3.5       2.1, 12.0
    the horizon                   3.2, 4.4 ms    4.2, 13.2 ms
"""

import os
from collections import Counter, deque
from collections.abc import Container
from contextlib import suppress
from math import inf
from time import monotonic
from typing import Final, NamedTuple

from etcdkit.client.core.holder import default_holder
from etcdkit.client.queues.format import DELAYED, JOB_NAME, JOBS, NUMBERS_END, claim_value, number_of
from etcdkit.pb import kv_pb2
from etcdkit.pb import rpc_pb2 as rpc

# A client remembers this many queues.
QUEUES_MAX: Final = 256
# A page serves this many takes, for this long: a job that returns or falls due meanwhile is passed by.
PAGE_JOBS: Final = 64
PAGE_SECONDS: Final = 0.1
PAGE_KEYS_MAX: Final = 1_000
HORIZON_GROWTH: Final = 8
# After a sign of another worker, or of another writer, the client expects more of them for this long.
CROWDED_SECONDS: Final = 1.0
# A claim that finds no job costs a log entry and a read. So the chain of claims shrinks slowly, by this factor.
OVERTAKEN_DECAY: Final = 0.95
# The other workers of a client leave a job alone for this long while one of them claims it.
CLAIMING_SECONDS: Final = 1.0


class Horizon:
    """The number at which the next read of a folder ends; None: the folder is short, or was never read."""

    def __init__(self) -> None:
        self.number: int | None = None
        self.step = 1


class SpareLease(NamedTuple):
    """A worker's lease between two jobs. Nothing renews it, so it ends by itself if the worker stays idle."""

    id: int
    ttl: int
    expires_at: float
    retires_at: float
    chains: int  # see `aio/job_claims.py`


class Backlog:
    """Times are those of `time.monotonic`; keys have their namespace."""

    def __init__(self) -> None:
        self.claim_value: Final = claim_value(default_holder())
        self.horizons: Final = {JOBS: Horizon(), DELAYED: Horizon()}
        self._page: deque[bytes] = deque()  # the keys of the next free jobs
        self._page_until = 0.0
        self._claiming: dict[bytes, float] = {}  # jobs whose claims are under way, and until when that is believed
        # Its last claims: the name of the job, the revision, and when the claim was noted.
        self._claimed: deque[tuple[bytes, int, float]] = deque(maxlen=PAGE_JOBS)
        self._crowded_until = 0.0
        self.overtaken = 0.0  # the recent maximum of `note_overtaken`
        self._leads = False
        self._spare_leases: deque[SpareLease] = deque()
        self._id_lease = (0, 0, 0.0)  # its id, for how long it keeps ids, and until when it gets more of them
        self._last_put = (0, 0.0)  # its revision, and until when the next put may use that
        self._writers_until = 0.0

    # -- the page

    @property
    def has_page(self) -> bool:
        return monotonic() < self._page_until

    def keep_page(self, keys: list[bytes]) -> None:
        self._page, self._page_until = deque(keys), monotonic() + PAGE_SECONDS

    def drop_page(self) -> None:
        self._page_until = 0.0

    def reserve(self) -> bytes | None:
        """Take the first job of the page that no other worker of this client is claiming."""
        with suppress(IndexError):
            while self._claiming.get(key := self._page.popleft(), 0.0) > monotonic():
                pass
            self._claiming[key] = monotonic() + CLAIMING_SECONDS
            return key
        return None

    def release(self, key: bytes) -> None:
        self._claiming.pop(key, None)

    # -- claims

    @property
    def is_crowded(self) -> bool:
        """Whether other clients take jobs, too."""
        return monotonic() < self._crowded_until

    def note_rival(self) -> None:
        self._crowded_until = monotonic() + CROWDED_SECONDS

    def note_overtaken(self, jobs: int) -> None:
        """Other workers have taken this many jobs between a read and its claim."""
        self.overtaken = max(jobs, self.overtaken * OVERTAKEN_DECAY)

    def note_claim(self, name: bytes, revision: int) -> None:
        self._claimed.append((name, revision, monotonic()))
        self.note_lead()

    def claimed_after(self, revision: int, began_at: float) -> list[bytes]:
        """Return the names of the jobs that it has claimed since a read."""
        # The revision alone proves nothing: after a restore, it is below those of earlier claims.
        return [name for name, claimed, noted_at in self._claimed.copy() if claimed > revision and noted_at >= began_at]

    def note_lead(self) -> None:
        self._leads = True

    def take_lead(self) -> bool:
        """Return whether the caller may claim the next new job without a pause."""
        leads, self._leads = self._leads, False
        return leads

    # -- leases

    def keep_lease(self, spare: SpareLease) -> None:
        self._spare_leases.append(spare)

    def take_lease(self) -> SpareLease | None:
        with suppress(IndexError):
            while (spare := self._spare_leases.pop()).retires_at <= monotonic():
                pass
            return spare
        return None

    def keep_id_lease(self, lease: int, kept_seconds: int, until: float) -> None:
        self._id_lease = lease, kept_seconds, until

    def find_id_lease(self, kept_seconds: int) -> int | None:
        lease, seconds, until = self._id_lease
        return lease if seconds == kept_seconds and monotonic() < until else None

    def drop_id_lease(self) -> None:
        self._id_lease = 0, 0, 0.0

    # -- puts

    def note_put(self, revision: int) -> None:
        self._last_put = revision, monotonic() + PAGE_SECONDS

    def take_last_put(self) -> int | None:
        """Return the revision of a recent put, if it is likely to be the queue's last one."""
        revision, until = self._last_put
        self._last_put = 0, 0.0  # of several puts at a time, only one can follow it
        return revision if self._writers_until < monotonic() < until else None

    def note_other_writer(self) -> None:
        self._writers_until = monotonic() + CROWDED_SECONDS


type Backlogs = dict[tuple[int, bytes, int], Backlog]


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
        self.deaths: Counter[bytes] = Counter()  # of the workers of each free job, by its key
        self.has_skipped = False  # a job that is free, but a suspect
        self.is_done = False
        self.has_more = False  # free jobs may follow those of `free`

    def take(self, page: rpc.RangeResponse, taken: Container[bytes], revision: int, *, skips_suspects: bool) -> None:
        """`taken`: the names of the jobs that are not free. `quarantine.py` explains suspects."""
        start, horizon, until, kvs = len(self._folder), self._horizon, self._until, list(page.kvs)
        if page.more and JOB_NAME.fullmatch(kvs[-1].key, start):
            del kvs[-1]  # the records of its attempts would be in the next page
        free = [kv for kv in kvs if JOB_NAME.fullmatch(kv.key, start) and kv.key[start:] not in taken]
        self.deaths = Counter(kv.key.rpartition(b"/")[0] for kv in kvs)
        self.free = [kv for kv in free if kv.key not in self.deaths] if skips_suspects else free
        self.has_skipped |= len(self.free) < len(free)
        self.has_more = page.more or until is not None
        self.is_done = bool(self.free) or not self.has_more
        if not self.has_more:
            horizon.number = None
        elif self.free:
            middle, last = number_of(self.free[len(self.free) // 2].key), number_of(self.free[-1].key)
            horizon.step = 4 * (last - middle) + 2 if page.more else min(2 * horizon.step, last + 1)
            horizon.number = last + horizon.step
        elif page.more:
            self.request.key = kvs[-1].key + b"\0"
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
