"""The pings of a client's connections: they find a server that hangs without closing its connection.

    silence for `seconds` > PING > silence for `timeout_seconds` > the connection is dropped; its calls fail

Rules
  * Connections are pinged only while calls are open (unless `without_calls`), and not more often than every 10 s: etcd
    closes connections that are pinged more often than `--grpc-keepalive-min-time` (5 s), or while idle.
  * If a server finds the pings too frequent nevertheless, the time between them doubles.

Upstream: grpc-go, keepalive.ClientParameters.
"""

from __future__ import annotations

from math import inf
from time import monotonic
from typing import Final

from etcdkit.transport.http2.client import Http2Endpoint, Http2Session

# grpc-go's: shorter times between pings are raised to this one.
PING_SECONDS_MIN: Final = 10.0
TIMEOUT_SECONDS_DEFAULT: Final = 20.0
# How often connections are checked; also the precision of the times above.
CHECK_SECONDS: Final = 1.0
# Http2Session.last_error after GOAWAY(ENHANCE_YOUR_CALM).
TOO_MANY_PINGS: Final = "GOAWAY 11"


class Keepalive:
    """The settings of all connections of one client."""

    __slots__ = ("seconds", "timeout_seconds", "_without_calls")

    def __init__(self, seconds: float, timeout_seconds: float = 0.0, *, without_calls: bool = False) -> None:
        self.seconds = max(seconds, PING_SECONDS_MIN)
        self.timeout_seconds = timeout_seconds if timeout_seconds > 0 else TIMEOUT_SECONDS_DEFAULT
        self._without_calls = without_calls

    @property
    def check_seconds(self) -> float:
        """The time between two calls of `check`."""
        return min(CHECK_SECONDS, self.seconds, self.timeout_seconds)

    def check(self, endpoint: Http2Endpoint) -> None:
        """Ping silent connections; drop those that did not answer. The caller has read what has arrived."""
        if not self._without_calls and not any(session.open_streams for session in endpoint.sessions()):
            return
        _sweep(endpoint, self.seconds, self.timeout_seconds)

    def note_lost(self, session: Http2Session) -> None:
        """Ping less often if that is why the server has closed the connection."""
        if session.last_error == TOO_MANY_PINGS:
            self.seconds *= 2


def drop_silent(endpoint: Http2Endpoint, seconds: float) -> None:
    """Ping all connections; drop those that did not answer a ping in that time. Call it twice."""
    _sweep(endpoint, 1e-9, seconds)


def _sweep(endpoint: Http2Endpoint, ping_seconds: float, timeout_seconds: float) -> None:
    endpoint.sweep(
        monotonic(),
        preface_seconds=inf,
        headers_seconds=inf,
        stall_seconds=inf,
        stall_bytes=inf,
        keepalive_seconds=ping_seconds,
        keepalive_timeout_seconds=timeout_seconds,
    )


def make_keepalive(seconds: float, timeout_seconds: float, *, without_calls: bool = False) -> Keepalive | None:
    """Return the pings for a client's settings; None for a time of 0, as in etcd's client."""
    return Keepalive(seconds, timeout_seconds, without_calls=without_calls) if seconds > 0 else None
