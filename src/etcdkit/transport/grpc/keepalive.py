"""The pings of a client's connections: they find a server that hangs without closing its connection.

    silence for `seconds` > PING > silence for `timeout_seconds` > the connection is dropped; its calls fail

Rules
  * Connections are pinged only while calls are open (unless `without_calls`), and not more often than every 10 s: etcd
    closes connections that are pinged more often than `--grpc-keepalive-min-time` (5 s), or while idle.
  * A ping outside that schedule goes with a health check, because each response resets the server's count of pings.
  * If a server finds the pings too frequent nevertheless, the time between them doubles for a while.

Upstream: grpc-go, keepalive.ClientParameters.
"""

__lazy_modules__ = ["etcdkit.transport.http2.client_interface"]  # only for annotations

from math import inf
from time import monotonic
from typing import Final

from etcdkit.base.display.reprs import describe
from etcdkit.transport.http2.client_interface import Http2Endpoint, Http2Session

# grpc-go's: shorter times between pings are raised to this one.
PING_SECONDS_MIN: Final = 10.0
TIMEOUT_SECONDS_DEFAULT: Final = 20.0
# How often connections are checked; also the precision of the times above.
CHECK_SECONDS: Final = 1.0
# Http2Session.last_error after GOAWAY(ENHANCE_YOUR_CALM).
TOO_MANY_PINGS: Final = "GOAWAY 11"
# The longer time ends after so many of its intervals: the complaint may have come from one member, or for other frames.
BACKOFF_INTERVALS: Final = 30
# Many connections may get a complaint at once. This is enough for gRPC's default of five minutes between pings.
BACKOFF_FACTOR_MAX: Final = 32
HEALTH_PATH: Final = b"/grpc.health.v1.Health/Check"


class Keepalive:
    """The settings of all connections of one client."""

    __slots__ = ("seconds", "timeout_seconds", "_without_calls", "_usual_seconds", "_backoff_until")

    def __init__(self, seconds: float, timeout_seconds: float = 0.0, *, without_calls: bool = False) -> None:
        self.seconds = max(seconds, PING_SECONDS_MIN)
        self.timeout_seconds = timeout_seconds if timeout_seconds > 0 else TIMEOUT_SECONDS_DEFAULT
        self._without_calls = without_calls
        self._usual_seconds = self.seconds
        self._backoff_until = inf

    def __repr__(self) -> str:
        return describe(self, seconds=self.seconds, timeout_seconds=self.timeout_seconds)

    @property
    def check_seconds(self) -> float:
        """The time between two calls of `check`."""
        return min(CHECK_SECONDS, self.seconds, self.timeout_seconds)

    def check(self, endpoint: Http2Endpoint) -> None:
        """Ping silent connections; drop those that did not answer. The caller has read what has arrived."""
        if monotonic() >= self._backoff_until:
            self.seconds, self._backoff_until = self._usual_seconds, inf
        if not self._without_calls and not any(session.open_streams for session in endpoint.sessions()):
            return
        _sweep(endpoint, self.seconds, self.timeout_seconds)

    def note_lost(self, session: Http2Session) -> None:
        """Ping less often if that is why the server has closed the connection."""
        if session.last_error == TOO_MANY_PINGS:
            self.seconds = min(2 * self.seconds, BACKOFF_FACTOR_MAX * self._usual_seconds)
            self._backoff_until = monotonic() + BACKOFF_INTERVALS * self.seconds


def ping_now(endpoint: Http2Endpoint) -> None:
    """Ping all connections that do not wait for the answer to a ping already."""
    _sweep(endpoint, inf, inf)  # notes the answers so far
    _sweep(endpoint, -inf, inf)


def drop_silent(endpoint: Http2Endpoint, seconds: float) -> None:
    """Drop the connections that have not answered a ping in that time."""
    _sweep(endpoint, inf, seconds)


def _sweep(endpoint: Http2Endpoint, ping_seconds: float, timeout_seconds: float) -> None:
    endpoint.sweep(
        monotonic(),
        preface_seconds=inf,
        headers_seconds=inf,
        keepalive_seconds=ping_seconds,
        keepalive_timeout_seconds=timeout_seconds,
    )


def make_keepalive(seconds: float, timeout_seconds: float, *, without_calls: bool = False) -> Keepalive | None:
    """Return the pings for a client's settings; None for a time of 0, as in etcd's client."""
    return Keepalive(seconds, timeout_seconds, without_calls=without_calls) if seconds > 0 else None
