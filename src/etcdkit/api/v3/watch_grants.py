"""Decides when a watch call may get older events, which need memory. All changes of a call's grant are in this file.

    state     event                                                                   next state
    none      `has_room`: the pool has no room                                        waiting
    waiting   the pool grants the claim, or the call has its turn in the lane         granted
    granted   the call is full or synced, no work is left, or the grant expires       none
    granted   `has_room`: a huge response needs a larger grant                        none, then as in the first row
    any       the call ends                                                           none

The fast lane lets calls that read at once go on while slow ones fill the pool. Only a try shows how fast a client
reads, and an event cannot be divided. So the waiting calls also take turns. Each gets one part from the reserve, and
its turn ends when its client has read that.

If that takes too long, the call keeps its part and the lane goes on. Slow clients often come together, and would use up
the lane. So the calls that have read no more than that one leave the lane, and wait only for their grant.

A watch cannot pass those that start in the same second, or that hold the lane's parts. Nor can a replay at a revision
with more than 4 MiB of events.

New events need no grant. For older ones, `has_room` applies these rules before the pool's. A response is huge if it
exceeds both 4 MiB and the free memory less half of the budget. Each rule ends with the load that needs it, and a word
for `pytest tests/unit/api/v3 -k`.

  W1. It was up to date a second ago, and the response is not huge. The pool is within its share and loan, or the
      reserve is not exhausted. The stream goes on.
      A healthy watch in a burst, beside slow ones (`drains_at_once`).
  W2. The response is huge, and the stream neither waits nor has a grant of that size. The stream loses its grant; W5
      decides.
      Large deletions with previous values (`memory_is_short`).
  W3. It has waited for a grant, and has not used it yet. The stream goes on.
      A response that takes longer to build than a grant lasts (`keeps_its_turn`).
  W4. It has a claim. The stream goes on if that is granted.
      A replay of many steps (`a_grant_expires`).
  W5. Otherwise, the stream goes on if the pool's rules 2 to 10 allow it, or else claims at least 1 MiB.
      Many replays at once (`few_older_events`).
"""

from collections.abc import Callable
from functools import partial
from typing import Final

from etcdkit.api.v3.watch_call import Scheduler, WatchCall
from etcdkit.state.watch.delivery import OUTBOX_BYTES_HIGH, OUTBOX_BYTES_MAX
from etcdkit.state.watch.watchable_store import WatchableStore
from etcdkit.transport.flow.budget import Budget
from etcdkit.transport.flow.pool import Claim

# A grant that was not used up in so many steps goes to the next stream.
GRANTED_STEPS_MAX: Final = 100
TURN_SECONDS: Final = 1.0
# The lane's parts that are not read yet. The last one is only for a client that has read a part before.
PARTS_MAX: Final = 4


class _GrantState:
    """The state of one call."""

    __slots__ = ("handler", "claim", "is_next", "drains")

    def __init__(self, handler: WatchCall) -> None:
        self.handler = handler
        self.claim: Claim | None = None
        self.is_next = False  # it has waited for a grant, and has not used it yet
        self.drains = 0  # how often its client has read all of a full call

    @property
    def is_waiting(self) -> bool:
        return self.claim is not None and self.claim.is_waiting

    @property
    def granted_bytes(self) -> int:
        return self.claim.size if self.claim is not None and self.claim.is_granted else 0


