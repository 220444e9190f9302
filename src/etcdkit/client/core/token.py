"""The token of one client, and every reason to drop it.

After a restore, upstream etcd lets each call wait until its log has reached the index in the token, maybe for ever. So
a token is dropped not only when it is refused, but also at the signs of a restore: outages and long silences.
"""

from typing import Final

from etcdkit.client.core.failure import NEEDS_LOGIN, Failure

# A restore is assumed to take at least so long.
UNANSWERED_SECONDS: Final = 10.0


class Token:
    """Threads and tasks share it. Each names the token that it has `used`, so that it drops no newer one."""

    def __init__(self, token: bytes | None, now: float, *, can_log_in: bool = True) -> None:
        self.token = token  # None: a login is needed. b"": authentication is off, or there is no user.
        self._can_log_in = can_log_in
        self._answered_at = now

    def note_login(self, token: bytes | None) -> None:
        self.token = token

    def note_answer(self, now: float) -> None:
        self._answered_at = now

    def note_failure(self, used: bytes, kind: Failure, now: float) -> None:
        if kind in NEEDS_LOGIN or (kind is Failure.TIMED_OUT and self._is_unanswered(now)):
            self.drop(used)

    def note_connected(self, used: bytes | None, now: float, *, after_outage: bool, is_only: bool) -> None:
        """`after_outage`: no member could be reached. `is_only`: a call has made its only connection."""
        if used and (after_outage or (is_only and self._is_unanswered(now))):
            self.drop(used)

    def drop(self, used: bytes | None) -> None:
        if self._can_log_in and used == self.token:
            self.token = None

    def _is_unanswered(self, now: float) -> bool:
        return now > self._answered_at + UNANSWERED_SECONDS
