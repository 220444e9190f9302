"""Finds the free jobs of a queue, and waits for them.

A job costs the same few log entries with any number of workers:
  * A worker waits without a lease, so that an idle one costs no renewals and outlasts any outage.
  * All idle workers see a new job. The one that took the last job claims it at once. The others wait for a random time,
    and do nothing if they see a claim meanwhile. Few of them draw a short time, so few claims collide.

Delayed jobs that are due and the other jobs are merged by the revisions of their puts, so neither kind starves.

So an idle worker may wait up to half a second before it takes a job, and a busy one passes a returning job by for up to
0.1 seconds. The cost of a take does not depend on the length of the queue, except that an upstream member counts all
waiting jobs for a client's first take.
"""

from __future__ import annotations

from collections import deque
from contextlib import suppress
from heapq import merge
from itertools import takewhile
from math import inf, log1p
from random import SystemRandom
from time import monotonic
from typing import Final

from etcdkit.client.aio.waiting import AsyncWait
from etcdkit.client.queues.backlog import CROWDED_SECONDS, PAGE_JOBS, PAGE_SECONDS, Backlog, FolderScan
from etcdkit.client.queues.format import (
    DELAYED,
    JOB_NAME,
    JOBS,
    MICROSECONDS,
    TAKEN,
    name_of,
    now_microseconds,
    number_of,
)
from etcdkit.client.rpc.request import range_request, watch_request
from etcdkit.pb import rpc_pb2 as rpc

# Beside other workers, a claim tries one free job for each, up to so many. Each counts thrice for --max-txn-ops.
CANDIDATES: Final = 16
# The random pause is below STEP * ln(CROWD), 0.46 s. Its density grows by the factor e with each step, so the number of
# workers whose pauses end while the first claim is under way hardly depends on how many there are, up to CROWD.
PAUSE_STEP_SECONDS: Final = 0.1
PAUSE_CROWD: Final = 100
# A worker reads the delayed jobs that fall due within this time. Then it reads again, which also covers a clock step.
LOOKAHEAD_SECONDS: Final = 30
# The other workers of a client leave a job alone for so long while one of them claims it.
CLAIMING_SECONDS: Final = 1.0


