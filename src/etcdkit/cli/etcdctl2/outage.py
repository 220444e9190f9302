"""Says on standard error that the member of a watch has no leader, or hangs.

Such a member keeps the watch open, and sends nothing. So a thread asks for its /health.
"""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import contextmanager
from threading import Event, Thread
from time import monotonic
from typing import Final

from etcdkit.admin.http import HttpMessage, Limits, NoResponse, exchange
from etcdkit.base.errors import EtcdError, NoLeader
from etcdkit.base.urls import parse_url
from etcdkit.cli.etcdctl.outage import QUIET_SECONDS, OutageNotice
from etcdkit.cli.etcdctl2.client import ClientV2
from etcdkit.cli.etcdctl2.session import V2Session

PERIOD_SECONDS: Final = 15.0
# Longer than a member's own limit for the read behind /health.
ANSWER_SECONDS: Final = 30.0
# An alarm would hide the missing leader, and each question would be a warning in the member's log.
_HEALTH: Final = "/health?exclude=NOSPACE&exclude=CORRUPT"
_NO_LEADER: Final = b"RAFT NO LEADER"


@contextmanager
def reporting_outages(session: V2Session, client: ClientV2, activity: str) -> Iterator[None]:
    notice = OutageNotice(activity, 0.0, limit_seconds=None)
    is_over = Event()

    def check_regularly() -> None:
        seconds = QUIET_SECONDS
        while not is_over.wait(seconds):
            notice.note(_find_fault(session, client))
            seconds = PERIOD_SECONDS

    Thread(target=check_regularly, daemon=True).start()
    try:
        yield
    finally:
        is_over.set()


def _find_fault(session: V2Session, client: ClientV2) -> EtcdError | None:
    """Ask the first member that can be reached, as the watch does. Without one, the watch itself fails."""
    for endpoint in client.endpoints_in_turn:
        url, now = parse_url(endpoint), monotonic()
        message = HttpMessage("GET", url.path.rstrip("/") + _HEALTH)
        limits = Limits(head=now + ANSWER_SECONDS, whole=now + ANSWER_SECONDS, dial=now + session.dial_seconds)
        try:
            answer = exchange(url, message, limits=limits, tls=session.tls)
        except TimeoutError:
            return EtcdError(f"no answer in time from {url.host}")
        except NoResponse:
            continue
        return NoLeader() if _NO_LEADER in answer.body else None
    return None
