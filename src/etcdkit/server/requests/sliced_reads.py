"""Large reads in slices, one per turn of the event loop, so that a read of a million keys does not delay heartbeats.

    queued for a place -> claims its estimated size -> runs, in rotation with a few others -> response

A read that finds no room in the memory budget leaves its place to the next one, and queues again with its grant. If a
read outgrows its claim, and there is no more room, it drops its work and waits for twice its size. So a waiting read
keeps no values in memory, and holds no revision. If the client has disconnected, the read ends at its next slice.
"""

from __future__ import annotations

from collections import deque
from collections.abc import Callable
from functools import partial
from typing import Final

from etcdkit.base.errors import Canceled, EtcdError
from etcdkit.base.tracebacks import without_frames
from etcdkit.state.apply.applier import Result
from etcdkit.state.mvcc.answer import Answer, Steps
from etcdkit.state.mvcc.counters import Counters
from etcdkit.transport.flow.budget import Accounts
from etcdkit.transport.flow.pool import CallSoon, Claim
from etcdkit.transport.flow.scheduler import FairQueue

# Reads in progress. More would not be faster, because one thread does all the work; with one, a long read would delay
# all others.
READS_AT_ONCE_MAX: Final = 4
# Cancelled reads that end in one turn. A lost connection can leave thousands.
CANCELLED_AT_ONCE_MAX: Final = 64


class LargeRead:
    """One read. `size` is the expected size of its response; `cost` is its work, in bytes."""

    def __init__(
        self, call_id: int, accounts: Accounts, begin: Callable[[], Steps[Answer]], *, size: int, cost: int
    ) -> None:
        self.call_id = call_id
        self.accounts = accounts
        self.begin = begin
        self.size = size
        self.cost = cost
        self.steps: Steps[Answer] | None = None
        self.built_bytes = 0  # by `steps`
        self.claim: Claim | None = None

    def drop_work(self) -> None:
        if self.steps is not None:
            self.steps.close()
        if self.claim is not None:
            self.claim.release()
        self.steps, self.claim, self.built_bytes = None, None, 0


class SlicedReads:
    """Reads in progress, and those that wait."""

    def __init__(
        self,
        call_soon: CallSoon,
        deliver: Callable[[int, Result], None],
        is_cancelled: Callable[[int], bool],
        counters: Counters,
    ) -> None:
        self._call_soon = call_soon
        self._deliver = deliver
        self._is_cancelled = is_cancelled
        self._counters = counters
        self._is_step_due = False
        self._running: deque[LargeRead] = deque()  # Invariant: at most READS_AT_ONCE_MAX.
        self._queued: FairQueue[LargeRead] = FairQueue()  # Invariant: empty unless `_running` is full.
        self._without_room: dict[LargeRead, None] = {}

    def start(self, read: LargeRead) -> None:
        """The read keeps `steps` that it has begun only if it can go on at once."""
        if len(self._running) == READS_AT_ONCE_MAX:
            read.drop_work()
        self._enqueue(read)

    def drop_cancelled(self) -> None:
        """Withdraw the claims of cancelled reads, so that no stalled stream is ended for them."""
        self._drop([read for read in self._without_room if self._is_cancelled(read.call_id)])

    def _drop(self, reads: list[LargeRead]) -> None:
        for _ in range(min(len(reads), CANCELLED_AT_ONCE_MAX)):
            read = reads.pop()
            if read in self._without_room:
                del self._without_room[read]
                self._end(read, Canceled())
        if reads:
            self._call_soon(partial(self._drop, reads))

    def take_all(self) -> list[int]:
        """Remove all unfinished reads and return their call ids: the member stops."""
        reads = [*self._running, *self._queued.take_all(), *self._without_room]
        self._running.clear()
        self._without_room.clear()
        for read in reads:
            read.drop_work()
        return [read.call_id for read in reads]

    def _enqueue(self, read: LargeRead) -> None:
        self._without_room.pop(read, None)
        self._queued.add(read, read.accounts, read.cost)
        self._fill_places()

    def _fill_places(self) -> None:
        while self._queued and len(self._running) < READS_AT_ONCE_MAX:
            self._admit(self._queued.take_next())
        if self._running and not self._is_step_due:
            self._is_step_due = True
            self._call_soon(self._step)

    def _admit(self, read: LargeRead) -> None:
        claim = read.claim or read.accounts.for_response(read.size).claim(read.size, partial(self._enqueue, read))
        if claim.is_granted:
            self._running.append(read)
        else:
            read.drop_work()
            self._without_room[read] = None
        read.claim = claim

    def _step(self) -> None:
        self._is_step_due = False
        if not self._running:
            return
        read = self._running.popleft()
        result = self._take_slice(read)
        if isinstance(result, Answer):
            read.built_bytes = result.size
        if not isinstance(result, EtcdError) and not self._maybe_grow(read):
            read.size = 2 * read.built_bytes
            read.drop_work()
            self._admit(read)
        elif result is None:
            self._running.append(read)
        else:
            self._end(read, result)
        self._fill_places()

    def _take_slice(self, read: LargeRead) -> Result | None:
        """Return the answer or an error if the read has ended, else None."""
        if self._is_cancelled(read.call_id):
            return Canceled()
        listed_before = self._counters.listed_bytes
        try:
            read.steps = read.steps or read.begin()
            next(read.steps)
        except StopIteration as done:
            answer: Answer = done.value
            return answer
        except EtcdError as error:
            return without_frames(error)
        read.built_bytes += self._counters.listed_bytes - listed_before
        return None

    def _maybe_grow(self, read: LargeRead) -> bool:
        """Return whether the read's claim covers what it has built, or could be enlarged."""
        assert read.claim is not None
        if read.built_bytes <= read.claim.size:
            return True
        read.claim.release()
        account = read.accounts.for_response(read.built_bytes)
        if not account.allows(read.built_bytes):
            return False
        read.claim = account.take(read.built_bytes)
        return True

    def _end(self, read: LargeRead, result: Result) -> None:
        read.drop_work()  # from here on, the transport counts the response
        self._deliver(read.call_id, result)
