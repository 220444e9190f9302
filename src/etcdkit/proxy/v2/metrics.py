"""The metrics of the v2 proxy: etcd_proxy_*, and those of the process. Upstream: server/proxy/httpproxy/metrics.go."""

from collections import Counter
from typing import Final

from etcdkit.server.metrics.histogram import exponential_buckets, observe_child
from etcdkit.server.metrics.source import Histograms, Labels
from etcdkit.server.metrics.text_format import MetricsPage, build_family

# 0.5 ms to 2 s.
HANDLING_BUCKETS: Final = exponential_buckets(0.0005, 2, 13)
# Methods that are counted by name. A client may invent others, and each would take memory permanently.
METHODS: Final = frozenset({"GET", "HEAD", "POST", "PUT", "PATCH", "DELETE", "OPTIONS", "TRACE"})
OTHER_METHOD: Final = "other"

# Why a request was dropped.
ZERO_ENDPOINTS: Final = "zero_endpoints"
FAILED_SENDING: Final = "failed_sending_request"
FAILED_GETTING: Final = "failed_getting_response"


class RequestCounts:
    """Counts of requests, by method and outcome."""

    def __init__(self) -> None:
        self._requests: Counter[Labels] = Counter()
        self._handled: Counter[Labels] = Counter()
        self._dropped: Counter[Labels] = Counter()
        self._handling_seconds: Histograms = {}
        self._page = MetricsPage()

    def count_request(self, method: str) -> None:
        self._requests[(_label(method),)] += 1

    def count_handled(self, method: str, status: int, seconds: float) -> None:
        """Count a request that a member has answered, `seconds` after it arrived."""
        label = _label(method)
        self._handled[label, str(status)] += 1
        observe_child(self._handling_seconds, (label,), HANDLING_BUCKETS, seconds)

    def count_dropped(self, method: str, reason: str) -> None:
        self._dropped[_label(method), reason] += 1

    def text(self) -> bytes:
        """Return the body of /metrics."""
        counters = (
            ("requests_total", "Requests that came in.", self._requests, ()),
            ("handled_total", "Requests that a member answered.", self._handled, ("code",)),
            ("dropped_total", "Requests, or attempts, that failed at the proxy.", self._dropped, ("proxying_error",)),
        )
        families = [
            build_family(f"etcd_proxy_{name}", "counter", text, counts, ("method", *labels))
            for name, text, counts, labels in counters
        ]
        name, text = "etcd_proxy_handling_duration_seconds", "Time until a member answered."
        return self._page.text([*families, build_family(name, "histogram", text, self._handling_seconds, ("method",))])


def _label(method: str) -> str:
    return method if method in METHODS else OTHER_METHOD
