"""Large reads in slices, within the allowance, so that a read of a million keys does not delay heartbeats.

    queued for a place -> runs, in rotation with a few others, and claims what it has built -> response

Short and long reads have separate places, so a page does not wait for whole lists. An estimate chooses the lane, and a
read that turns out to be long changes it.

If the memory budget has no more room for a read, it drops its work, leaves its place, and waits for twice as much. So a
waiting read keeps no values in memory, and holds no revision. If the client has disconnected, the read ends at its next
slice.

A client cannot know the size of a page in advance. So an export sends the header field `etcdkit-page-bytes-max`, with
12 MiB. A range with a limit above 1 is given up once it has built more than that, and the client asks for fewer keys.
Upstream ignores the field, and builds up to 256 values for a page.
"""

from collections import deque
from collections.abc import Callable
from functools import partial
from typing import Final

from etcdkit.base.errors import RESOURCE_EXHAUSTED, Canceled, EtcdError
from etcdkit.base.loop.tracebacks import without_frames
from etcdkit.state.apply.applier import Result
from etcdkit.state.mvcc.answer import Answer, Steps
from etcdkit.state.mvcc.counters import Counters
from etcdkit.transport.flow.budget import Accounts
from etcdkit.transport.flow.pool import Claim
from etcdkit.transport.flow.scheduler import FairQueue

# Reads in progress in each lane. More would not be faster, because one thread does all the work.
READS_AT_ONCE_MAX: Final = 4
# A short read is expected to cost at most so many bytes, and has not taken more slices.
SHORT_COST_MAX: Final = 8 << 20
SHORT_SLICES_MAX: Final = 32
# Cancelled reads that end in one turn. A lost connection can leave thousands.
CANCELLED_AT_ONCE_MAX: Final = 64


class LargeRead:
    """One read. It claims `size` before it begins. `cost` is its expected work, in bytes.

    With `bytes_max`, it fails after the slice in which it has built more than that, unless it is complete by then.
    """

    def __init__(
        self,
        call_id: int,
        accounts: Accounts,
        begin: Callable[[], Steps[Answer]],
        *,
        size: int,
        cost: int,
        bytes_max: int = 0,
    ) -> None:
        self.call_id = call_id
        self.accounts = accounts
        self.begin = begin
        self.size = size
        self.cost = cost
        self.bytes_max = bytes_max
        self.slices = 0
        self.steps: Steps[Answer] | None = None
        self.built_bytes = 0  # by `steps`
        self.claim: Claim | None = None

    @property
    def is_long(self) -> bool:
        return self.cost > SHORT_COST_MAX or self.slices > SHORT_SLICES_MAX

    def drop_work(self) -> None:
        if self.steps is not None:
            self.steps.close()
        if self.claim is not None:
            self.claim.release()
        self.steps, self.claim, self.built_bytes = None, None, 0


class _Lane:
    def __init__(self, kind: str) -> None:
        self.kind = kind  # of work, for the allowance
        self.is_step_due = False
        self.running: deque[LargeRead] = deque()  # Invariant: at most READS_AT_ONCE_MAX.
        self.queued: FairQueue[LargeRead] = FairQueue()  # Invariant: empty unless `running` is full.


class SlicedReads:
    """Reads in progress, and those that wait."""

    def __init__(
        self,
        call_soon: Callable[[str, Callable[[], None]], None],
        deliver: Callable[[int, Result], None],
        is_cancelled: Callable[[int], bool],
        counters: Counters,
    ) -> None:
        self._call_soon = call_soon
        self._deliver = deliver
        self._is_cancelled = is_cancelled
        self._counters = counters
        self._short, self._long = _Lane("short reads"), _Lane("long reads")
        self._without_room: dict[LargeRead, None] = {}

    def start(self, read: LargeRead) -> None:
        """The read keeps `steps` that it has begun only if it can go on at once."""
        if len(self._lane_of(read).running) == READS_AT_ONCE_MAX:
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
            self._call_soon(self._long.kind, partial(self._drop, reads))

    def take_all(self) -> list[int]:
        """Remove all unfinished reads and return their call ids: the member stops."""
        reads: list[LargeRead] = []
        for lane in (self._short, self._long):
            reads += [*lane.running, *lane.queued.take_all()]
            lane.running.clear()
        reads += self._without_room
        self._without_room.clear()
        for read in reads:
            read.drop_work()
        return [read.call_id for read in reads]

    def _lane_of(self, read: LargeRead) -> _Lane:
        return self._long if read.is_long else self._short

    def _enqueue(self, read: LargeRead) -> None:
        self._without_room.pop(read, None)
        lane = self._lane_of(read)
        lane.queued.add(read, read.accounts, read.cost)
        self._fill_places(lane)

    def _fill_places(self, lane: _Lane) -> None:
        while lane.queued and len(lane.running) < READS_AT_ONCE_MAX:
            self._admit(lane, lane.queued.take_next())
        if lane.running and not lane.is_step_due:
            lane.is_step_due = True
            self._call_soon(lane.kind, partial(self._step, lane))

    def _admit(self, lane: _Lane, read: LargeRead) -> None:
        account, claim = read.accounts.for_response(read.size), read.claim
        if claim is None:
            claim = account.claim(read.size, partial(self._enqueue, read)) if read.size else account.take(0)
        if claim.is_granted:
            lane.running.append(read)
        else:
            read.drop_work()
            self._without_room[read] = None
        read.claim = claim

    def _step(self, lane: _Lane) -> None:
        lane.is_step_due = False
        if not lane.running:
            return
        read = lane.running.popleft()
        result = self._take_slice(read)
        if isinstance(result, Answer):
            read.built_bytes = result.size
        if not isinstance(result, EtcdError) and not self._maybe_grow(read):
            # Only the first wait is for the exact size: a range that keeps growing would miss each such grant.
            read.size = read.built_bytes if result is not None and not read.size else _guess_need(read)
            read.drop_work()
            self._enqueue(read)
        elif result is not None:
            self._end(read, result)
        elif self._lane_of(read) is lane:
            lane.running.append(read)
        else:
            self.start(read)
        self._fill_places(lane)

    def _take_slice(self, read: LargeRead) -> Result | None:
        """Return the answer or an error if the read has ended, else None."""
        if self._is_cancelled(read.call_id):
            return Canceled()
        read.slices += 1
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
        if 0 < read.bytes_max < read.built_bytes:
            # The words of gRPC, by which clients know a response that is too large.
            text = f"trying to send message larger than max ({read.built_bytes} vs. {read.bytes_max})"
            return EtcdError(text, RESOURCE_EXHAUSTED)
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


def _guess_need(read: LargeRead) -> int:
    """Return what a read of unknown size waits for. A long one must not take the headroom again and again."""
    least_bytes = read.accounts.lists.pool.limit_bytes // 4 if read.is_long else 0
    return max(2 * read.built_bytes, min(least_bytes, read.cost))
