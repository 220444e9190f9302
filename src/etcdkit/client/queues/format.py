"""The keys and values of a queue. This format is stored: every later release must read it.

    NAME/jobs/<revision>-<tail>[+]    a job that waits or runs
    NAME/delayed/<time>-<tail>+       the same, but not before that time
    NAME/failed/<time>-<tail>+        a job without attempts left
    <key of a job>/<lease>            an attempt has begun; it outlives a worker that dies, and has its claim's value
    NAME/taken/<name of a job>        the claim of a worker, with its lease; the value is `HOST:PID TOKEN`
    NAME/ids/<id>                     the id is in use; the value is its job's key below NAME/, until it gets a lease
    NAME/paused                       no job may be claimed
    NAME/workers/<lease>              see `aio/job_claims.py`
    NAME/schedules/<name>             see `queues/schedule.py`

Rules
  * A number has 19 digits, and a time counts microseconds since 1970.
  * The revision is not newer than the job's put, and is newer than those of the jobs whose puts had ended before. So
    jobs sort in the order of arrival, and writers do not contend for a counter.
  * The tail has 24 hex digits: 4 for the position in the transaction, with the highest bit set, 8 for the second of
    the put, and 12 random ones. So a job's age can be read without its value. Any other tail has no time.
  * With "+", the value begins with a line of JSON, the `Header`.
  * An attempt's value ends with "+" if other jobs of its process may run beside it: see `quarantine.py`.
  * The values of attempts, claims and ids are only hints: a reader must accept one that is empty or out of date.
  * Keys of any other form are left alone.
"""

__lazy_modules__ = ["json"]  # most programs that import the client do not need it

import json
import os
import re
from time import time_ns
from typing import Any, Final, NamedTuple

from etcdkit.base.display.reprs import describe
from etcdkit.client.durations import Duration, to_seconds
from etcdkit.client.rpc.request import compare, put_request, txn_request
from etcdkit.client.space import Space
from etcdkit.pb import rpc_pb2 as rpc

JOBS: Final = b"jobs/"
DELAYED: Final = b"delayed/"
FAILED: Final = b"failed/"
TAKEN: Final = b"taken/"
IDS: Final = b"ids/"
WORKERS: Final = b"workers/"
SCHEDULES: Final = b"schedules/"
PAUSED: Final = b"paused"
HAS_NEIGHBOURS: Final = b"+"
# Tells the key from a user's key of that name.
PAUSED_VALUE: Final = b"the queue is paused"
JOB_NAME: Final = re.compile(rb"[0-9]{19}-[0-9a-f]{24}\+?")
# The groups are the name of the queue, and that of the job.
CLAIM_KEY: Final = re.compile(rb"(.*)/%s(%s)" % (TAKEN, JOB_NAME.pattern), re.DOTALL)
# Sorts after all numbers.
NUMBERS_END: Final = b":"
MICROSECONDS: Final = 1_000_000
# For `delay` and `keep_ids`: a hundred years, which a key and a lease can still express.
DURATION_SECONDS_MAX: Final = 100 * 365 * 86_400
HAS_TIME: Final = 0x8000
# A tail that is all random can have that bit. It hardly has a time between the start of 2026 and tomorrow.
TAIL_SECONDS_MIN: Final = 1_767_225_600
TAIL_SECONDS_AHEAD_MAX: Final = 86_400


class Header(NamedTuple):
    """What is stored with a job besides its value."""

    id: str | None = None
    due: int | None = None  # the time for which a schedule has made it
    attempts: int = 0  # before it got its present key
    error: str = ""  # of the last one of those
    kept_in: str = ""  # a failed job that is too large to be moved: its key below NAME/
    schedule: str | None = None  # the name of that schedule
    traceback: str = ""  # of a failed job's last attempt
    worker: str | None = None  # of that attempt


PLAIN: Final = Header()
_FIELD_TYPES: Final = dict.fromkeys(Header._fields, str) | {"due": int, "attempts": int}


def now_microseconds() -> int:
    return time_ns() // 1000


def to_bounded_seconds(duration: Duration, what: str) -> float:
    if (seconds := to_seconds(duration, what)) > DURATION_SECONDS_MAX:
        raise ValueError(f"{what} must be less than 100 years, not {seconds} seconds")
    return seconds


def name_of(key: bytes) -> bytes:
    return key.rpartition(b"/")[2]


