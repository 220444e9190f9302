"""The settings and the deadline timer that the connections of one channel share."""

from collections.abc import Sequence
from dataclasses import dataclass, field
from time import monotonic
from typing import TYPE_CHECKING, Protocol

from etcdkit.transport.http2.client_interface import Http2Session
from etcdkit.transport.http2.limits import TICK_SECONDS

if TYPE_CHECKING:
    from asyncio import AbstractEventLoop

    from etcdkit.transport.grpc.client_call import ClientHooks


class TimedSession(Http2Session, Protocol):
    """A session, with the checks that its endpoint runs periodically."""

    def expire(self, now: float) -> None: ...
    def check_keepalive(self, now: float, *, seconds: float, timeout_seconds: float) -> None: ...


@dataclass(eq=False)
class PureEndpoint:
    loop: AbstractEventLoop | None
    hooks: ClientHooks
    base_headers: Sequence[tuple[bytes, bytes]]
    message_bytes_max: int
    stream_window_bytes: int
    connection_window_bytes: int
    connected: list[TimedSession] = field(default_factory=list, init=False)
    _has_timer: bool = field(default=False, init=False)

    def sessions(self) -> list[TimedSession]:
        return list(self.connected)

    def flush(self) -> None:
        for session in self.sessions():
            session.flush()

    def expire(self, now: float) -> None:
        for session in self.sessions():
            session.expire(now)

    def watch_deadlines(self) -> None:
        if self.loop is not None and not self._has_timer:
            self._has_timer = True
            self.loop.call_later(TICK_SECONDS, self._tick)

    def sweep(
        self, now: float, *, keepalive_seconds: float, keepalive_timeout_seconds: float, **server_limits: float
    ) -> None:
        for session in self.sessions():
            session.check_keepalive(now, seconds=keepalive_seconds, timeout_seconds=keepalive_timeout_seconds)

    def _tick(self) -> None:
        self._has_timer = False
        self.expire(monotonic())
