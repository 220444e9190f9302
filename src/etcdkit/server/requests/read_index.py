"""Queue of linearizable reads: one ReadIndex round confirms all reads that waited for it (Raft thesis, 6.4).

    gathering --(turn ends)--> round in flight --(leader confirmed)--> waits for its index --(applied)--> answered

Rules
  * A read can join a round only before the round starts: a confirmation must not serve a read that came later.
  * If there is no response (it is lost or late, or the leader failed), the round is retried with a new context: none
    is used twice (etcd issue 20418). The response to any attempt confirms the round, because all began after its reads.
  * While the maximum number of rounds is unanswered, new reads wait: the next round serves them all.
  * No read waits longer than the timeout, even if there is no leader and so no round can start.
"""

from typing import Any, Final

from etcdkit.state.request.auth_info import AuthInfo

# With only one, new reads would wait until it is answered before their own round starts. With many, there would be a
# round of heartbeats for every few reads.
ROUNDS_UNANSWERED_MAX: Final = 2
# The kind of a read that waits only for the confirmation, and not until its index is applied.
QUORUM_ONLY: Final = -1


class Read:
    """One waiting read. `kind`, `request` and `auth_info` are as for proposals; READ_INDEX has no request."""

    __slots__ = ("call_id", "kind", "request", "auth_info", "bytes_max")

    def __init__(
        self, call_id: int, kind: int, request: Any, auth_info: AuthInfo | None = None, bytes_max: int = 0
    ) -> None:
        self.call_id = call_id
        self.kind = kind
        self.request = request
        self.auth_info = auth_info
        self.bytes_max = bytes_max  # of its response; 0: no limit


class Round:
    __slots__ = ("reads", "began", "asked_at", "deadline", "contexts", "needs_retry", "index")

    def __init__(self, reads: list[Read], asked_at: float, deadline: float) -> None:
        self.reads = reads
        self.began = asked_at
        self.asked_at = asked_at
        self.deadline = deadline
        self.contexts: list[bytes] = []  # of all attempts
        self.needs_retry = False
        self.index: int | None = None  # must be applied before the reads are answered; None until confirmed


class ReadQueue:
    """The rounds of this member, oldest first."""

    def __init__(self) -> None:
        self._late_answers = 0
        self._gathering: list[Read] = []
        # (deadline, how many of the first gathering reads it covers), both ascending. Only used while no round starts.
        self._gathering_deadlines: list[tuple[float, int]] = []
        self._rounds: list[Round] = []
        self._unanswered: list[Round] = []  # Invariant: the rounds without an index.
        self.ready_since = 0.0  # start time of the oldest round that the last `take_ready` returned

    def add(self, read: Read) -> bool:
        """Add a read; return whether it is the first that waits, so that a round must be started."""
        self._gathering.append(read)
        return len(self._gathering) == 1

    @property
    def wants_round(self) -> bool:
        """Whether a round should be started now."""
        if self._gathering and len(self._unanswered) < ROUNDS_UNANSWERED_MAX:
            return True
        return self._find_retry() is not None

    def _find_retry(self) -> Round | None:
        for waiting in self._unanswered:
            if waiting.needs_retry:
                return waiting
        return None

    def start_round(self, context: bytes, now: float, deadline: float) -> None:
        """Record an attempt with this `context`: a retry, or a new round with all gathering reads."""
        started = self._find_retry()
        if started is None:
            started = Round(self._gathering, now, deadline)
            self._gathering = []
            self._gathering_deadlines.clear()
            self._rounds.append(started)
            self._unanswered.append(started)
        started.contexts.append(context)
        started.asked_at = now
        started.needs_retry = False

    def retry_unanswered(self, asked_before: float) -> None:
        """Ask for a retry of the rounds whose last attempt began before this time."""
        for waiting in self._unanswered:
            if waiting.asked_at < asked_before:
                waiting.needs_retry = True

    @property
    def late_answers(self) -> int:
        """Responses that no round waited for any more: etcd_server_slow_read_indexes_total."""
        return self._late_answers

    def confirm(self, context: bytes, index: int) -> list[Read]:
        """The leader confirmed this round. Remove and return its QUORUM_ONLY reads; the others wait for `index`."""
        confirmed = next((waiting for waiting in self._unanswered if context in waiting.contexts), None)
        if confirmed is None:
            self._late_answers += 1
            return []
        confirmed.index = index
        self._unanswered.remove(confirmed)
        done = [read for read in confirmed.reads if read.kind == QUORUM_ONLY]
        if done:
            confirmed.reads = [read for read in confirmed.reads if read.kind != QUORUM_ONLY]
        return done

    def take_ready(self, applied_index: int) -> list[Read]:
        """Remove and return the reads whose index is applied."""
        if not self._rounds:
            return []
        ready: list[Read] = []
        remaining: list[Round] = []
        for waiting in self._rounds:
            if waiting.index is not None and waiting.index <= applied_index:
                self.ready_since = waiting.began if not ready else min(self.ready_since, waiting.began)
                ready += waiting.reads
            else:
                remaining.append(waiting)
        self._rounds = remaining
        return ready

    def take_expired(self, now: float, timeout_seconds: float) -> list[Read]:
        """Remove and return the reads that timed out before their round was started, confirmed and applied.

        Call it a few times a second: the timeout of a gathering read begins with the first call after it was added.
        """
        expired = self._take_unasked(now, timeout_seconds)
        while self._rounds and self._rounds[0].deadline <= now:
            oldest = self._rounds.pop(0)
            expired += oldest.reads
            if oldest.index is None:
                self._unanswered.remove(oldest)
        return expired

    def _take_unasked(self, now: float, timeout_seconds: float) -> list[Read]:
        deadlines, count = self._gathering_deadlines, 0
        while deadlines and deadlines[0][0] <= now:
            count = deadlines.pop(0)[1]
        expired = self._gathering[:count]
        if count:
            del self._gathering[:count]
            deadlines[:] = [(deadline, seen - count) for deadline, seen in deadlines]
        if len(self._gathering) > (deadlines[-1][1] if deadlines else 0):
            deadlines.append((now + timeout_seconds, len(self._gathering)))
        return expired

    def take_all(self) -> list[Read]:
        """Remove and return all reads: the member stops."""
        reads = self._gathering + [read for waiting in self._rounds for read in waiting.reads]
        self._gathering = []
        self._gathering_deadlines.clear()
        self._rounds.clear()
        self._unanswered.clear()
        return reads
