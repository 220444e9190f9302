"""Large reads in slices, one per turn of the event loop, so that a read of a million keys does not delay heartbeats.

The reads in progress get slices in rotation. An unfinished response holds all its keys in memory, so only a few reads
are in progress; the others wait. If the client has disconnected, the read ends at its next slice. If the client has too
many unread responses when a waiting read could start, the read is deferred.
"""

from __future__ import annotations

from collections import deque
from collections.abc import Callable
from typing import Final

from etcdkit.base.errors import Canceled, EtcdError
from etcdkit.state.apply.applier import Result
from etcdkit.state.mvcc.answer import Answer, Steps

# Reads in progress. More would not be faster, because one thread does all the work; with one, a long read would delay
# all others.
READS_AT_ONCE_MAX: Final = 4


def is_always_wanted(call_id: int) -> bool:
    return True


def is_never_deferred(call_id: int) -> bool:
    return False


class SlicedReads:
    """Reads in progress, and those that wait."""

    def __init__(
        self,
        call_soon: Callable[[Callable[[], None]], object],
        deliver: Callable[[int, Result], None],
        is_wanted: Callable[[int], bool] = is_always_wanted,
        is_deferred: Callable[[int], bool] = is_never_deferred,
    ) -> None:
        """`is_deferred` is called for reads that had to wait; if it returns true, the read is removed here."""
        self._call_soon = call_soon
        self._deliver = deliver
        self._is_wanted = is_wanted
        self._is_deferred = is_deferred
        self._is_step_due = False
        self._reads: deque[tuple[int, Steps[Answer]]] = deque()  # Invariant: at most READS_AT_ONCE_MAX.
        self._waiting: deque[tuple[int, Steps[Answer]]] = deque()  # Invariant: empty unless `_reads` is full.

    @property
    def is_full(self) -> bool:
        """Whether the next read must wait."""
        return len(self._reads) == READS_AT_ONCE_MAX

    def start(self, call_id: int, steps: Steps[Answer]) -> None:
        if self.is_full:
            self._waiting.append((call_id, steps))
            return
        self._reads.append((call_id, steps))
        self._schedule()

    def _schedule(self) -> None:
        if self._reads and not self._is_step_due:
            self._is_step_due = True
            self._call_soon(self._step)

    def take_all(self) -> list[int]:
        """Remove all unfinished reads and return their call ids: the member stops."""
        reads = [*self._reads, *self._waiting]
        self._reads.clear()
        self._waiting.clear()
        for _, steps in reads:
            steps.close()
        return [call_id for call_id, _ in reads]

    def _step(self) -> None:
        self._is_step_due = False
        if not self._reads:
            return
        call_id, steps = self._reads.popleft()
        result = self._take_slice(call_id, steps)
        if result is None:
            self._reads.append((call_id, steps))
        else:
            self._deliver(call_id, result)
            self._begin_next()
        self._schedule()

    def _begin_next(self) -> None:
        while self._waiting:
            call_id, steps = self._waiting.popleft()
            if not self._is_deferred(call_id):
                self._reads.append((call_id, steps))
                return
            steps.close()

    def _take_slice(self, call_id: int, steps: Steps[Answer]) -> Result | None:
        """Return the answer or an error if the read has ended, else None."""
        if not self._is_wanted(call_id):
            steps.close()
            return Canceled()
        try:
            next(steps)
        except StopIteration as done:
            answer: Answer = done.value
            return answer
        except EtcdError as error:
            return error
        return None
