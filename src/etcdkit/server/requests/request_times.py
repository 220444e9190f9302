"""Times of requests from submission to result, by type and outcome: etcd_server_request_duration_seconds.

A request reads the clock once at its start; the results of one turn share the second reading.
"""

from collections.abc import Callable
from typing import Final

from etcdkit.base.errors import DEADLINE_EXCEEDED, UNAVAILABLE, EtcdError
from etcdkit.server.metrics.histogram import observe_child
from etcdkit.server.metrics.source import REQUEST_BUCKETS, Histograms
from etcdkit.state.apply.applier import Result

RANGE: Final = "Range"
READONLY_TXN: Final = "ReadonlyTxn"


class RequestTimes:
    """The requests of one member that have no result yet."""

    def __init__(self, histograms: Histograms, stopwatch: Callable[[], float]) -> None:
        self._histograms = histograms
        self._stopwatch = stopwatch
        self._began: dict[int, tuple[str, float]] = {}  # by call id. Invariant: each gets `end` or `forget`.

    def begin(self, call_id: int, request_type: str) -> None:
        self._began[call_id] = (request_type, self._stopwatch())

    def end(self, results: list[tuple[int, Result]]) -> None:
        now = self._stopwatch()
        for call_id, result in results:
            began = self._began.pop(call_id, None)
            if began is not None:
                labels = (began[0], "true" if _is_success(began[0], result) else "false")
                observe_child(self._histograms, labels, REQUEST_BUCKETS, now - began[1])


def _is_success(request_type: str, result: Result) -> bool:
    """As in etcd, a proposal that is applied has succeeded, even if its result is an error."""
    if not isinstance(result, EtcdError):
        return True
    return request_type not in (RANGE, READONLY_TXN) and result.code not in (UNAVAILABLE, DEADLINE_EXCEEDED)