class WatchGrants:
    """The grants of all watch calls."""

    def __init__(
        self, watches: WatchableStore, budget: Budget, loop: Scheduler, resume: Callable[[WatchCall], None]
    ) -> None:
        """`resume` is called when a call's wait is over."""
        self._watches = watches
        self._budget = budget
        self._loop = loop
        self._resume = resume
        self._states: dict[int, _GrantState] = {}  # by the store's stream id
        self._steps_left: dict[_GrantState, int] = {}  # of those with a grant
        self._lane: dict[_GrantState, int] = {}  # those that wait for a turn, with the size of the part
        self._part_holders: set[_GrantState] = set()
        self._turn_holder: _GrantState | None = None
        self._turn_count = 0
        self._is_turn_due = False

    # -- questions

    def is_waiting(self, stream_id: int) -> bool:
        return stream_id in self._states and self._states[stream_id].is_waiting

    def find_response_limit(self) -> int:
        """Return the size of a response that fits, whichever call gets it."""
        copies = max([state.handler.copies for state in self._states.values()], default=1.0)
        return max(int(self._count_free_bytes() / copies), OUTBOX_BYTES_MAX)

    def has_room(self, stream_id: int, size_bytes: int, is_recent: bool) -> bool:
        """Return whether a stream may get older events now. If not, it waits for a grant."""
        state, is_huge = self._states[stream_id], False
        if size_bytes > OUTBOX_BYTES_MAX:
            size_bytes = int(size_bytes * state.handler.copies)
            is_huge = size_bytes > self._count_free_bytes()
        if is_recent and not is_huge and not self._budget.streams.is_exhausted:  # rule W1
            return True
        if is_huge and state.granted_bytes < size_bytes and not state.is_waiting:  # rule W2
            state.is_next = False
            self._release(state)
        if state.is_next:  # rule W3
            state.is_next = False
            return True
        if state.claim is not None:  # rule W4
            return state.claim.is_granted
        return self._ask_pool(state, size_bytes)  # rule W5

    def _count_free_bytes(self) -> int:
        """Return what a response may take without a grant. Half of the budget stays for other calls."""
        return self._budget.reserve.unused_bytes - self._budget.total_bytes // 2

    # -- events

    def on_open(self, handler: WatchCall) -> None:
        self._states[handler.stream_id] = _GrantState(handler)

    def on_full(self, stream_id: int) -> None:
        """The transport counts the events from now on."""
        state = self._states[stream_id]
        if not state.is_waiting:
            self._release(state)

    def on_drain(self, stream_id: int) -> None:
        state = self._states[stream_id]
        state.drains += 1
        self._return_part(state)

    def on_step(self) -> None:
        """The store has taken a step, and its output is written."""
        for state, steps in list(self._steps_left.items()):
            self._steps_left[state] = steps - 1
            # The grant for a large response stays: it counts the response while that is built.
            is_expired = steps == 1 and state.granted_bytes <= OUTBOX_BYTES_MAX
            if is_expired or not self._watches.has_work or self._watches.is_synced(state.handler.stream_id):
                self._release(state)

    def on_close(self, stream_id: int) -> None:
        state = self._states.pop(stream_id)
        self._lane.pop(state, None)
        self._return_part(state)
        self._release(state)

    # -- claims

    def _ask_pool(self, state: _GrantState, size_bytes: int) -> bool:
        handler = state.handler
        account = (handler.call.accounts or self._budget.common).streams
        if account.allows(size_bytes):
            return True
        claim = state.claim = account.claim(max(size_bytes, OUTBOX_BYTES_HIGH), partial(self._on_granted, state))
        if claim.is_granted:
            self._steps_left[state] = GRANTED_STEPS_MAX
        elif size_bytes <= OUTBOX_BYTES_MAX and not self._watches.has_slow_client(handler.stream_id):
            self._lane[state] = size_bytes
            self._start_turn_soon()
        return claim.is_granted

    def _on_granted(self, state: _GrantState) -> None:
        self._steps_left[state] = GRANTED_STEPS_MAX
        self._lane.pop(state, None)
        state.is_next = True
        self._resume(state.handler)

    def _release(self, state: _GrantState) -> None:
        if state.claim is not None:
            state.claim.release()
            state.claim = None
            self._steps_left.pop(state, None)
            if not state.handler.is_full:
                self._return_part(state)

    # -- the fast lane

    def _start_turn_soon(self) -> None:
        if not self._is_turn_due:
            self._is_turn_due = True
            self._loop.call_soon(self._start_turn)

    def _start_turn(self) -> None:
        self._is_turn_due = False
        state = self._find_next_in_lane()
        if state is None:
            return
        self._part_holders.add(state)
        self._turn_holder = state
        self._turn_count += 1
        self._loop.call_later(TURN_SECONDS, partial(self._expire_turn, self._turn_count))
        claim = state.claim
        assert claim is not None and claim.is_waiting
        claim.release()
        state.claim = claim.account.take(0)  # the part is counted when it is written
        self._on_granted(state)

    def _find_next_in_lane(self) -> _GrantState | None:
        free_parts = PARTS_MAX - len(self._part_holders)
        if self._turn_holder is not None or not free_parts:
            return None
        reserve = self._budget.reserve
        # The first part needs no spare memory: one huge event for a slow client can take the whole reserve.
        spare_bytes = reserve.spare_bytes if self._part_holders else reserve.limit_bytes
        for state, size_bytes in self._lane.items():
            if size_bytes <= spare_bytes and (free_parts > 1 or state.drains):
                return state
        return None

    def _expire_turn(self, turn: int) -> None:
        slow = self._turn_holder
        if slow is not None and turn == self._turn_count:
            self._turn_holder = None
            self._lane = {other: size for other, size in self._lane.items() if other.drains > slow.drains}
            self._start_turn()

    def _return_part(self, state: _GrantState) -> None:
        """The call holds no unread data."""
        if state in self._part_holders:
            self._part_holders.remove(state)
            if state is self._turn_holder:
                self._turn_holder = None
            self._start_turn_soon()
