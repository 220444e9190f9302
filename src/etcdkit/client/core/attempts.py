"""The retry budget of one call, stream or keep-alive: which failures are retried, and after which pause.

A write is retried only if it was certainly not carried out. A request that was never sent is retried until its
deadline. A quorum of the endpoints is tried before the first pause. A write that a GOAWAY has excluded counts as never
sent. A read also goes to another member once its timeout, divided by the number of endpoints, has passed; the first
response is used.

Unlike etcd's client, this one does not retry a write that was cancelled or reset (it may have been applied), goes on
with a watch that was cancelled or whose member has no leader, and ends a keep-alive that is refused for good.

Upstream: client/v3/retry.go, retry_interceptor.go, isHaltErr in client.go, recvKeepAliveLoop in lease.go.
"""

from math import inf
from typing import Final

from etcdkit.base.errors import UNAVAILABLE, EtcdError
from etcdkit.client.core.failure import NEEDS_LOGIN, Failure, classify, is_routine, timeout_error

# As in etcd's client: after so many failures on so many endpoints, a call will not succeed.
ATTEMPTS_MAX: Final = 100
# If a request is refused so often in a row, each time with a new token, other tokens will not help.
TOKENS_MAX: Final = 3
# A lease is renewed after a third of its TTL: two attempts may fail before it expires.
KEEP_ALIVES_PER_TTL: Final = 3
# As in etcd's client: the pauses before a lost stream is opened again.
WATCH_PAUSE_SECONDS: Final = 0.1
KEEP_ALIVE_PAUSE_SECONDS: Final = 0.5
# A member rounds the deadline of a call. If it reports one that is closer than this to the caller's, it is the same.
SAME_DEADLINE_SECONDS: Final = 0.1
# With less time left, the caller gets "too many requests" itself, and no timeout that hides the cause.
LIMITED_SECONDS_MIN: Final = 1.0
# Tools whose work may take long wait so long for a member's limits: 1 MB is paid for in this time at 2 kB a second.
LIMITED_SECONDS_MAX: Final = 600.0
# In addition to the time for which the member holds a refusal back.
LIMITED_PAUSE_SECONDS: Final = 0.1
# A load balancer that picks members at random then misses the leader less than once in 20,000 calls.
LEADER_ATTEMPTS_PER_MEMBER: Final = 10
PAUSE_SECONDS: Final = 0.025
ELECTION_BACKOFF_MAX: Final = 8  # the pause grows by up to this factor: waiting writes must not slow an election down
PAUSE_JITTER_FRACTION: Final = 0.10
# The pauses between attempts to connect. gRPC's grow to two minutes, which is too long for who holds a lease.
RECONNECT_SECONDS_FIRST: Final = 1.0
RECONNECT_GROWTH: Final = 1.6
RECONNECT_SECONDS_MAX: Final = 2.0

# What is attempted. READ also stands for idempotent writes.
WRITE, READ, WATCH, KEEP_ALIVE = "write", "read", "watch", "keep-alive"
# A call that its sender retries, or not: only `wait_for_limits` applies.
ONCE: Final = "once"
RETRIED: Final = frozendict(
    {
        Failure.NOT_SENT: (WRITE, READ, WATCH, KEEP_ALIVE),
        Failure.NO_LEADER: (READ, WATCH, KEEP_ALIVE),  # see also `require_leader`
        Failure.LEARNER: (WRITE, READ, WATCH, KEEP_ALIVE),
        Failure.UNAVAILABLE: (READ, WATCH, KEEP_ALIVE),
        Failure.INTERNAL: (WATCH, KEEP_ALIVE),
        Failure.TIMED_OUT: (READ, WATCH, KEEP_ALIVE),
        Failure.CANCELED: (READ, WATCH, KEEP_ALIVE),
        Failure.STALE_TOKEN: (WRITE, READ, WATCH, KEEP_ALIVE),
        Failure.AUTH_CHANGED: (WRITE, READ, WATCH, KEEP_ALIVE),
        Failure.RATE_LIMITED: (WRITE, READ, KEEP_ALIVE),
        Failure.FINAL: (),
        Failure.OTHER: (KEEP_ALIVE,),
    }
)


