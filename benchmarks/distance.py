"""Three members with 5 ms between them, one way: the latency of a request counts its round trips.

Each member announces the port of a relay, which holds all bytes back in both directions. The client has no delay, and
sends one request at a time.
"""

import signal
import statistics
import time
from typing import Final

from benchmarks import messages
from benchmarks.cluster import running_cluster
from benchmarks.member import Contender, Member
from benchmarks.real import cost_row
from benchmarks.requests import REVISION_FIRST
from benchmarks.scenario import CHECK_SECONDS_MAX, Sample, Workbench, asking, check_equal, revision_of

DELAY_SECONDS: Final = 0.005
REQUESTS: Final = 200
GET: Final = messages.RANGE_PATH, messages.range_one(serializable=False)
PUT: Final = messages.PUT_PATH, messages.put()


class Distance:
    """See the top of the file."""

    rounds_max = None
    rows = (
        cost_row("distance-follower", "5 ms between members: get at a follower, p50", "ms", 0.55),
        cost_row("distance-leader", "5 ms between members: get at the leader, p50", "ms", 1.0),
        cost_row("distance-put", "5 ms between members: put at the leader, p50", "ms", 1.0),
        cost_row("distance-hung", "5 ms between members: get at the leader while a follower hangs, p99", "ms", 1.0),
    )

    def measure(self, bench: Workbench, contender: Contender) -> dict[str, Sample]:
        count = bench.count(REQUESTS)
        with bench.fresh_folder() as folder, running_cluster(contender, folder, delay_seconds=DELAY_SECONDS) as cluster:
            leader = cluster.leader
            followers = [member for member in cluster.members if member is not leader]
            puts = time_calls(leader, *PUT, count)
            check_equal("revisions", expected=REVISION_FIRST + count, found=revision_of(leader))
            usual = time_calls(followers[0], *GET, count), time_calls(leader, *GET, count), puts
            beside_hung = []
            for follower in followers:  # each in turn, since the leader may prefer one
                follower.process.send_signal(signal.SIGSTOP)
                try:
                    beside_hung += time_calls(leader, *GET, count)
                finally:
                    follower.process.send_signal(signal.SIGCONT)
                cluster.check_agreement()
        values = [*map(statistics.median, usual), statistics.quantiles(beside_hung, n=100, method="inclusive")[98]]
        return {row.name: Sample(value=value) for row, value in zip(self.rows, values, strict=True)}


def time_calls(member: Member, path: bytes, request: bytes, count: int) -> list[float]:
    """Return the milliseconds of each call."""
    times = []
    with asking(member) as channel:
        for _ in range(count):
            began = time.perf_counter()
            channel.unary(path, request, CHECK_SECONDS_MAX)
            times.append((time.perf_counter() - began) * 1e3)
    return times
