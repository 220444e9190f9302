# Generated from client/aio/job_admin.py by tools/generate_sync_client.py. Do not edit.
"""Shows and steers a queue, for `client.queue`, etcdctl and the dashboard. `queues/format.py` has the keys.

It needs only a function that sends requests. Each write has a condition, so a record that is out of date does no harm.
"""

import re
from collections import Counter
from collections.abc import Iterator
from datetime import timedelta
from itertools import batched
from typing import Final

from etcdkit.base.errors import NoSpace
from etcdkit.client.errors import JobRunning
from etcdkit.client.keys.prefix import PrefixReader
from etcdkit.client.queues.format import (
    DELAYED,
    FAILED,
    JOB_NAME,
    JOBS,
    NUMBERS_END,
    PAUSED,
    PAUSED_VALUE,
    SCHEDULES,
    TAKEN,
    Header,
    decode,
    encode,
    holder_of,
    id_key,
    link_id,
    name_of,
    now_microseconds,
    ready_at,
)
from etcdkit.client.queues.records import STATES, JobInfo, JobState, QueueStats, folder_of, state_of
from etcdkit.client.queues.schedule import decode_cursor
from etcdkit.client.rpc import method
from etcdkit.client.rpc.request import (
    ZERO_BYTE,
    Operation,
    compare,
    delete_request,
    prefix_end,
    put_request,
    range_request,
    txn_request,
)
from etcdkit.client.sync.keys import SendRequest, read_parts
from etcdkit.client.writes import GRANT
from etcdkit.pb import kv_pb2
from etcdkit.pb import rpc_pb2 as rpc

KEEP_IDS_SECONDS_DEFAULT: Final = 600
# Without their values. A count needs all keys, but a reader of a list often stops early.
COUNT_PAGE_KEYS: Final = 10_000
LIST_PAGE_KEYS: Final = 1_000
# Each may have a value of a megabyte.
LIST_PAGE_JOBS: Final = 32
FOLDERS: Final = frozendict(waiting=(DELAYED, JOBS), delayed=(DELAYED,), failed=(FAILED,))
# The groups are the name of the queue, and the folder of a job.
QUEUE_KEY: Final = rb"(?s)(.*)/(?:(%s|%s|%s)%s|%s|%s.*)" % (JOBS, DELAYED, FAILED, JOB_NAME.pattern, PAUSED, SCHEDULES)


