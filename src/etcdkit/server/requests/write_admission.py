"""Write admission: only as many writes of clients are proposed as can commit before their timeout.

The others wait for the budget's pool of proposals, and their timeout has not started yet. They also wait while too many
committed entries are not applied. If writes take long, the pool shrinks. If no write succeeds for a whole timeout, the
cluster is not overloaded but unavailable: then the waiting writes time out, too.

An admitted write is held, under the same rules, while the space guard makes room for it.
"""

from collections import deque
from collections.abc import Callable
from functools import partial
from typing import Final

from etcdkit.base.errors import Canceled
from etcdkit.server.consensus.raft_node import RaftNode
from etcdkit.server.requests.responses import Responses
from etcdkit.server.requests.timeout_reasons import NeverProposed
from etcdkit.state.apply.applier import Result
from etcdkit.transport.flow.pool import Claim
from etcdkit.transport.flow.sizes import CALL_BYTES

# Upstream's maxGapBetweenApplyAndCommitIndex: committed entries that wait to be applied.
UNAPPLIED_ENTRIES_MAX: Final = 5000
# The pool does not shrink below this: a slow disk needs large batches most.
POOL_BYTES_MIN: Final = 1 << 20
# A write is slow if it has used this part of its timeout.
SLOW_PART: Final = 1 / 3
# How often waiting calls are checked: there may be tens of thousands.
CHECK_SECONDS: Final = 1.0


class WriteAdmission:
    """The writes of clients that wait or are in flight, by call id."""

    def __init__(self, responses: Responses, raft: RaftNode, *, timeout_seconds: float, now: float) -> None:
        self._responses = responses
        self._raft = raft
        self._timeout_seconds = timeout_seconds
        self._pool = responses.budget.proposals
        self._pool_bytes_max = self._pool.limit_bytes
        self._claims: dict[int, Claim] = {}
        self._waiting: dict[int, tuple[float, Callable[[], None]]] = {}  # since when, and how to propose it
        self._granted: deque[int] = deque()  # these wait only until more entries are applied
        self._held: list[int] = []  # these wait for room in the store
        self._held_since: dict[int, float] = {}  # Invariant: has all of `_held`.
        self._checked_at = now
        self._succeeded_at = now

    def maybe_admit(self, call_id: int, size: int) -> bool:
        """Return whether the write may be proposed now. Then `release` must follow, otherwise `wait`."""
        if self._granted or self._is_behind():
            return False
        claim = self._responses.get_accounts(call_id).proposals.try_claim(CALL_BYTES + size)
        if claim is None:
            return False
        self._claims[call_id] = claim
        return True

    def wait(self, call_id: int, size: int, now: float, propose: Callable[[], None]) -> None:
        """Call `propose` in the write's turn, or answer it with an error."""
        self._waiting[call_id] = (now, propose)
        account = self._responses.get_accounts(call_id).proposals
        self._claims[call_id] = account.claim(CALL_BYTES + size, partial(self._on_granted, call_id))
        if self._claims[call_id].is_granted:
            self._on_granted(call_id)

    def hold(self, call_id: int, now: float, propose: Callable[[], None]) -> None:
        """Call `propose` again at the next `retry_held`, or answer the write with an error."""
        self._waiting[call_id] = (self._held_since.setdefault(call_id, now), propose)
        self._held.append(call_id)

    def retry_held(self) -> None:
        self._granted.extendleft(reversed(self._held))
        self._held = []
        self._propose_granted()
        self._held_since = {call_id: self._held_since[call_id] for call_id in self._held}

    def release(self, call_id: int) -> None:
        claim = self._claims.pop(call_id, None)
        if claim is not None:
            claim.release()

    def note_success(self) -> None:
        self._succeeded_at = self._checked_at

    def tick(self, now: float, oldest_seconds: float) -> None:
        """`oldest_seconds` is the age of the oldest write in flight."""
        if self._held or self._granted or self._held_since:
            self.retry_held()
        if now < self._checked_at + CHECK_SECONDS:
            return
        self._checked_at = now
        limit = self._pool.limit_bytes
        limit = limit // 2 if oldest_seconds > SLOW_PART * self._timeout_seconds else 2 * limit
        self._pool.resize(min(max(limit, POOL_BYTES_MIN), self._pool_bytes_max))
        for call_id, (since, _) in list(self._waiting.items()):
            if self._responses.is_cancelled(call_id):
                self._refuse(call_id, Canceled())
            elif now - max(since, self._succeeded_at + CHECK_SECONDS) >= self._timeout_seconds:
                self._refuse(call_id, NeverProposed())

    def take_waiting(self) -> list[int]:
        """Release everything, and return the writes that were not proposed: the member stops."""
        waiting = list(self._waiting)
        self._waiting.clear()
        for call_id in list(self._claims):
            self.release(call_id)
        return waiting

    def _is_behind(self) -> bool:
        return self._raft.committed_index - self._raft.applied_index > UNAPPLIED_ENTRIES_MAX

    def _on_granted(self, call_id: int) -> None:
        self._granted.append(call_id)
        self._propose_granted()

    def _propose_granted(self) -> None:
        while self._granted and not self._is_behind():
            call_id = self._granted.popleft()
            if call_id not in self._waiting:
                continue
            refusal = Canceled() if self._responses.is_cancelled(call_id) else self._responses.find_refusal(call_id)
            if refusal is not None:
                self._refuse(call_id, refusal)
            else:
                _, propose = self._waiting.pop(call_id)
                propose()

    def _refuse(self, call_id: int, error: Result) -> None:
        del self._waiting[call_id]
        self.release(call_id)
        self._responses.deliver([(call_id, error)])
