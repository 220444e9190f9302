"""Queue of linearizable reads: one ReadIndex round confirms all reads that waited for it (Raft thesis, 6.4).

    gathering --(turn ends)--> round in flight --(leader confirmed)--> waits for its index --(applied)--> answered

Rules
  * A read can join a round only before the round starts: a confirmation must not serve a read that came later.
  * A round's context is never used twice (etcd issue 20418). If there is no response (it was lost, or the leader
    failed), the round is started again with a new context, and a late response to the old one is ignored.
  * While the maximum number of rounds is unanswered, new reads wait: the next round serves them all.
  * No read waits longer than the timeout, even if there is no leader and so no round can start.
"""

from __future__ import annotations

from collections import OrderedDict
from typing import Any, Final

from etcdkit.state.request.auth_info import AuthInfo

# With only one, new reads would wait until it is answered before their own round starts. With many, there would be a
# round of heartbeats for every few reads.
ROUNDS_UNANSWERED_MAX: Final = 2
# The kind of a read that waits only for the confirmation, and not until its index is applied.
QUORUM_ONLY: Final = -1


class Read:
    """One waiting read. `kind`, `request` and `auth_info` are as for proposals; READ_INDEX has no request."""

    __slots__ = ("call_id", "kind", "request", "auth_info")

    def __init__(self, call_id: int, kind: int, request: Any, auth_info: AuthInfo | None = None) -> None:
        self.call_id = call_id
        self.kind = kind
        self.request = request
        self.auth_info = auth_info


class Round:
    __slots__ = ("reads", "began", "asked_at", "deadline", "index")

    def __init__(self, reads: list[Read], asked_at: float, deadline: float) -> None:
        self.reads = reads
        self.began = asked_at
        self.asked_at = asked_at
        self.deadline = deadline
        self.index: int | None = None  # must be applied before the reads are answered; None until confirmed


class ReadQueue:
    """The rounds of this member, oldest first."""

    def __init__(self) -> None:
        self._late_answers = 0
        self._gathering: list[Read] = []
        # (deadline, how many of the first gathering reads it covers), both ascending. Only used while no round starts.
        self._gathering_deadlines: list[tuple[float, int]] = []
        self._rounds: OrderedDict[bytes, Round] = OrderedDict()
        self._unanswered = 0  # Invariant: the number of rounds without an index.
        self._stale: list[Round] = []  # to be started again, oldest first
        self.ready_since = 0.0  # start time of the oldest round that the last `take_ready` returned

    def add(self, read: Read) -> bool:
        """Add a read; return whether it is the first that waits, so that a round must be started."""
        self._gathering.append(read)
        return len(self._gathering) == 1

    @property
    def wants_round(self) -> bool:
        """Whether a round should be started now."""
        return bool(self._stale) or (bool(self._gathering) and self._unanswered < ROUNDS_UNANSWERED_MAX)

    def start_round(self, context: bytes, now: float, deadline: float) -> None:
        """Record a round with this `context`: a stale one again, or a new one with all gathering reads."""
        if self._stale:
            again = self._stale.pop(0)
            again.asked_at = now
            self._rounds[context] = again
            # Keep the rounds sorted by deadline.
            for later in [key for key, other in self._rounds.items() if other.deadline > again.deadline]:
                self._rounds.move_to_end(later)
        else:
            self._rounds[context] = Round(self._gathering, now, deadline)
            self._gathering = []
            self._gathering_deadlines.clear()
        self._unanswered += 1

    def give_up_unanswered(self, asked_before: float) -> None:
        """Give up rounds that were started before this time and have no response; they will be started again."""
        if not self._unanswered:
            return
        for context, waiting in list(self._rounds.items()):
            if waiting.index is None and waiting.asked_at < asked_before:
                del self._rounds[context]
                self._unanswered -= 1
                self._stale.append(waiting)

    @property
    def late_answers(self) -> int:
        """Responses to rounds that were given up: etcd_server_slow_read_indexes_total."""
        return self._late_answers

    def confirm(self, context: bytes, index: int) -> list[Read]:
        """The leader confirmed this round. Remove and return its QUORUM_ONLY reads; the others wait for `index`."""
        confirmed = self._rounds.get(context)
        if confirmed is None:
            self._late_answers += 1
        if confirmed is None or confirmed.index is not None:
            return []
        confirmed.index = index
        self._unanswered -= 1
        done = [read for read in confirmed.reads if read.kind == QUORUM_ONLY]
        if done:
            confirmed.reads = [read for read in confirmed.reads if read.kind != QUORUM_ONLY]
        return done

    def take_ready(self, applied_index: int) -> list[Read]:
        """Remove and return the reads whose index is applied."""
        if not self._rounds:
            return []
        ready: list[Read] = []
        for context in list(self._rounds):
            waiting = self._rounds[context]
            if waiting.index is not None and waiting.index <= applied_index:
                self.ready_since = waiting.began if not ready else min(self.ready_since, waiting.began)
                ready += waiting.reads
                del self._rounds[context]
        return ready

    def take_expired(self, now: float, timeout_seconds: float) -> list[Read]:
        """Remove and return the reads that timed out before their round was started, confirmed and applied.

        Call it a few times a second: the timeout of a gathering read begins with the first call after it was added.
        """
        expired = self._take_unasked(now, timeout_seconds)
        while self._stale and self._stale[0].deadline <= now:
            expired += self._stale.pop(0).reads
        while self._rounds:
            context, oldest = next(iter(self._rounds.items()))
            if oldest.deadline > now:
                break
            expired += oldest.reads
            self._forget(context)
        return expired

    def _forget(self, context: bytes) -> None:
        if self._rounds.pop(context).index is None:
            self._unanswered -= 1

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
        rounds = [*self._stale, *self._rounds.values()]
        reads = self._gathering + [read for waiting in rounds for read in waiting.reads]
        self._gathering = []
        self._gathering_deadlines.clear()
        self._rounds.clear()
        self._stale.clear()
        self._unanswered = 0
        return reads
