"""Apply times of entries, by kind and outcome: etcd_server_apply_duration_seconds and _slow_apply_total.

The raft loop records them; /metrics reads the same histograms. Slow and failed requests are also logged, without secret
fields. Labels are etcd's: `version` is v2 or v3, `op` is the request's name as in etcd's apply code.

In an overload all requests are slow, and the text of a request costs more than to apply it. So the text is made only
for as many lines as the log's sampling lets pass. The metrics count all requests.
"""

import logging
import math
import time
from collections.abc import Callable
from typing import Final, Protocol

from etcdkit.base.errors import Compacted, EtcdError
from etcdkit.base.log import SAMPLED_FIRST, Duration, log_warn
from etcdkit.base.varint import encode_varint
from etcdkit.pb.raft_values import Entry
from etcdkit.server.metrics.histogram import Histogram
from etcdkit.server.metrics.source import APPLY_BUCKETS, Histograms
from etcdkit.state.apply.applier import Result
from etcdkit.state.mvcc.answer import Answer
from etcdkit.state.request import proposal as kinds
from etcdkit.state.request.redacted_text import describe_entry

OPERATIONS: Final = frozendict({
    kinds.RANGE: "Range",
    kinds.PUT: "Put",
    kinds.DELETE_RANGE: "DeleteRange",
    kinds.TXN: "Txn",
    kinds.COMPACTION: "Compaction",
    kinds.LEASE_GRANT: "LeaseGrant",
    kinds.LEASE_REVOKE: "LeaseRevoke",
    kinds.ALARM: "Alarm",
    kinds.LEASE_CHECKPOINT: "LeaseCheckpoint",
    kinds.AUTH_ENABLE: "AuthEnable",
    kinds.AUTH_DISABLE: "AuthDisable",
    kinds.AUTHENTICATE: "Authenticate",
    kinds.AUTH_STATUS: "AuthStatus",
    kinds.AUTH_USER_ADD: "AuthUserAdd",
    kinds.AUTH_USER_DELETE: "AuthUserDelete",
    kinds.AUTH_USER_GET: "AuthUserGet",
    kinds.AUTH_USER_CHANGE_PASSWORD: "AuthUserChangePassword",
    kinds.AUTH_USER_GRANT_ROLE: "AuthUserGrantRole",
    kinds.AUTH_USER_REVOKE_ROLE: "AuthUserRevokeRole",
    kinds.AUTH_USER_LIST: "AuthUserList",
    kinds.AUTH_ROLE_LIST: "AuthRoleList",
    kinds.AUTH_ROLE_ADD: "AuthRoleAdd",
    kinds.AUTH_ROLE_DELETE: "AuthRoleDelete",
    kinds.AUTH_ROLE_GET: "AuthRoleGet",
    kinds.AUTH_ROLE_GRANT_PERMISSION: "AuthRoleGrantPermission",
    kinds.AUTH_ROLE_REVOKE_PERMISSION: "AuthRoleRevokePermission",
    kinds.CLUSTER_VERSION_SET: "ClusterVersionSet",
    kinds.CLUSTER_MEMBER_ATTR_SET: "ClusterMemberAttrSet",
    kinds.DOWNGRADE_INFO_SET: "DowngradeInfoSet",
})  # fmt: skip


class Applied(Protocol):
    """The applier: kind and v2 method of the last applied entry."""

    applied_kind: int
    applied_method: str


class _LineLimit:
    """Allows SAMPLED_FIRST lines in a second, which begins with the first of them."""

    def __init__(self, clock: Callable[[], float]) -> None:
        self._clock = clock
        self._ends_at = -math.inf
        self._count = 0

    def take(self) -> bool:
        now = self._clock()
        if now >= self._ends_at:
            self._ends_at, self._count = now + 1.0, 0
        self._count += 1
        return self._count <= SAMPLED_FIRST


class ApplyTimes:
    """Durations by (kind, v2 method, success)."""

    def __init__(
        self,
        histograms: Histograms,
        applied: Applied,
        *,
        slow_seconds: float,
        log: logging.Logger,
        clock: Callable[[], float] = time.monotonic,
    ) -> None:
        self._applied = applied
        self._histograms = histograms  # those that /metrics shows
        self._by_kind: dict[tuple[int, str, bool], Histogram] = {}
        self._last_key = (0, "", False)
        self._last: Histogram | None = None  # that of `_last_key`; entries of one kind come in long runs
        self._slow_seconds = slow_seconds  # --warning-apply-duration
        self._log = log
        self._slow_lines = _LineLimit(clock)
        self._failure_lines = _LineLimit(clock)
        self.slow_total = 0

    def note(self, is_good: bool, seconds: float) -> bool:
        """Record the last applied entry; return whether to log it. See server.consensus.interfaces.Stopwatch."""
        self.add(self._applied.applied_kind, self._applied.applied_method, is_good, seconds)
        return seconds > self._slow_seconds or not is_good

    def add(self, kind: int, method: str, is_good: bool, seconds: float) -> None:
        """Record one entry. `kind` is 0 if it had no request; `method` is used for v2 requests only."""
        if not kind:
            return
        key = (kind, method if kind == kinds.V2 else "", is_good)
        histogram = self._last if key == self._last_key else self._by_kind.get(key)
        if histogram is None:
            histogram = self._by_kind[key] = self._add_histogram(*key)
        self._last_key, self._last = key, histogram
        histogram.observe(seconds)

    def tell(self, entry: Entry, result: Result | None, seconds: float) -> None:
        """Log an entry that was slow or failed. The text is made only here, because that takes time."""
        if not self._applied.applied_kind:
            return
        if seconds > self._slow_seconds and self.count_slow():
            self.tell_slow(request=describe_entry(entry.data), result=result, seconds=seconds)
        if isinstance(result, EtcdError) and not isinstance(result, Compacted) and self._failure_lines.take():
            took, request = Duration(seconds), describe_entry(entry.data)
            log_warn(
                self._log, "failed to apply request", took=took, request=request, response="", error=_text_of(result)
            )

    def count_slow(self) -> bool:
        """Count a slow request; return whether to log it with `tell_slow`."""
        self.slow_total += 1
        return self._slow_lines.take()

    def tell_slow(
        self, *, request: str, result: Result | None, seconds: float, prefix: str = "", response: str | None = None
    ) -> None:
        """Log a slow request. By default, the logged `response` is the size of the answer."""
        fields: dict[str, object] = {}
        if isinstance(result, EtcdError):
            fields["error"] = _text_of(result)
        elif result is not None and response is None:
            response = f"size:{answer_size(result)}"
        log_warn(
            self._log,
            "apply request took too long",
            took=Duration(seconds),
            expected_duration=Duration(self._slow_seconds),
            prefix=prefix,
            request=request,
            response=response or "",
            **fields,
        )

    def _add_histogram(self, kind: int, method: str, is_good: bool) -> Histogram:
        version, operation = ("v2", method) if kind == kinds.V2 else ("v3", OPERATIONS[kind])
        labels = (version, operation, "true" if is_good else "false")
        return self._histograms.setdefault(labels, Histogram(APPLY_BUCKETS))


def answer_size(answer: Answer) -> int:
    """Return the size of an answer at the end of apply: its header has only the revision."""
    return answer.size + 3 + len(encode_varint(answer.revision))


def _text_of(error: EtcdError) -> str:
    """Return the error text as etcd's apply code has it, without the prefix that the API adds later."""
    return error.text.removeprefix("etcdserver: ") if error.text.startswith("etcdserver: mvcc: ") else error.text
