"""Log of slow unary calls: etcd's `request stats`, without secrets.

Calls are not timed one by one. Call ids are ascending numbers; now and then one of them is stored with the time as a
mark. Every call id below a mark that is old enough has waited too long:

    call ids   1 ... 57 58 59 ... 90 91 ...
    marks     |          |         |             58 counts from the first mark, so its time is too long by at
              t          t+30ms    t+60ms        most a tenth of the limit

So a call costs one comparison at its start and one at its answer, and a batch of answers reads the clock once. With
`--log-level=debug` every call is logged, as in etcd, but at debug level.

In an overload all calls are slow, and a line for each would add to it. So warnings are limited, and one more line tells
how many were left out.

Upstream: v3rpc/interceptor.go, logUnaryRequestStats.
"""

import logging
import time
from collections import deque
from collections.abc import Callable
from typing import Final, NamedTuple

from google.protobuf.message import DecodeError

from etcdkit.base.errors import EtcdError
from etcdkit.base.log import DEBUG, Duration, format_time, log_debug, log_warn
from etcdkit.base.loop.isolation import isolated
from etcdkit.pb import rpc_pb2
from etcdkit.state.apply.applier import Result
from etcdkit.state.request.redacted_text import describe_request
from etcdkit.transport.grpc.call import Call

# Interval of the marks: a tenth of the limit, but not below a millisecond.
MARKS_PER_LIMIT: Final = 10
MARK_SECONDS_MIN: Final = 0.001
# Calls wait for some seconds at most. With a limit of zero there would be thousands of marks in that time.
MARKS_MAX: Final = 1000
# So many warnings in a period, which begins with its first one.
WARNINGS_MAX: Final = 20
WARNINGS_SECONDS: Final = 10.0

RANGE_PATH: Final = b"/etcdserverpb.KV/Range"
PUT_PATH: Final = b"/etcdserverpb.KV/Put"
DELETE_PATH: Final = b"/etcdserverpb.KV/DeleteRange"
TXN_PATH: Final = b"/etcdserverpb.KV/Txn"
# The first field of a TxnResponse without its header, if its compares succeeded.
TXN_SUCCEEDED: Final = b"\x10\x01"


class Stats(NamedTuple):
    """The logged numbers of one call; -1 where etcd does not count."""

    request_count: int
    request_size: int
    response_count: int
    response_size: int
    request_content: str


NO_STATS: Final = Stats(-1, -1, -1, -1, "")


