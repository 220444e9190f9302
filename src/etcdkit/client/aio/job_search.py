"""Finds the free jobs of a queue, and waits for them.

A job costs the same few log entries with any number of workers:
  * A worker waits without a lease, so that an idle one costs no renewals and outlasts any outage.
  * All idle workers see a new job. The one that took the last job claims it at once. The others wait for a random time,
    and do nothing if they see a claim meanwhile. Few of them draw a short time, so few claims collide.

Delayed jobs that are due and the other jobs are merged by the revisions of their puts, so neither kind starves.

So an idle worker may wait up to half a second before it takes a job, and some seconds if the cluster is slow. A busy
one passes a returning job by for up to 0.1 seconds. The cost of a take does not depend on the length of the queue,
except that an upstream member counts all waiting jobs for a client's first take.
"""

from collections import Counter
from heapq import merge
from itertools import takewhile
from math import inf, log1p
from random import SystemRandom
from time import monotonic
from typing import Final

from etcdkit.client.aio.waiting import AsyncWait
from etcdkit.client.queues.backlog import CLAIMING_SECONDS, PAGE_JOBS, Backlog, FolderScan
from etcdkit.client.queues.format import (
    DELAYED,
    JOB_NAME,
    JOBS,
    MICROSECONDS,
    PAUSED,
    TAKEN,
    name_of,
    now_microseconds,
    number_of,
)
from etcdkit.client.queues.quarantine import Quarantine
from etcdkit.client.rpc.request import range_request, watch_request
from etcdkit.pb import rpc_pb2 as rpc

# Beside other workers, a claim tries one free job for each, up to this many. Each counts thrice for --max-txn-ops.
CANDIDATES: Final = 16
# The random pause is below STEP * ln(CROWD), 0.48 s. Its density grows by the factor e with each step, so the number of
# workers whose pauses end while the first claim is under way hardly depends on how many there are, up to CROWD.
PAUSE_STEP_SECONDS: Final = 0.07
PAUSE_CROWD: Final = 1_000
# Where a read takes longer than a step, so does a claim. Then a second pause follows, with steps of up to this length.
SLOW_STEP_SECONDS_MAX: Final = 1.0
# A worker reads the delayed jobs that fall due within this time. Then it reads again, which also covers a clock step.
LOOKAHEAD_SECONDS: Final = 30
# A worker that has passed a job by for the quarantine looks again after this time.
QUARANTINE_SECONDS: Final = 0.5


