"""The keys and values of a queue. This format is stored: every later release must read it.

    NAME/jobs/<revision>-<random>[+]    a job that waits or runs
    NAME/delayed/<time>-<random>+       the same, but not before that time
    NAME/failed/<time>-<random>+        a job without attempts left
    <key of a job>/<lease>              an attempt has begun; it outlives a worker that dies
    NAME/taken/<name of a job>          the claim of a worker, with its lease; the value tells clients apart
    NAME/ids/<id>                       the id is in use; it gets a lease when its job ends
    NAME/workers/<lease>                see `aio/job_claims.py`
    NAME/schedules/<name>               see `queues/schedule.py`

Rules
  * A number has 19 digits, a time counts microseconds since 1970, and the random part has 24 hex digits.
  * The revision is not newer than the job's put, and is newer than those of the jobs whose puts had ended before. So
    jobs sort in the order of arrival, and writers do not contend for a counter.
  * With "+", the value begins with a line of JSON, the `Header`. Workers of 1.1.0 know only `jobs/` without "+".
  * Keys of any other form are left alone.
"""

from __future__ import annotations

import os
import re
from time import time_ns
from typing import Final, NamedTuple

from etcdkit.base.display.reprs import describe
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
JOB_NAME: Final = re.compile(rb"[0-9]{19}-[0-9a-f]{24}\+?")
# Sorts after all numbers.
NUMBERS_END: Final = b":"
MICROSECONDS: Final = 1_000_000


class Header(NamedTuple):
    """What is stored with a job besides its value."""

    id: str | None = None
    due: int | None = None  # the time for which a schedule has made it
    attempts: int = 0  # before it got its present key
    error: str = ""  # of the last one of those
    kept_in: str = ""  # a failed job that is too large to be moved: its key below NAME/


PLAIN: Final = Header()


def now_microseconds() -> int:
    return time_ns() // 1000


def name_of(key: bytes) -> bytes:
    return key.rpartition(b"/")[2]


def number_of(key: bytes) -> int:
    return int(name_of(key)[:19])


def id_key(prefix: bytes, job_id: str) -> bytes:
    return prefix + IDS + job_id.encode()


def encode(folder: bytes, number: int, header: Header, value: bytes, position: int = 0) -> rpc.PutRequest:
    """Return the put of a new key in a folder. `position` orders the jobs of one transaction."""
    key = b"%s%019d-%04x%s" % (folder, number, position & 0xFFFF, os.urandom(10).hex().encode())
    if header == PLAIN and folder.endswith(b"/" + JOBS):
        return put_request(key, value)
    import json  # late: most programs that import the client do not need it

    fields = {name: field for name, field in header._asdict().items() if field != getattr(PLAIN, name)}
    return put_request(key + b"+", json.dumps(fields).encode() + b"\n" + value)


def decode(key: bytes, stored: bytes) -> tuple[Header, bytes]:
    """Return header and value. If another program has overwritten the header, all is value: no job may stop a take."""
    if not key.endswith(b"+"):
        return PLAIN, stored
    import json

    line, _, value = stored.partition(b"\n")
    try:
        return Header(**{name: field for name, field in json.loads(line).items() if name in Header._fields}), value
    except ValueError, AttributeError:
        return PLAIN, stored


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
        return txn_request([compare("version", self.id_key, "=", 0)], [job, put_request(self.id_key)])

    def build_refusal(self) -> rpc.TxnRequest:
        """Return a request that always fails, for a transaction that writes the id already: none writes a key twice."""
        assert self.id_key is not None
        return txn_request([compare("version", self.id_key, "<", 0)], [])

    def read(self, answer: rpc.ResponseOp, space: Space) -> bool:
        return self._header.id is None or rpc.TxnResponse.FromString(answer.response_txn).succeeded
