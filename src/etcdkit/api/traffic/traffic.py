"""The traffic of a member's clients: the one place that the requests of all APIs pass.

    v3/interceptors/traffic.py (gRPC, JSON gateway, dashboard)  >  Traffic  >  load.py    what `top` shows
    v2/traffic.py                                                              limits.py  requests and bytes a second
                                                                               audit.py   one line for each request

Without limits and an audit log, a request costs one countdown, and only the few that are picked get a `Visit`. All of
this happens before a proposal or after its result: what an entry does never depends on it.
"""

from collections.abc import Callable

from etcdkit.api.traffic.audit import AuditLog
from etcdkit.api.traffic.limits import ClientLimits
from etcdkit.api.traffic.load import LARGE_BYTES, RecentLoad, RequestSampler
from etcdkit.api.traffic.visit import LoadRow, Visit


class Traffic:
    """Load, limits and audit log of one member."""

    def __init__(
        self, clock: Callable[[], float], limits: ClientLimits | None = None, audit: AuditLog | None = None
    ) -> None:
        self.sampler = RequestSampler()
        self.event_sampler = RequestSampler()
        self.load = RecentLoad(clock)
        self.limits = limits
        self.audit = audit
        self.sees_all = limits is not None or audit is not None  # whether each request needs a visit
        self.is_v2_protected: Callable[[], bool] = lambda: True  # the v2 API sets it when it is loaded
        self._second = 0

    def maybe_admit(self, visit: Visit, size: int, is_exempt: bool) -> bool:
        """Return whether a request of `size` bytes is within its client's limits."""
        return is_exempt or self.limits is None or self.limits.maybe_admit(visit, size)

    def count(self, visit: Visit, space: str, key: bytes, size: int, *, is_write: bool, is_refused: bool) -> None:
        """Count a request that has a weight."""
        request = visit.counted = LoadRow()
        request.requests, request.writes, request.refused = 1, int(is_write), int(is_refused)
        request.bytes_received = size
        visit.rows = self.load.count((visit.address, visit.name), space, key, request, visit.weight)

    def _uncount(self, visit: Visit) -> None:
        if visit.rows is not None and visit.counted is not None:
            for row in visit.rows:
                row.add(visit.counted, -visit.weight)

    def count_answer(self, visit: Visit, size: int) -> None:
        """If it is large, its request counts exactly once, whether it was picked as a sample or not."""
        if size >= LARGE_BYTES and visit.weight != 1:
            self._uncount(visit)
            visit.weight = 1
            visit.count()
        if visit.rows is not None:
            for row in visit.rows:
                row.bytes_sent += size * visit.weight
        if self.limits is not None:
            self.limits.charge(visit, size)

    def tick(self, now: float) -> None:
        """Call it a few times a second."""
        if int(now) != self._second:
            self._second = int(now)
            self.sampler.reset()
            self.event_sampler.reset()
        if self.audit is not None:
            self.audit.file.report_drops(now)
