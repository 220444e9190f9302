"""Says on standard error that a command cannot reach its cluster, and why. Otherwise it would look idle."""

from __future__ import annotations

from collections.abc import Callable
from time import monotonic
from typing import Final

from etcdkit.base.errors import EtcdError
from etcdkit.cli.common.output import print_error
from etcdkit.client.core.failure import Failure, classify, status_text

# A failover or a quick restart is not worth a line.
QUIET_SECONDS: Final = 3.0
# For one outage. A proxy may put a new port or time into each of its errors.
REASONS_MAX: Final = 20


class OutageNotice:
    """Names each reason once in an outage. `note` is for a client's `on_attempt`."""

    def __init__(self, activity: str, clock: Callable[[], float] = monotonic) -> None:
        self._activity = activity
        self._clock = clock
        self._began_at: float | None = None
        self._reasons: set[str] = set()

    def note(self, error: EtcdError | None) -> None:
        if error is None:
            self._end()
            return
        if self._began_at is None:
            self._began_at = self._clock()
        # A member has waited for a leader before it ends a stream.
        is_due = classify(error) is Failure.NO_LEADER or self._clock() >= self._began_at + QUIET_SECONDS
        reason = error.reason or status_text(error.text)
        if is_due and reason not in self._reasons and len(self._reasons) < REASONS_MAX:
            self._reasons.add(reason)
            print_error(f"{self._activity} is interrupted ({reason}); retrying\n")

    def _end(self) -> None:
        if self._reasons:
            print_error(f"{self._activity} has resumed\n")
        self._reasons.clear()
        self._began_at = None
