"""What all connections of one server share: limits, methods, deadlines, and the flush at the end of a turn."""

from dataclasses import KW_ONLY, dataclass
from time import monotonic
from typing import TYPE_CHECKING, Any, Protocol

from etcdkit.transport.http2 import limits

if TYPE_CHECKING:
    from asyncio import AbstractEventLoop

    from etcdkit.transport.flow.budget import Budget
    from etcdkit.transport.http2.pure.server.methods import PureMethod


class SweptSession(Protocol):
    """What the endpoint needs of a session."""

    def flush(self) -> None: ...
    def maybe_drop(
        self,
        now: float,
        *,
        preface_seconds: float,
        headers_seconds: float,
        keepalive_seconds: float,
        keepalive_timeout_seconds: float,
    ) -> bool: ...


class TimedCall(Protocol):
    def end_late(self) -> None: ...


@dataclass(eq=False)
class ServerEndpoint:
    """Without an event loop, its owner calls `flush` and `expire`."""

    loop: AbstractEventLoop | None
    _: KW_ONLY
    methods: dict[bytes, PureMethod]
    hooks: Any  # see `grpc.server.GrpcServer`
    budget: Budget
    message_bytes_max: int = limits.MESSAGE_BYTES_MAX
    streams_max: int = limits.STREAMS_MAX
    streams_announced: int = limits.STREAMS_MAX
    ping_interval_min: float = 5.0
    ping_without_stream: bool = False

    def __post_init__(self) -> None:
        self.streams_announced = min(self.streams_announced, self.streams_max)
        self.connected: dict[SweptSession, None] = {}
        self.deadlines: dict[TimedCall, float] = {}
        self._dirty: dict[SweptSession, None] = {}
        self._is_flush_scheduled = False
        self._has_timer = False

    @property
    def connections(self) -> int:
        return len(self.connected)

    def sessions(self) -> list[SweptSession]:
        return list(self.connected)

    def mark_dirty(self, session: SweptSession) -> None:
        """Make sure that the session is flushed before the turn ends."""
        self._dirty[session] = None
        if not self._is_flush_scheduled and self.loop is not None:
            self._is_flush_scheduled = True
            self.loop.call_soon(self.flush)

    def cork(self) -> None:
        self._is_flush_scheduled = True

    def flush(self) -> None:
        self._is_flush_scheduled = False
        while self._dirty:
            dirty, self._dirty = self._dirty, {}
            for session in dirty:
                session.flush()

    def arm_timer(self) -> None:
        if self.deadlines and not self._has_timer and self.loop is not None:
            self._has_timer = True
            self.loop.call_later(limits.TICK_SECONDS, self._tick)

    def expire(self, now: float) -> int:
        late = [call for call, deadline in self.deadlines.items() if deadline <= now]
        for call in late:
            call.end_late()
        return len(late)

    def sweep(self, now: float, **time_limits: float) -> int:
        return sum(session.maybe_drop(now, **time_limits) for session in self.sessions())

    def _tick(self) -> None:
        self._has_timer = False
        self.expire(monotonic())
        self.arm_timer()