class QueueAdmin:
    """`prefix` is the queue's name, with its namespace and a final slash. All methods raise EtcdError."""

    def __init__(self, send: SendRequest, prefix: bytes, keep_ids_seconds: int = KEEP_IDS_SECONDS_DEFAULT) -> None:
        self._send = send
        self._prefix = prefix
        self._keep_ids_seconds = keep_ids_seconds

    # -- reads

    def stats(self) -> QueueStats:
        """Count the jobs by their keys."""
        pause = range_request(self._prefix + PAUSED, count_only=True)
        revision, (claims, paused) = self._read(self._claims_request(), pause)
        leases, now = {name_of(kv.key): kv.lease for kv in claims.kvs}, now_microseconds()
        counts, first_waiting = Counter[JobState | None](), dict[bytes, bytes]()
        for folder in (JOBS, DELAYED, FAILED):
            for keys in self._list_keys(folder, COUNT_PAGE_KEYS, revision):
                for name in (name_of(kv.key) for kv in keys):
                    counts[state := state_of(folder, name, leases.get(name), now)] += 1
                    if state == "waiting":
                        first_waiting.setdefault(folder, name)
        times = [ready_at(folder, name) for folder, name in first_waiting.items()]
        known = [time for time in times if time is not None]
        age = timedelta(microseconds=max(now - min(known), 0)) if known and known == times else None
        return QueueStats(
            counts["waiting"], counts["delayed"], counts["running"], counts["failed"], age, bool(paused.count)
        )

    def jobs(self, state: JobState) -> Iterator[JobInfo]:
        """Yield the jobs in a state, but none that is added during the loop.

        Each page is read at the newest revision, so a compaction cannot end a long loop.
        """
        if state not in STATES:
            raise ValueError(f"unknown state {state!r}: use one of {', '.join(STATES)}")
        revision, (claims,) = self._read(self._claims_request())
        if state == "running":
            for claim in claims.kvs:
                job = self.find(name_of(claim.key).decode(errors="replace"))
                if job is not None and job.state == state:
                    yield job
            return
        for folder in FOLDERS[state]:
            for keys in self._list_keys(folder, LIST_PAGE_KEYS):
                for page in batched(keys, LIST_PAGE_JOBS, strict=False):
                    # Claims are left to the read of the values: they may have changed since the start.
                    now, earlier = now_microseconds(), (kv.key for kv in page if kv.create_revision <= revision)
                    wanted = [key for key in earlier if state_of(folder, name_of(key), None, now) == state]
                    for job in self._read_jobs(wanted[0], wanted[-1]) if wanted else []:
                        if job.state == state and job._key in wanted:
                            yield job

    def find(self, name: str) -> JobInfo | None:
        """Return the job with this `name`."""
        encoded = name.encode(errors="replace")
        for folder in (JOBS, DELAYED, FAILED) if JOB_NAME.fullmatch(encoded) else ():
            key = self._prefix + folder + encoded
            for job in self._read_jobs(key, key):
                if job.name == name:
                    return job
        return None

    def get(self, job_id: str) -> JobInfo | None:
        """Return the job with this id; None also if it has ended."""
        followed = None
        while True:
            found = self._send(method.KV_RANGE, range_request(id_key(self._prefix, job_id)))
            if not found.kvs or found.kvs[0].lease:
                return None
            if (link := found.kvs[0]) == followed:  # so the job has not just moved
                return self._search(job_id)
            followed = link
            folder, _, name = link.value.partition(b"/")
            if folder + b"/" in (JOBS, DELAYED, FAILED) and JOB_NAME.fullmatch(name):
                for job in self._read_jobs(self._prefix + link.value, self._prefix + link.value):
                    if job.id == job_id:
                        return job

    def _search(self, job_id: str) -> JobInfo | None:
        """Read all jobs: a client that does not link ids has put or moved this one."""
        for state in ("running", "failed", "delayed", "waiting", "running"):  # a worker may take it meanwhile
            for job in self.jobs(state):
                if job.id == job_id:
                    return job
        return None

    def _read(self, *requests: rpc.RangeRequest) -> tuple[int, list[rpc.RangeResponse]]:
        response = self._send(method.KV_TXN_READ, txn_request([], requests))
        return response.header.revision, [part.response_range for part in response.responses]

    def _claims_request(self) -> rpc.RangeRequest:
        return range_request(self._prefix + TAKEN, prefix=True)

    def _list_keys(self, folder: bytes, limit: int, revision: int = 0) -> Iterator[list[kv_pb2.KeyValue]]:
        """Yield the keys of a folder's jobs in pages, without values."""
        start = self._prefix + folder
        request = range_request(start, prefix=True, limit=limit, revision=revision, keys_only=True)
        while True:
            page = self._send(method.KV_RANGE, request)
            yield [kv for kv in page.kvs if JOB_NAME.fullmatch(kv.key, len(start))]
            if not page.more:
                return
            request.key = page.kvs[-1].key + ZERO_BYTE

    def _read_jobs(self, first: bytes, last: bytes) -> list[JobInfo]:
        """Return the jobs from one key to another one of the same folder."""
        taken, folder, jobs = self._prefix + TAKEN, folder_of(first), []
        _, (found, claimed) = self._read(
            range_request(first, range_end=prefix_end(last)),
            range_request(taken + name_of(first), range_end=taken + name_of(last) + ZERO_BYTE),
        )
        claims, now = {name_of(kv.key): kv for kv in claimed.kvs}, now_microseconds()
        begun = Counter(kv.key.rpartition(b"/")[0] for kv in found.kvs)
        for kv in found.kvs:
            name = kv.key[len(self._prefix + folder) :]
            claim = claims.get(name)
            state = JOB_NAME.fullmatch(name) and state_of(folder, name, None if claim is None else claim.lease, now)
            if state:
                header, value = decode(kv.key, kv.value)
                worker = header.worker if claim is None else holder_of(claim.value)
                header = header._replace(attempts=header.attempts + begun[kv.key], worker=worker)
                jobs.append(JobInfo(state, kv.key, header, self._read_kept(header) if header.kept_in else value))
        return jobs

    def _read_kept(self, header: Header) -> bytes:
        key = self._prefix + header.kept_in.encode()
        found = self._send(method.KV_RANGE, range_request(key))
        return decode(key, found.kvs[0].value)[1] if found.kvs else b""

    # -- writes

    def pause(self) -> None:
        self._send(method.KV_PUT, put_request(self._prefix + PAUSED, PAUSED_VALUE))

    def resume(self) -> None:
        self._send(method.KV_DELETE_RANGE, delete_request(self._prefix + PAUSED))

    def retry(self, job: JobInfo) -> bool:
        """Add a failed job to the queue again, with all attempts. Return False if it is gone."""
        if job.state != "failed":
            raise ValueError(f"only a failed job can be retried, but this one is {job.state}")
        header = Header(job.id, job._header.due, schedule=job.schedule)
        if job._header.kept_in:
            kept = self._prefix + job._header.kept_in.encode()
            writes = [*self._free(kept, kept + b"/"), *link_id(self._prefix, header, kept)]
        else:
            now = self._send(method.KV_RANGE, range_request(self._prefix + JOBS, count_only=True))
            again = encode(self._prefix + JOBS, now.header.revision, header, job.value)
            writes = [again, *link_id(self._prefix, header, again.key)]
        return self._replace(job, writes)

    def cancel(self, job_id: str) -> bool:
        """Remove the job with this id. Return False if there is none. Raise JobRunning."""
        while job := self.get(job_id):
            if self.remove(job):
                return True
        return False

    def remove(self, job: JobInfo) -> bool:
        """Return False if the job is gone or has moved. Raise JobRunning. Its id stays in use as after any end."""
        kept = self._prefix + job._header.kept_in.encode()
        writes = self._free(kept, kept) if job._header.kept_in else []
        if job.id is None:
            return self._replace(job, writes)
        key = id_key(self._prefix, job.id)
        try:
            lease = self._send(GRANT, rpc.LeaseGrantRequest(TTL=self._keep_ids_seconds))
            return self._replace(job, [*writes, put_request(key, lease=lease.ID)])
        except NoSpace:  # a full store takes only deletions, and the removal of jobs may be the way out
            return self._replace(job, [*writes, delete_request(key)])

    def _free(self, kept: bytes, first: bytes) -> list[Operation]:
        """Return the deletion of a kept job's claim, and of its keys that begin with `first`."""
        return [delete_request(first, prefix=True), delete_request(self._prefix + TAKEN + name_of(kept))]

    def _replace(self, job: JobInfo, writes: list[Operation]) -> bool:
        """Delete the keys of a job and write, if the job is still there and free."""
        claim = self._prefix + TAKEN + name_of(job._key)
        is_free = compare("version", job._key, ">", 0), compare("version", claim, "=", 0)
        request = txn_request(is_free, [delete_request(job._key, prefix=True), *writes], [range_request(claim)])
        response = self._send(method.KV_TXN, request)
        if not response.succeeded and any(kv.lease for kv in response.responses[0].response_range.kvs):
            raise JobRunning
        return response.succeeded