class SlowCalls:
    """Keeps the marks and logs slow calls."""

    def __init__(
        self,
        log: logging.Logger,
        *,
        slow_seconds: float,
        call_later: Callable[[float, Callable[[], None]], object],
        clock: Callable[[], float] = time.monotonic,
    ) -> None:
        self._log = log
        self._is_debugging = log.level <= DEBUG
        self._slow_seconds = 0.0 if self._is_debugging else slow_seconds
        self._mark_seconds = max(self._slow_seconds / MARKS_PER_LIMIT, MARK_SECONDS_MIN)
        self._call_later = call_later
        self.clock = clock
        self._marks: deque[tuple[int, float]] = deque()  # (call id, time), both ascending; MARKS_MAX at most
        self._slow_count = 0  # in this period of warnings
        self._longest_seconds = 0.0  # of the calls that were left out in it

    def mark(self, call_id: int, want_next: Callable[[], None]) -> None:
        """Store the time for `call_id` and those after it; `want_next` is called when the next mark is due."""
        if len(self._marks) < MARKS_MAX:
            self._marks.append((call_id, self.clock()))
        self._call_later(self._mark_seconds, want_next)

    def has_old_marks(self) -> bool:
        """Return whether a call id may have waited too long."""
        return bool(self._marks) and self.clock() - self._marks[0][1] > self._slow_seconds

    def find_slow(self, *, oldest: int, newest: int) -> int:
        """Return the call id below which all have waited too long; `oldest` and `newest` are the waiting ones."""
        marks = self._marks
        while len(marks) > 1 and marks[1][0] <= oldest:
            marks.popleft()
        limit = self.clock() - self._slow_seconds
        for call_id, taken_at in marks:
            if taken_at >= limit:
                return call_id
        return newest + 1

    def seconds_of(self, call_id: int) -> float:
        """Return how long a call id has waited, in seconds."""
        began = next((taken_at for first, taken_at in reversed(self._marks) if first <= call_id), self.clock())
        return self.clock() - began

    def is_slow(self, seconds: float) -> bool:
        return seconds > self._slow_seconds

    @isolated("the log line about a slow call")
    def tell(self, call: Call, result: Result | None, seconds: float) -> None:
        """Log one call. Must come before the answer, after which its message may be gone."""
        if not (self._is_debugging or self._may_warn(seconds)):
            return
        stats = stats_of(call.path, call.message, result)
        (log_debug if self._is_debugging else log_warn)(
            self._log,
            "request stats",
            **{
                "start time": format_time(time.time() - seconds),
                "time spent": Duration(seconds),
                "remote": call.peer or "No remote client info.",
                "response type": call.path.decode("utf-8", "replace"),
                "request count": stats.request_count,
                "request size": stats.request_size,
                "response count": stats.response_count,
                "response size": stats.response_size,
                "request content": stats.request_content,
            },
        )

    def _may_warn(self, seconds: float) -> bool:
        """Count a slow call; return whether it gets a line of its own."""
        if not self._slow_count:
            self._call_later(WARNINGS_SECONDS, self._end_period)
        self._slow_count += 1
        if self._slow_count > WARNINGS_MAX:
            self._longest_seconds = max(self._longest_seconds, seconds)
        return self._slow_count <= WARNINGS_MAX

    @isolated("the log line about slow calls")
    def _end_period(self) -> None:
        left_out, longest = self._slow_count - WARNINGS_MAX, self._longest_seconds
        self._slow_count, self._longest_seconds = 0, 0.0
        if left_out > 0:
            log_warn(
                self._log,
                "more requests were slow than were logged",
                not_logged=left_out,
                longest=Duration(longest),
                period=Duration(WARNINGS_SECONDS),
            )


def stats_of(path: bytes, message: bytes, result: Result | None) -> Stats:
    """Return etcd's numbers for a call to `path`."""
    content = b"" if result is None or isinstance(result, EtcdError) else result.content
    # A large answer is not parsed again: the relevant fields are in its first piece or in its last.
    first, last = (content, content) if isinstance(content, bytes) else (content[0], content[-1])
    size = len(content) if isinstance(content, bytes) else sum(map(len, content))
    try:
        if path == RANGE_PATH:
            count = rpc_pb2.RangeResponse.FromString(last).count
            return _stats(0, len(message), count, size, rpc_pb2.RangeRequest.FromString(message))
        if path == PUT_PATH:
            return _stats(1, len(message), 0, size, rpc_pb2.PutRequest.FromString(message))
        if path == DELETE_PATH:
            count = rpc_pb2.DeleteRangeResponse.FromString(first).deleted
            return _stats(0, len(message), count, size, rpc_pb2.DeleteRangeRequest.FromString(message))
        if path == TXN_PATH:
            if result is None or isinstance(result, EtcdError):
                return Stats(0, 0, 0, 0, "")
            return _stats_of_txn(message, first.startswith(TXN_SUCCEEDED), size)
    except DecodeError, EtcdError:
        return NO_STATS  # an invalid request was refused, and has no numbers
    return NO_STATS


def _stats_of_txn(message: bytes, succeeded: bool, size: int) -> Stats:
    """Count the operations of the branch that was executed."""
    request = rpc_pb2.TxnRequest.FromString(message)
    ops = request.success if succeeded else request.failure
    return _stats(len(ops), sum(op.ByteSize() for op in ops), 0, size, request)


def _stats(request_count: int, request_size: int, response_count: int, size: int, request: object) -> Stats:
    return Stats(request_count, request_size, response_count, size, describe_request(request))