def number_of(key: bytes) -> int:
    return int(name_of(key)[:19])


def ready_at(folder: bytes, name: bytes) -> int | None:
    """Return when a job of `jobs/` or `delayed/` was or will be free to take; None if its key does not say."""
    if folder == DELAYED:
        return number_of(name)
    seconds = int(name[24:32], 16)
    is_plausible = TAIL_SECONDS_MIN <= seconds <= now_microseconds() // MICROSECONDS + TAIL_SECONDS_AHEAD_MAX
    return seconds * MICROSECONDS if int(name[20:24], 16) & HAS_TIME and is_plausible else None


def claim_value(holder: str) -> bytes:
    """Return a value for the claims of one client. The token tells it from other clients of its process."""
    return f"{holder} {os.urandom(8).hex()}".encode(errors="replace")


def holder_of(claim: bytes) -> str | None:
    """Return the `HOST:PID` in the value of a claim or an attempt."""
    return claim.rpartition(b" ")[0].decode(errors="replace") or None


def id_key(prefix: bytes, job_id: str) -> bytes:
    return prefix + IDS + job_id.encode()


def link_id(prefix: bytes, header: Header, job: bytes) -> list[rpc.PutRequest]:
    """Return the write that lets the id of a job lead to its key, if it has an id."""
    return [] if header.id is None else [put_request(id_key(prefix, header.id), job.removeprefix(prefix))]


def encode(folder: bytes, number: int, header: Header, value: bytes, position: int = 0) -> rpc.PutRequest:
    """Return the put of a new key in a folder. `position` orders the jobs of one transaction."""
    seconds, random = now_microseconds() // MICROSECONDS & 0xFFFF_FFFF, os.urandom(6).hex().encode()
    key = b"%s%019d-%04x%08x%s" % (folder, number, HAS_TIME | position % HAS_TIME, seconds, random)
    if header == PLAIN and folder.endswith(b"/" + JOBS):
        return put_request(key, value)
    fields = {name: field for name, field in header._asdict().items() if field != getattr(PLAIN, name)}
    return put_request(key + b"+", json.dumps(fields).encode() + b"\n" + value)


def decode(key: bytes, stored: bytes) -> tuple[Header, bytes]:
    """Return header and value. If another program has overwritten the header, all is value: no job may stop a take."""
    if not key.endswith(b"+"):
        return PLAIN, stored
    line, _, value = stored.partition(b"\n")
    try:
        found = json.loads(line).items()
        fields: dict[str, Any] = {name: field for name, field in found if type(field) is _FIELD_TYPES.get(name)}
    except ValueError, AttributeError:
        return PLAIN, stored
    return Header(**fields), value


class JobPut:
    """The operation that adds a job. Its result is False if the id is in use. `prefix` has its namespace."""

    def __init__(self, prefix: bytes, value: bytes, header: Header, delay_seconds: float = 0.0) -> None:
        self.prefix = prefix
        self.delay_seconds = delay_seconds
        self._value = value
        self._header = header
        self.id_key = None if header.id is None else id_key(prefix, header.id)

    def __repr__(self) -> str:
        return describe(self, queue=self.prefix[:-1], id=self._header.id, delay=self.delay_seconds or None)

    def build(self, space: Space) -> rpc.TxnRequest:
        raise TypeError("the put of a job needs a revision: pass it to then(), otherwise() or job.finish()")

    def build_at(self, revision: int, position: int = 0) -> rpc.PutRequest | rpc.TxnRequest:
        folder, number = JOBS, revision
        if self.delay_seconds:
            folder, number = DELAYED, now_microseconds() + round(self.delay_seconds * MICROSECONDS)
        job = encode(self.prefix + folder, number, self._header, self._value, position)
        if self.id_key is None:
            return job
        is_unused = compare("version", self.id_key, "=", 0)
        return txn_request([is_unused], [job, *link_id(self.prefix, self._header, job.key)])

    def build_refusal(self) -> rpc.TxnRequest:
        """Return a request that always fails, for a transaction that writes the id already: none writes a key twice."""
        assert self.id_key is not None
        return txn_request([compare("version", self.id_key, "<", 0)], [])

    def read(self, response: rpc.ResponseOp, space: Space) -> bool:
        return self._header.id is None or rpc.TxnResponse.FromString(response.response_txn).succeeded