class Attempts:
    """`limit` counts the failures of reads and writes; watches and keep-alives have none."""

    # Most calls succeed at once, and never set these.
    needs_leader = False  # the call has `hasleader`: a member without a leader refuses it before proposing it
    is_unsent = True  # no attempt can have had an effect
    failures = 0
    refusals = 0  # those failures that were refused tokens
    _leaderless = 0  # these count against the deadline only: an election may take any number of attempts
    _unsent = 0  # these, too
    _is_read_only = False
    _limited_until = -inf
    _timeout: float | None = None

    def __init__(
        self, use: str, endpoints: int, deadline: float | None, *, can_log_in: bool, limit: int = ATTEMPTS_MAX
    ) -> None:
        self._use = use
        self.endpoints = endpoints
        self.can_log_in = can_log_in
        self._limit = limit
        self.deadline = deadline

    def require_leader(self, *, is_read_only: bool = False) -> None:
        """Fail over from a member without a leader. The only member may as well hold the write."""
        self.needs_leader = self.endpoints > 1
        self._is_read_only = is_read_only

    def wait_for_limits(self, seconds: float, now: float) -> None:
        """For so long, retry after "too many requests", each time with the whole timeout."""
        self._limited_until = now + seconds
        self._timeout = None if self.deadline is None else self.deadline - now

    def note_hedged(self) -> None:
        """An attempt has gone to several members; its error will be that of only one."""
        self.is_unsent = False

    def is_expected(self, error: EtcdError, now: float) -> bool:
        """Return whether this failure is a normal part of the call, and so not worth a warning."""
        kind = classify(error)
        if kind is Failure.RATE_LIMITED:
            return now < self._limited_until
        return self.needs_leader if kind is Failure.NO_LEADER else is_routine(error)

    def after(self, error: EtcdError, now: float, chance: float = 0.5) -> float | EtcdError:
        """Return the pause before the next attempt, or the error to raise. `chance` is a random number in [0, 1)."""
        kind = classify(error)
        left = inf if self.deadline is None else self.deadline - now
        if kind is Failure.RATE_LIMITED and now < self._limited_until:
            if self._timeout is not None:
                self.deadline = now + LIMITED_PAUSE_SECONDS + self._timeout
            return LIMITED_PAUSE_SECONDS
        if is_routine(error) and self._use in (WRITE, READ) and left > 0:
            self._unsent += 1
            return 0.0 if self._unsent == 1 else _pause_seconds(self._unsent, self.endpoints, chance)
        if kind is Failure.NO_LEADER and self.needs_leader and self._is_read_only:
            self.needs_leader = False  # serializable reads work without one
            return 0.0
        if kind is Failure.NO_LEADER and self.needs_leader:
            self._leaderless += 1
            backoff = min(self._leaderless / self.endpoints, ELECTION_BACKOFF_MAX)
            pause = backoff * _pause_seconds(self._leaderless, self.endpoints, chance)
            # An attempt that ran into the deadline would make the outcome unknown.
            return pause if left > pause + SAME_DEADLINE_SECONDS else timeout_error(error.reason or error.text)
        self.failures += 1
        self.refusals += kind in NEEDS_LOGIN
        if not error.is_unsent and kind not in (Failure.NOT_SENT, Failure.LEARNER, *NEEDS_LOGIN):
            self.is_unsent = False
        if kind is Failure.LEARNER and self.endpoints == 1:  # as upstream, whose code for it is final from 3.6 on
            kind = Failure.UNAVAILABLE if error.code == UNAVAILABLE else Failure.FINAL
        if self._use not in RETRIED[kind] or not self._has_budget(kind, left):
            return error
        if self._use == WATCH:
            return WATCH_PAUSE_SECONDS
        if self._use != KEEP_ALIVE:
            return _pause_seconds(self.failures, self.endpoints, chance)
        if left <= SAME_DEADLINE_SECONDS:
            return timeout_error(error.reason or error.text)
        return 0.0 if kind in (Failure.TIMED_OUT, *NEEDS_LOGIN) else min(KEEP_ALIVE_PAUSE_SECONDS, left / 2)

    def _has_budget(self, kind: Failure, seconds_left: float) -> bool:
        if kind is Failure.STALE_TOKEN:
            return self.can_log_in and self.refusals < TOKENS_MAX
        if self._use in (WATCH, KEEP_ALIVE):
            return self.refusals < TOKENS_MAX
        if kind is Failure.AUTH_CHANGED:
            return self.refusals < max(self._limit, TOKENS_MAX)
        if self.failures - self.refusals >= self._limit:
            return False
        if kind in (Failure.TIMED_OUT, Failure.CANCELED):
            return seconds_left > SAME_DEADLINE_SECONDS
        return kind is not Failure.RATE_LIMITED or seconds_left > LIMITED_SECONDS_MIN


def _pause_seconds(attempts: int, endpoints: int, chance: float) -> float:
    quorum = endpoints // 2 + 1
    if attempts % quorum:
        return 0.0
    return PAUSE_SECONDS * (1 + PAUSE_JITTER_FRACTION * (2 * chance - 1))


def leader_endpoints(leader_url: str, members: int) -> list[str]:
    """Return where a call for the leader goes while members answer "not leader", which has no effect.

    The leader's URL may be shared, or the leader may have changed. "" stands for the client's next endpoint.
    """
    return [leader_url, *[""] * (LEADER_ATTEMPTS_PER_MEMBER * members)]


def reconnect_seconds(rounds: int) -> float:
    """Return the pause in seconds after all endpoints have failed `rounds` times (first: 0)."""
    # Larger exponents would only overflow; the maximum is reached long before twenty.
    return min(RECONNECT_SECONDS_FIRST * RECONNECT_GROWTH ** min(rounds, 20), RECONNECT_SECONDS_MAX)