class AsyncJobSearch:
    """For one take. `prefix` has its namespace."""

    def __init__(self, prefix: bytes, backlog: Backlog, quarantine: Quarantine) -> None:
        self._prefix = prefix
        self._backlog = backlog
        self._quarantine = quarantine
        self._reserved = b""
        self._upcoming: dict[bytes, float] = {}  # when each job will be free, by its name
        self._known_until = 0.0  # later, jobs may fall due that the last read has not seen
        self._is_paused = False  # at the last read
        self.free: list[bytes] = []  # the keys of the jobs to try

    async def wait_free(self, wait: AsyncWait) -> None:
        """Wait until there are jobs that no worker has taken, and note the first ones."""
        if self._backlog.has_page and not self._quarantine.bars_all and self._reserve():
            return
        leads = self._backlog.take_lead()
        try:
            while True:
                header = await self.read_free(wait)
                if self.free:
                    return
                wait.watch(watch_request(self._prefix, prefix=True), header)
                await (self._wait_unclaimed(wait, 0.0) if leads else self._give_way(wait))
                self._upcoming = {}
        except TimeoutError:
            if leads:
                self._backlog.note_lead()
            raise

    async def read_free(self, wait: AsyncWait) -> rpc.ResponseHeader:
        """Note the first free jobs; return the header of the first read."""
        backlog, now = self._backlog, now_microseconds()
        # A job that runs has two keys.
        limit = (CANDIDATES if backlog.is_crowded else PAGE_JOBS) * 3 // 2
        jobs = FolderScan(self._prefix + JOBS, backlog.horizons[JOBS], limit)
        delayed = FolderScan(
            self._prefix + DELAYED, backlog.horizons[DELAYED], limit, now + LOOKAHEAD_SECONDS * MICROSECONDS
        )
        claims, headers = range_request(self._prefix + TAKEN, prefix=True), []
        pause = range_request(self._prefix + PAUSED, count_only=True)
        skips_suspects = self._quarantine.bars_suspects  # alike for all pages, or the order would suffer
        while scans := [scan for scan in (jobs, delayed) if not scan.is_done]:
            began_at = monotonic()
            header, (claimed, paused, *pages) = await wait.read(claims, pause, *(scan.request for scan in scans))
            headers.append(header)
            self._is_paused = bool(paused.count)
            if self._is_paused or self._quarantine.bars_all:
                self.free, self._upcoming = [], {}
                self._known_until = monotonic() + (LOOKAHEAD_SECONDS if self._is_paused else QUARANTINE_SECONDS)
                return headers[0]
            taken = self._note_claims(claimed, header.revision, began_at)
            for scan, page in zip(scans, pages, strict=True):
                scan.take(page, taken, header.revision, skips_suspects=skips_suspects)
        # Short jobs leave few claims to see, however many workers there are.
        self._choose(jobs, delayed, now, min(max(len(taken), round(backlog.overtaken)) + 2, CANDIDATES))
        return headers[0]

    def release(self) -> None:
        """Call it when the claim has ended, however."""
        self._backlog.release(self._reserved)

    def _note_claims(self, claimed: rpc.RangeResponse, revision: int, began_at: float) -> set[bytes]:
        """Return the names of the taken jobs, with those that this client has claimed since the read."""
        if any(kv.lease and kv.value != self._backlog.claim_value for kv in claimed.kvs):
            self._backlog.note_rival()
        newer = self._backlog.claimed_after(revision, began_at)
        self._upcoming.update(dict.fromkeys(newer, monotonic() + CLAIMING_SECONDS))
        return {*newer, *(name_of(kv.key) for kv in claimed.kvs)}

    def _choose(self, jobs: FolderScan, delayed: FolderScan, now: int, candidates: int) -> None:
        due = [kv for kv in delayed.free if number_of(kv.key) <= now]
        later = delayed.free[len(due) :]
        # Where a page ends, the order of what follows is unknown.
        cut = [
            page for page, has_more in ((jobs.free, jobs.has_more), (due, delayed.has_more and not later)) if has_more
        ]
        last = min((max(kv.create_revision for kv in page) for page in cut), default=inf)
        merged = merge(due, jobs.free, key=lambda kv: kv.create_revision)
        keys = [kv.key for kv in takewhile(lambda kv: kv.create_revision <= last, merged)]
        self._pick(keys, jobs.deaths + delayed.deaths, candidates)
        if not self.free:
            self._upcoming.update(dict.fromkeys(map(name_of, keys), monotonic() + CLAIMING_SECONDS))
            self._upcoming.update((name_of(kv.key), _due_at(kv.key)) for kv in later)
            seconds = QUARANTINE_SECONDS if jobs.has_skipped or delayed.has_skipped else LOOKAHEAD_SECONDS
            self._known_until = monotonic() + (0 if cut else seconds)
            if later and delayed.has_more:
                self._known_until = min(self._known_until, _due_at(later[-1].key))

    def _pick(self, keys: list[bytes], deaths: Counter[bytes], candidates: int) -> None:
        """A suspect is claimed alone, and only as the first job."""
        self._backlog.drop_page()
        if keys and deaths[keys[0]] and self._quarantine.maybe_enter(deaths[keys[0]]):
            self.free = keys[:1]
            return
        # A page ends before a suspect: the next read then finds it first.
        sound = list(takewhile(lambda key: not deaths[key], keys))
        if self._backlog.is_crowded:
            self.free = sound[:candidates]
        else:
            self._backlog.keep_page(sound)
            self._reserve()

    def _reserve(self) -> bool:
        self.release()
        self._reserved = self._backlog.reserve() or b""
        self.free = [self._reserved] if self._reserved else []
        return bool(self.free)

    async def _give_way(self, wait: AsyncWait) -> None:
        """As `_wait_unclaimed`, with a pause that is long enough to see another worker's claim."""
        pause = _draw_pause(PAUSE_STEP_SECONDS)
        await self._wait_unclaimed(wait, pause)
        began_at, free_at = monotonic(), min(self._upcoming.values(), default=inf)
        if began_at >= free_at + pause:
            await wait.read(range_request(self._prefix + PAUSED, count_only=True))
            if (seconds := monotonic() - began_at) > PAUSE_STEP_SECONDS:
                await self._wait_unclaimed(wait, pause + seconds + _draw_pause(min(2 * seconds, SLOW_STEP_SECONDS_MAX)))

    async def _wait_unclaimed(self, wait: AsyncWait, pause: float) -> None:
        """Return when a job has been free for `pause` seconds, or if the queue must be read again."""
        free = self._upcoming
        start = len(self._prefix) - len(wait.scope.space.namespace)
        removed_at = 0  # the revision of the last removal of a job, which also deletes its claim
        while event := await wait.next_change(min([self._known_until, *free.values()]) + pause):
            folder, separator, name = event.kv.key[start:].partition(b"/")
            folder += separator
            if folder == PAUSED and event.is_delete:
                free[PAUSED] = monotonic()
            if self._is_paused or folder not in (JOBS, DELAYED, TAKEN) or not JOB_NAME.fullmatch(name):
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


def _draw_pause(step_seconds: float) -> float:
    # Workers that seed `random` alike must not draw the same pauses.
    return step_seconds * log1p(SystemRandom().random() * (PAUSE_CROWD - 1))


def _due_at(key: bytes) -> float:
    """Return when a delayed job is free, as a time of `monotonic`."""
    return max(number_of(key) - now_microseconds(), 0) / MICROSECONDS + monotonic()
