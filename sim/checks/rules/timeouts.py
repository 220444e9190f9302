"""Timeouts of linearizable reads. Simulated clients give up by themselves, so they would not miss one.

Rules
  * A read waits no longer than the timeout for its round to begin, and a round no longer for its end.
  * No read times out earlier.
"""

from etcdkit.server.requests.read_index import Read
from sim.checks.rules.expiry import TOLERANCE_SECONDS
from sim.checks.rules.member import ObservedMember
from sim.workloads.requests import ClientOperation


class TimeoutRules:
    """See the top of the file."""

    def __init__(self, member: ObservedMember) -> None:
        self._member = member
        self._timeout_seconds = member.server.settings.request_timeout_seconds
        self._seen_at: dict[Read, float] = {}  # those without a round

    def check_waiting(self) -> None:
        """Call it each time that the member has looked for reads that have timed out."""
        server = self._member.server
        queue, now = server.reads._queue, server.environment.loop.time()
        self._seen_at = {read: self._seen_at.get(read, now) for read in queue._gathering}
        oldest = min([*self._seen_at.values(), *[each.began for each in queue._rounds]], default=now)
        if now - oldest > self._timeout_seconds + TOLERANCE_SECONDS:
            self._member.fail(f"has let a read wait for {now - oldest:.3f} s")

    def check_timed_out(self, read: ClientOperation) -> None:
        seconds = (self._member.context.schedule.now - read.asked_at) * self._member.clock_rate
        if seconds < self._timeout_seconds - TOLERANCE_SECONDS:
            self._member.fail(f"lets a read time out after {seconds:.3f} s: {read}")
