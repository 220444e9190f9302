"""Says on standard error that the member of a watch has no leader, or hangs.

Such a member keeps the watch open, and sends nothing. So a thread asks for its /health.
"""

from collections.abc import Iterator
from contextlib import contextmanager
from threading import Event, Thread
from typing import Final

from etcdkit.cli.common.outage import QUIET_SECONDS, OutageNotice
from etcdkit.cli.etcdctl2.client import ClientV2

PERIOD_SECONDS: Final = 15.0
# Longer than a member's own limit for the read behind /health.
ANSWER_SECONDS: Final = 30.0


@contextmanager
def reporting_outages(client: ClientV2, activity: str) -> Iterator[None]:
    notice = OutageNotice(activity, 0.0, limit_seconds=None)
    is_over = Event()

    def check_regularly() -> None:
        seconds = QUIET_SECONDS
        while not is_over.wait(seconds):
            notice.note(client.find_fault(ANSWER_SECONDS))
            seconds = PERIOD_SECONDS

    Thread(target=check_regularly, daemon=True).start()
    try:
        yield
    finally:
        is_over.set()
