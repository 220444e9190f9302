"""Pauses: work that kept the event loop busy for long, so that every client had to wait.

All logic runs on one thread, so a piece of work should take a few milliseconds at most. Where work grows with the data,
its time is measured and noted here. A long one counts in the metric, and a log line names the work. But
if the process waited for a core during most of that time, the machine is the cause, and the work is not named.

Long tasks run in slices. The goal is a pause below 20 ms at one million keys, and 50 ms at five million;
`make bench ARGS="--only pauses"` measures it. These are known to take longer:

  * A disk stall during a read of the store, or during a small write. Later syncs move to a thread.
  * Many single values that are not in the page cache: in one transaction, or up to 0.2 s for watches with `prev_kv`.
  * A bulk load with large transactions, and a snapshot of five million keys.
  * With tens of thousands of leases: listing them or their keys, and becoming the leader.
  * Parsing a request with a million items or escapes.
  * CPU steal in a virtual machine.

Other tasks are no pause, but delay some requests:

  * A large deletion or a long nested transaction delays writes, linearizable reads and lease renewals. No lease expires
    for that, and heartbeats, serializable reads and watches go on.
  * Encoding the watch events of a very large revision delays later events. It also delays the next compaction, large
    deletion or long transaction, and the writes behind that.
"""

import logging
from collections.abc import Callable
from typing import Final

from etcdkit.base.log import Duration, log_warn
from etcdkit.base.loop.isolation import isolated
from etcdkit.base.throttle import Throttle
from etcdkit.server.core_wait import CoreWait
from etcdkit.server.metrics.histogram import Histogram
from etcdkit.server.metrics.source import PAUSE_BUCKETS, Histograms

# Shorter ones cannot be told from the time that a busy machine gives to other processes.
PAUSE_SECONDS: Final = 0.02
# A slow disk can make every turn long: the same work is logged at most this often, unless it gets much worse.
LOGGED_SECONDS: Final = 10.0
WORSE_FACTOR: Final = 2
# Shorter waits of the process are normal on a busy machine. This is the default interval of heartbeats.
WAITING_SECONDS_MIN: Final = 0.1
WAITING_FOR_CORE: Final = "waiting for a core"


class Pauses:
    """The pauses of one member."""

    def __init__(
        self, histograms: Histograms, log: logging.Logger, clock: Callable[[], float], core_wait: CoreWait | None = None
    ) -> None:
        self._core_wait = core_wait
        self._histograms = histograms  # those that /metrics shows
        self._log = log
        self._clock = clock
        self._throttle = Throttle(LOGGED_SECONDS)
        self._logged_seconds: dict[str, float] = {}  # by work: the pause in its last line
        self.total_seconds = 0.0  # of all pauses
        self.next_tick_at = 0.0  # loop time at which a periodic task wakes the member
        self.on_next_tick: Callable[[], None] | None = None  # called once then, so that the watchdog needs no timer

    def note(self, work: str, seconds: float, where: str = "") -> None:
        """Tell how long `work` took; only what took too long is kept. `where` names its code, for the log."""
        if seconds < PAUSE_SECONDS:
            return
        self.total_seconds += seconds
        with isolated("the report of a pause"):
            if self._core_wait is None or self._core_wait.seconds_within(seconds) < seconds / 2:
                self._report("all requests had to wait for one piece of work", work, seconds, where)
            elif seconds >= WAITING_SECONDS_MIN:
                self._report("all requests had to wait: the process waited for a core", WAITING_FOR_CORE, seconds, "")

    def _report(self, text: str, work: str, seconds: float, where: str) -> None:
        if (work,) not in self._histograms:
            self._histograms[(work,)] = Histogram(PAUSE_BUCKETS)
        self._histograms[(work,)].observe(seconds)
        is_worse = seconds >= WORSE_FACTOR * self._logged_seconds.get(work, 0.0)
        if self._throttle.allow(self._clock(), work, is_new=is_worse):
            self._logged_seconds[work] = seconds
            location = {"where": where} if where else {}
            log_warn(self._log, text, work=work, took=Duration(seconds), **location)
