"""Logs long waits of writes for the disk thread, with their cause.

The event loop goes on meanwhile, so such a wait is no pause (server/pauses.py), and only writes are late.
"""

import logging
from collections.abc import Callable
from typing import Final

from etcdkit.base.log import Duration, log_warn
from etcdkit.base.throttle import Throttle
from etcdkit.server.pauses import LOGGED_SECONDS, WAITING_SECONDS_MIN

SYNC: Final = "sync of the log"
NEW_SEGMENT: Final = "a new WAL segment"
# A snapshot's record in the WAL, or entries for a slow follower.
EARLIER_JOBS: Final = "earlier jobs of the disk thread"


class DiskWaits:
    """The waits of one member."""

    def __init__(self, log: logging.Logger, clock: Callable[[], float]) -> None:
        self._log = log
        self._clock = clock
        self._throttle = Throttle(LOGGED_SECONDS)

    def note(self, queued_seconds: float, write_seconds: float, has_cut: bool) -> None:
        """Tell how long a write waited behind other jobs, and how long it took itself. The longer part is named."""
        seconds = queued_seconds + write_seconds
        if seconds < WAITING_SECONDS_MIN:
            return
        if queued_seconds > write_seconds:
            work = EARLIER_JOBS
        else:
            work = NEW_SEGMENT if has_cut else SYNC
        if self._throttle.allow(self._clock(), work):
            log_warn(self._log, "writes had to wait for the disk", work=work, took=Duration(seconds))