class AsyncJobSearch:
    """For one take. `prefix` has its namespace."""

    def __init__(self, prefix: bytes, backlog: Backlog) -> None:
        self._prefix = prefix
        self._backlog = backlog
        self._reserved = b""
        self._upcoming: dict[bytes, float] = {}  # when each job will be free, by its name
        self._known_until = 0.0  # later, jobs may fall due that the last read has not seen
        self.free: list[bytes] = []  # the keys of the jobs to try

    async def wait_free(self, wait: AsyncWait) -> None:
        """Wait until there are jobs that no worker has taken, and note the first ones."""
        backlog = self._backlog
        if monotonic() < backlog.page_until and self._reserve(backlog.page):
            return
        leads, backlog.took_last = backlog.took_last, False
        try:
            while True:
                header = await self.read_free(wait)
                if self.free:
                    return
                wait.watch(watch_request(self._prefix, prefix=True), header)
                # Workers that seed `random` alike must not draw the same pauses.
                chance = 0.0 if leads else SystemRandom().random()
                await self._wait_unclaimed(wait, PAUSE_STEP_SECONDS * log1p(chance * (PAUSE_CROWD - 1)))
        except TimeoutError:
            backlog.took_last |= leads
            raise

    async def read_free(self, wait: AsyncWait) -> rpc.ResponseHeader:
        """Note the first free jobs; return the header of the first read."""
        backlog, now = self._backlog, now_microseconds()
        # A job that runs has two keys.
        limit = (CANDIDATES if monotonic() < backlog.crowded_until else PAGE_JOBS) * 3 // 2
        jobs = FolderScan(self._prefix + JOBS, backlog.horizons[JOBS], limit)
        delayed = FolderScan(
            self._prefix + DELAYED, backlog.horizons[DELAYED], limit, now + LOOKAHEAD_SECONDS * MICROSECONDS
        )
        claims, headers = range_request(self._prefix + TAKEN, prefix=True), []
        while scans := [scan for scan in (jobs, delayed) if not scan.is_done]:
            began_at = monotonic()
            header, (claimed, *pages) = await wait.read(claims, *(scan.request for scan in scans))
            headers.append(header)
            taken = self._note_claims(claimed, header.revision, began_at)
            for scan, page in zip(scans, pages, strict=True):
                scan.take(page, taken, header.revision)
        self._choose(jobs, delayed, now, min(len(taken) + 2, CANDIDATES))
        return headers[0]

    def release(self) -> None:
        """Call it when the claim has ended, however."""
        self._backlog.claiming.pop(self._reserved, None)

    def _note_claims(self, claimed: rpc.RangeResponse, revision: int, began_at: float) -> set[bytes]:
        """Return the names of the taken jobs, with those that this client has claimed since the read."""
        backlog = self._backlog
        if any(kv.lease and kv.value != backlog.token for kv in claimed.kvs):
            backlog.crowded_until = monotonic() + CROWDED_SECONDS
        # The revision alone proves nothing: after a restore, it is below those of earlier claims.
        newer = [
            name
            for name, claimed_at, noted_at in backlog.claimed.copy()
            if claimed_at > revision and noted_at >= began_at
        ]
        self._upcoming.update(dict.fromkeys(newer, monotonic() + CLAIMING_SECONDS))
        return {*newer, *(name_of(kv.key) for kv in claimed.kvs)}

    def _choose(self, jobs: FolderScan, delayed: FolderScan, now: int, candidates: int) -> None:
        backlog = self._backlog
        due = [kv for kv in delayed.free if number_of(kv.key) <= now]
        later = delayed.free[len(due) :]
        # Where a page ends, the order of what follows is unknown.
        cut = [
            page for page, has_more in ((jobs.free, jobs.has_more), (due, delayed.has_more and not later)) if has_more
        ]
        last = min((max(kv.create_revision for kv in page) for page in cut), default=inf)
        merged = merge(due, jobs.free, key=lambda kv: kv.create_revision)
        keys = [kv.key for kv in takewhile(lambda kv: kv.create_revision <= last, merged)]
        if monotonic() < backlog.crowded_until:
            self.free, backlog.page_until = keys[:candidates], 0.0
        else:
            backlog.page, backlog.page_until = deque(keys), monotonic() + PAGE_SECONDS
            self._reserve(backlog.page)
        if not self.free:
            self._upcoming.update(dict.fromkeys(map(name_of, keys), monotonic() + CLAIMING_SECONDS))
            self._upcoming.update((name_of(kv.key), _due_at(kv.key)) for kv in later)
            self._known_until = monotonic() + (0 if cut else LOOKAHEAD_SECONDS)
            if later and delayed.has_more:
                self._known_until = min(self._known_until, _due_at(later[-1].key))

    def _reserve(self, page: deque[bytes]) -> bool:
        """Take the first job of the page that no other worker of this client is claiming."""
        self.release()
        self.free, claiming = [], self._backlog.claiming
        with suppress(IndexError):
            while claiming.get(key := page.popleft(), 0.0) > monotonic():
                pass
            claiming[key] = monotonic() + CLAIMING_SECONDS
            self._reserved, self.free = key, [key]
        return bool(self.free)

    async def _wait_unclaimed(self, wait: AsyncWait, pause: float) -> None:
        """Return when a job has been free for `pause` seconds, or if the queue must be read again."""
        free, self._upcoming = self._upcoming, {}
        start = len(self._prefix) - len(wait.scope.space.namespace)
        removed_at = 0  # the revision of the last removal of a job, which also deletes its claim
        while event := await wait.next_change(min([self._known_until, *free.values()]) + pause):
            folder, separator, name = event.kv.key[start:].partition(b"/")
            folder += separator
            if folder not in (JOBS, DELAYED, TAKEN) or not JOB_NAME.fullmatch(name):
                continue
            is_job = folder != TAKEN
            if is_job and event.is_delete:
                removed_at = event.kv.mod_revision
            if is_job == event.is_delete:
                free.pop(name, None)
            elif event.kv.mod_revision != removed_at or is_job:
                free_at = _due_at(name) if folder == DELAYED else monotonic()
                if len(free) < PAGE_JOBS:
                    free.setdefault(name, free_at)
                else:
                    self._known_until = min(self._known_until, free_at)


def _due_at(key: bytes) -> float:
    """Return when a delayed job is free, as a time of `monotonic`."""
    return max(number_of(key) - now_microseconds(), 0) / MICROSECONDS + monotonic()
