"""The response limit: refuses a request whose response cannot fit into the member's memory.

    a read     is built as usual. At a quarter of the limit it is measured, and at the limit it ends in any case
    a write    is measured before its proposal, if it may return that much; once it is proposed, nothing refuses it

The limit follows from the memory limit, not from what is free now: a response that fits only later waits in the memory
budget. To measure costs a second read of the values, so it happens only if the store is larger than the limit.

Writes that come between the measurement and the proposal can still enlarge a write's response.

Upstream builds any response, and is killed.
"""

from collections.abc import Callable
from contextlib import closing
from functools import partial
from typing import Final

from etcdkit.base.errors import RESOURCE_EXHAUSTED, EtcdError
from etcdkit.base.host.memory_limit import UNLIMITED_BYTES
from etcdkit.pb.rpc_pb2 import RangeRequest
from etcdkit.state.mvcc.answer import SLICE_KVS, Answer, Steps
from etcdkit.state.mvcc.range_query import RangeQuery
from etcdkit.state.mvcc.response_size import find_range, measure_steps
from etcdkit.state.mvcc.store import Store
from etcdkit.state.mvcc.txn_plan import RANGE, Op, TxnPlan, walk_steps

# A read is measured once it has built this part of the limit. To build more would take the room of other requests.
MEASURED_FROM_SHARE: Final = 0.25


class ResponseLimit:
    """The limit of one member. The code that knows its memory limit sets `bytes_max`."""

    def __init__(self, store: Store, get_stored_bytes: Callable[[], int], value_bytes_max: int) -> None:
        self.bytes_max = UNLIMITED_BYTES
        self._store = store
        self._get_stored_bytes = get_stored_bytes
        self._value_bytes_max = value_bytes_max

    def guard_steps(self, steps: Steps[Answer], request: RangeRequest | TxnPlan, built_bytes: int) -> Steps[Answer]:
        """Run the rest of a read, which has `built_bytes` already. Raise EtcdError if its response cannot fit."""
        counters = self._store.counters
        is_unmeasured = not (isinstance(request, RangeRequest) and RangeQuery(request).needs_values)
        if not is_unmeasured:  # a sort by value holds its values before it builds anything
            yield from self.check_steps(request)
        while True:
            listed_before = counters.listed_bytes
            try:
                next(steps)
            except StopIteration as done:
                answer: Answer = done.value
                self._check_size(built_bytes + counters.listed_bytes - listed_before)
                return answer
            built_bytes += counters.listed_bytes - listed_before
            self._check_size(built_bytes)
            yield
            if is_unmeasured and built_bytes > MEASURED_FROM_SHARE * self.bytes_max:
                is_unmeasured = False
                yield from self.check_steps(request)

    def doubt_steps(self, request: RangeRequest | TxnPlan) -> Steps[bool]:
        """Return whether the response could be too large, with any outcome of the compares. It reads no values."""
        if isinstance(request, RangeRequest):
            return self._bound_bytes([Op(RANGE, request)]) > self.bytes_max
        sizes: list[int] = []
        yield from walk_steps(request, lambda plan: sizes.append(self._bound_bytes(plan.success + plan.failure)))
        return sum(sizes) > self.bytes_max

    def check_steps(self, request: RangeRequest | TxnPlan) -> Steps[None]:
        """Raise EtcdError if the response would be too large now."""
        if (yield from self.doubt_steps(request)):
            keyspace = self._store.open_view(SLICE_KVS).keyspace
            with closing(keyspace.hold_steps(partial(self._measure_steps, request))) as steps:
                yield from steps

    def _measure_steps(self, request: RangeRequest | TxnPlan) -> Steps[None]:
        self._check_size((yield from measure_steps(self._store.open_view(SLICE_KVS), request, self.bytes_max)))

    def _bound_bytes(self, ops: list[Op]) -> int:
        view, size = self._store.open_view(SLICE_KVS), 0
        for each in filter(None, map(find_range, ops)):
            count = view.count_walked(each.key, each.range_end, each.revision if each.revision > 0 else view.revision)
            count = min(count, each.limit) if each.limit > 0 else count
            size += min(count * self._value_bytes_max, self._get_stored_bytes())
        return size

    def _check_size(self, size: int) -> None:
        if size > self.bytes_max:
            # It begins with the words of gRPC, by which clients know that they should ask for fewer keys.
            text = (
                f"trying to send message larger than max ({size} vs. {self.bytes_max}): the response does not fit into "
                "the member's memory; read the keys in pages, with a limit, or delete them in parts"
            )
            raise EtcdError(text, RESOURCE_EXHAUSTED)
