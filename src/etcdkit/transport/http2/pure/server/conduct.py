"""What a client may do on one connection: protocol violations, resets, pings and silence. See `http2.limits`."""

from __future__ import annotations

from time import monotonic
from typing import TYPE_CHECKING, Final

from h2.exceptions import DenialOfServiceError

from etcdkit.transport.http2 import limits
from etcdkit.transport.http2.pure import frames

if TYPE_CHECKING:
    from etcdkit.transport.http2.pure.server.endpoint import ServerEndpoint

TOO_MANY_PINGS: Final = "too many pings"


class _TokenBucket:
    def __init__(self, burst: float, rate: float) -> None:
        self.tokens = self._burst = burst
        self._rate = rate
        self._filled_at = monotonic()

    def take(self, cost: float) -> None:
        now = monotonic()
        self.tokens = min(self._burst, self.tokens + (now - self._filled_at) * self._rate) - cost
        self._filled_at = now


class Conduct:
    """Counts what the client does; `check` raises once that is too much."""

    def __init__(self, endpoint: ServerEndpoint) -> None:
        self._endpoint = endpoint
        self._fault = ""
        self._glitches = _TokenBucket(limits.GLITCH_BURST, limits.GLITCH_RATE)
        self._resets = _TokenBucket(limits.RESET_BURST, limits.RESET_RATE)
        self._free_resets = 0  # responses begun, less the resets that they allowed
        self.free_window_updates = limits.WINDOW_UPDATES_FREE
        self._pinged_at = -limits.IDLE_PING_INTERVAL
        self._ping_strikes = 0
        self._is_ping_forgiven = False

    @property
    def is_suspect(self) -> bool:
        return self._glitches.tokens < limits.GLITCH_BURST - limits.OFFENCES_FORGIVEN

    def check(self) -> None:
        if self._fault:
            raise DenialOfServiceError(self._fault)

    def count_glitch(self, cost: float = 1) -> None:
        """Count something that well-behaved clients rarely do."""
        self._endpoint.glitches += 1
        self._glitches.take(cost)
        if self._glitches.tokens < 0:
            self._fault = "too many protocol offences"

    def count_frame(self, frame: bytes) -> None:
        kind, flags = frame[3], frame[4]
        if kind == frames.WINDOW_UPDATE:
            self.free_window_updates -= 1
            is_glitch = self.free_window_updates < 0
        elif kind == frames.DATA:
            is_glitch = len(frame) == frames.HEADER_BYTES and not flags & frames.END_STREAM
        elif kind == frames.SETTINGS:
            is_glitch = not flags & frames.ACK
        else:
            is_glitch = kind == frames.PRIORITY or kind > frames.CONTINUATION
        if is_glitch:
            self.count_glitch()

    def count_reset(self, *, had_response: bool) -> None:
        """Limit rapid resets (CVE-2023-44487). Each response allows one reset, which is how clients end a watch."""
        if had_response and self._free_resets:
            self._free_resets -= 1
            return
        self._resets.take(1)
        if self._resets.tokens < 0:
            self._fault = "too many resets"

    def count_ping(self, *, has_calls: bool, is_bridged: bool) -> None:
        """Apply grpc-go's policy. Upstream serves a port with a bridge through net/http: there only a flood counts."""
        endpoint, now = self._endpoint, monotonic()
        distance, self._pinged_at = now - self._pinged_at, now
        if self._is_ping_forgiven or endpoint.ping_interval_min <= 0:
            self._is_ping_forgiven = False
            self._ping_strikes = 0
            return
        is_idle = not has_calls and not endpoint.ping_without_stream
        if distance >= (limits.IDLE_PING_INTERVAL if is_idle else endpoint.ping_interval_min):
            return
        self._ping_strikes += 1
        if self._ping_strikes > limits.PING_STRIKES_MAX:
            if is_bridged:
                self.count_glitch()
            else:
                self._fault = TOO_MANY_PINGS

    def note_response(self) -> None:
        self._is_ping_forgiven = True
        self._free_resets += 1

    def note_data_sent(self) -> None:
        self._is_ping_forgiven = True
        self.free_window_updates += limits.WINDOW_UPDATES_PER_DATA