class _QueueKeyReader(PrefixReader[re.Match[bytes]]):
    """Finds the keys that may belong to a queue. One job is enough, so it skips the other jobs of that folder."""

    keys_only = True

    def take(self, response: rpc.RangeResponse) -> list[re.Match[bytes]]:
        keys = [kv.key for kv in response.kvs]
        found = [match for key in keys if (match := re.fullmatch(QUEUE_KEY, key))]
        following = keys[-1] + ZERO_BYTE if keys else self.start
        if found and found[-1][2]:
            following = max(following, found[-1][1] + b"/" + found[-1][2] + NUMBERS_END)
        self._advance(response, keys, following, 2 * len(keys))
        return found


def find_queues(send: SendRequest, prefix: bytes = b"", *, start: bytes = b"") -> Iterator[bytes]:
    """Yield the name of each queue below the prefix that has a job, a schedule or a pause, from the key `start` on."""
    names = set[bytes]()
    for matches in read_parts(send, _QueueKeyReader(prefix, start=start)):
        for match in matches:
            if match[1] not in names and (match[2] or _is_pause_or_cursor(send, match[0])):
                names.add(match[1])
                yield match[1]


def _is_pause_or_cursor(send: SendRequest, key: bytes) -> bool:
    """Users have keys with such names, too."""
    found = send(method.KV_RANGE, range_request(key))
    try:
        return any(kv.value == PAUSED_VALUE or decode_cursor(key, kv.value) for kv in found.kvs)
    except ValueError:
        return False
