"""What a peer may do on one connection: protocol violations, resets and pings. `limits` has the numbers.

Both implementations of HTTP/2 report here, and end the connection with ENHANCE_YOUR_CALM once there is a `fault`.
Nothing here runs for a regular call. The sessions count what they send, and pass that along.
"""

from time import monotonic
from typing import Final

from etcdkit.transport.http2 import limits

TOO_MANY_PINGS: Final = "too many pings"
# As the time of a ping: so long ago that the next one is allowed.
NEVER: Final = -limits.IDLE_PING_INTERVAL


def goaway_debug(reason: str) -> bytes:
    """Return the debug data of the GOAWAY. gRPC's clients recognize this text, and then ping less often."""
    return b"too_many_pings" if reason == TOO_MANY_PINGS else b""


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
    """Counts what the peer does, until that is too much."""

    def __init__(self, *, ping_interval_min: float, ping_without_stream: bool) -> None:
        self.fault = ""  # why the connection must end
        self.glitch_count = 0
        self._ping_interval_min = ping_interval_min  # 0: pings are not limited
        self._ping_without_stream = ping_without_stream
        self._glitches = _TokenBucket(limits.GLITCH_BURST, limits.GLITCH_RATE)
        self._resets = _TokenBucket(limits.RESET_BURST, limits.RESET_RATE)
        self._free_resets_used = 0
        self._pinged_at = NEVER
        self._ping_strikes = 0

    @property
    def is_suspect(self) -> bool:
        """Whether the connection gets short turns. Only `count_glitch` changes it."""
        return self._glitches.tokens < limits.GLITCH_BURST - limits.OFFENCES_FORGIVEN

    def count_glitch(self, cost: float = 1) -> None:
        """Count something that well-behaved peers rarely do."""
        self.glitch_count += 1
        self._glitches.take(cost)
        if self._glitches.tokens < 0:
            self.fault = "too many protocol offences"

    def count_reset(self, *, had_response: bool, responses: int) -> None:
        """Limit rapid resets (CVE-2023-44487).

        Each of the `responses` that the connection has begun allows one reset, which is how clients end a watch.
        If the reset has crossed the end of its stream, the call counts as one that had a response.
        """
        if had_response and self._free_resets_used < responses:
            self._free_resets_used += 1
            return
        self._resets.take(1)
        if self._resets.tokens < 0:
            self.fault = "too many resets"

    def count_ping(self, *, free_ping_at: float, has_calls: bool, is_bridged: bool) -> None:
        """Apply grpc-go's policy. Upstream serves a port with a bridge through net/http: there only a flood counts.

        The first ping after sent HEADERS or DATA is free, and clears the strikes. Go's clients send one after most
        responses, so the sessions do not report these pings. They only note the time of the last one: `free_ping_at`.
        """
        if self._ping_interval_min <= 0:
            return
        if free_ping_at > self._pinged_at:
            self._pinged_at, self._ping_strikes = free_ping_at, 0
        now = monotonic()
        distance, self._pinged_at = now - self._pinged_at, now
        is_idle = not has_calls and not self._ping_without_stream
        if distance >= (limits.IDLE_PING_INTERVAL if is_idle else self._ping_interval_min):
            return
        self._ping_strikes += 1
        if self._ping_strikes > limits.PING_STRIKES_MAX:
            if is_bridged:
                self.count_glitch()
            else:
                self.fault = TOO_MANY_PINGS
