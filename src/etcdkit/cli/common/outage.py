"""Says on standard error that a command cannot reach its cluster, and why. Otherwise it would look idle.

Each new cause gets a line, which is repeated once a minute. `watch`, `lock`, `elect`, `make-mirror` and `snapshot save
FILE` begin after --dial-timeout, or after 3 s if they have lost a connection. Other commands begin once they outlast
--command-timeout, or after 30 s. `doctor` reports only its result, and `dashboard` names the cause on its page.

After a timeout, etcdctl asks a member whether it has a leader, which takes up to 2 s more. API 2's watches ask
`/health` for that, after 3 s and then every 15 s.
"""

__lazy_modules__ = ["etcdkit.client.rpc.aio", "etcdkit.client.rpc.client"]

from collections.abc import Callable
from time import monotonic
from typing import Final

from etcdkit.base.errors import EtcdError
from etcdkit.base.throttle import Throttle
from etcdkit.cli.common.output import print_error
from etcdkit.client.core.failure import Failure, classify, status_text
from etcdkit.client.rpc.aio import AsyncRpcClient
from etcdkit.client.rpc.client import RpcClient

# A failover or a quick restart is not worth a line.
QUIET_SECONDS: Final = 3.0
# A command with a time limit names the cause when it ends. It speaks earlier only if the limit is longer than this.
LIMITED_QUIET_SECONDS_MAX: Final = 30.0
# Some of its calls have no limit. One that outlasts the limit by so long is such a call.
OVERDUE_SECONDS: Final = 1.0
REPEAT_SECONDS: Final = 60.0
# For one outage. A proxy may put a new port or time into each of its errors.
REASONS_MAX: Final = 20
# A port with TLS closes a plain connection without a word. So does a load balancer that has no member left.
_CLOSED_REASONS: Final = ("no etcd answers", "EOF", "connection reset")
_SCHEME_HINT: Final = "; if it uses TLS, write https://"


class OutageNotice:
    """Names each new reason of an outage, and repeats the last one once a minute.

    Without `limit_seconds`, a cluster that has never answered is reported after `dial_seconds`.
    """

    def __init__(
        self, activity: str, dial_seconds: float, *, limit_seconds: float | None, clock: Callable[[], float] = monotonic
    ) -> None:
        self._activity = activity
        self._has_time_limit = limit_seconds is not None
        self._quiet_seconds = QUIET_SECONDS
        if limit_seconds is not None:
            self._quiet_seconds = min(limit_seconds + OVERDUE_SECONDS, LIMITED_QUIET_SECONDS_MAX)
        self._clock = clock
        self._quiet_until = None if self._has_time_limit else clock() + dial_seconds
        self._has_answered = False
        self._throttle = Throttle(REPEAT_SECONDS)
        self._reasons: set[str] = set()
        self._tls_addresses: set[str] = set()
        self._leaderless: set[str] = set()

    def follow(self, client: RpcClient | AsyncRpcClient) -> None:
        self._tls_addresses = {endpoint.shown for endpoint in client.endpoints if client.uses_tls(endpoint)}
        client.on_attempt = self.note
        client.on_no_leader = self._note_no_leader

    def note(self, error: EtcdError | None) -> None:
        if error is None:
            self._end()
            return
        now = self._clock()
        if self._quiet_until is None:
            self._quiet_until = now + self._quiet_seconds
        # A member has waited for a leader before it ends a stream.
        has_waited = classify(error) is Failure.NO_LEADER and not self._has_time_limit
        if now < self._quiet_until and not has_waited:
            return
        reason = error.reason or status_text(error.text)
        is_new = reason not in self._reasons and len(self._reasons) < REASONS_MAX
        if is_new:
            self._reasons.add(reason)
        if not self._throttle.allow(now, is_new=is_new):
            return
        is_plain = reason.rpartition(": ")[2] not in self._tls_addresses
        hint = _SCHEME_HINT if is_plain and not self._has_answered and reason.startswith(_CLOSED_REASONS) else ""
        print_error(f"{self._activity} is interrupted ({reason}{hint}); retrying\n")

    def _note_no_leader(self, address: str) -> None:
        if address not in self._leaderless:
            self._leaderless.add(address)
            print_error(f"The member at {address} has no leader: it cannot reach a quorum. Run `etcdctl doctor`.\n")

    def _end(self) -> None:
        if self._reasons:
            print_error(f"{self._activity} has resumed\n")
        self._reasons.clear()
        self._has_answered = True
        self._quiet_until = None
