"""Job queues of the Python client: their counts, schedules and jobs, and an operator's actions.

`client.aio.job_admin` does the work. `queue` is a queue's whole name, with its namespace; `job` is a job's name.
"""

import time
from datetime import datetime
from functools import partial
from typing import Any, Final

from google.protobuf.message import Message

from etcdkit.api.dashboard.calls import ClusterCalls
from etcdkit.api.dashboard.fields import Fields, encode
from etcdkit.api.dashboard.folders import ANSWER_SECONDS
from etcdkit.api.dashboard.names import NameReader
from etcdkit.base.errors import INVALID_ARGUMENT, EtcdError
from etcdkit.base.loop.tasks import wait_for_turn
from etcdkit.client.aio.job_admin import AsyncQueueAdmin, find_queues
from etcdkit.client.queues.format import SCHEDULES
from etcdkit.client.queues.records import STATES, JobInfo
from etcdkit.client.queues.schedule import decode_cursor
from etcdkit.client.rpc import method
from etcdkit.client.rpc.method import Method
from etcdkit.client.rpc.request import range_request
from etcdkit.pb import kv_pb2
from etcdkit.pb import rpc_pb2 as rpc

JOBS_MAX: Final = 20
SCHEDULES_MAX: Final = 200
# Of a job's value. Its key has all of it.
PREVIEW_BYTES: Final = 2000


class _TimeIsUp(Exception):
    def __init__(self, start: bytes) -> None:
        self.start = start  # the first key that the search has not seen


async def list_queues(calls: ClusterCalls, fields: Fields) -> dict[str, Any]:
    """Return the names of queues below `prefix`. The search reads the names of all keys; it goes on at `next`."""
    names, until = NameReader(calls, fields.text("name")), None

    async def send(target: Method[Any], request: Message) -> Any:
        nonlocal until
        if not (isinstance(request, rpc.RangeRequest) and request.keys_only):
            return await calls.call(target, request)
        if until is not None and time.monotonic() > until:
            raise _TimeIsUp(request.key)
        until = until or time.monotonic() + ANSWER_SECONDS
        return await names.read(request.key, request.range_end, request.limit)

    found, following = [], b""
    try:
        async for name in find_queues(send, fields.data("prefix"), start=fields.data("start")):
            found.append(encode(name))
    except _TimeIsUp as stop:
        following = stop.start
    return {"queues": found, "next": encode(following)}


async def read_queue(calls: ClusterCalls, fields: Fields) -> dict[str, Any]:
    """Return the counts of a queue's jobs, and its schedules."""
    stats, folder = await _admin(calls, fields).stats(), fields.data("queue") + b"/" + SCHEDULES
    cursors = await calls.call(method.KV_RANGE, range_request(folder, prefix=True, limit=SCHEDULES_MAX))
    return {
        **stats._asdict(),
        "oldest_age": None if stats.oldest_age is None else stats.oldest_age.total_seconds(),
        "schedules": [_describe_schedule(pair, folder) for pair in cursors.kvs],
        "schedule_count": cursors.count,
    }


def _describe_schedule(pair: kv_pb2.KeyValue, folder: bytes) -> dict[str, Any]:
    name = encode(pair.key.removeprefix(folder))
    try:
        cursor = decode_cursor(pair.key, pair.value)
        return {"name": name, "timetable": str(cursor.timetable), "next": cursor.next / 1e6}
    except ValueError, TypeError, OverflowError:  # another program's key
        return {"name": name, "timetable": "", "next": None}


async def list_jobs(calls: ClusterCalls, fields: Fields) -> dict[str, Any]:
    """Return a page of the jobs in a `state`, without the first `start` ones. `next` is the next page's start, or 0."""
    state = next((each for each in STATES if each == fields.text("state")), None)
    if state is None:
        raise EtcdError(f"the field state must be one of {', '.join(STATES)}", INVALID_ARGUMENT)
    start, seen = fields.number("start"), 0
    jobs: list[dict[str, Any]] = []
    async for job in _admin(calls, fields).jobs(state):
        if len(jobs) == JOBS_MAX:
            return {"jobs": jobs, "next": seen}
        if seen >= start:
            jobs.append(_describe_job(job))
        seen += 1
    return {"jobs": jobs, "next": 0}


def _describe_job(job: JobInfo) -> dict[str, Any]:
    return {
        "job": job.name,
        "key": encode(job._key),
        "id": job.id,
        "preview": job.value[:PREVIEW_BYTES].decode(errors="backslashreplace"),
        "size": len(job.value),
        "attempts": job.attempts,
        "error": job.error,
        "traceback": job.traceback,
        "worker": job.worker,
        "schedule": job.schedule,
        "ready_at": _seconds(job.ready_at),
        "failed_at": _seconds(job.failed_at),
    }


def _seconds(moment: datetime | None) -> float | None:
    return None if moment is None else moment.timestamp()


async def retry_job(calls: ClusterCalls, fields: Fields) -> dict[str, Any]:
    """Add a failed job to its queue again. It `is_done` unless no failed job has that name."""
    admin = _admin(calls, fields)
    job = await admin.find(fields.text("job"))
    return {"is_done": job is not None and job.state == "failed" and await admin.retry(job)}


async def remove_job(calls: ClusterCalls, fields: Fields) -> dict[str, Any]:
    """Remove a job that does not run. It `is_done` unless the job has ended or moved."""
    admin = _admin(calls, fields)
    job = await admin.find(fields.text("job"))
    return {"is_done": job is not None and await admin.remove(job)}


async def pause_queue(calls: ClusterCalls, fields: Fields) -> dict[str, Any]:
    await _admin(calls, fields).pause()
    return {}


async def resume_queue(calls: ClusterCalls, fields: Fields) -> dict[str, Any]:
    await _admin(calls, fields).resume()
    return {}


def _admin(calls: ClusterCalls, fields: Fields) -> AsyncQueueAdmin:
    return AsyncQueueAdmin(partial(_send_in_turn, calls), fields.data("queue") + b"/")


async def _send_in_turn[Answer: Message](calls: ClusterCalls, target: Method[Answer], request: Message) -> Answer:
    """A member answers itself at once: without the wait, its other clients would wait for the count of all jobs."""
    answer = await calls.call(target, request)
    await wait_for_turn("dashboard")
    return answer
