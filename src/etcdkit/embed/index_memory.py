"""Reports the memory of the key index, and warns if it leaves too little of the member's memory limit.

The index holds committed writes, so it cannot wait for the memory budget. The reserve lends that much less instead,
and the largest response is that much smaller.
"""

import logging
import sys
from typing import Final

from etcdkit.base.host.memory_limit import UNLIMITED_BYTES, find_machine_bytes
from etcdkit.base.host.memory_plan import MemoryPlan
from etcdkit.base.log import log_info, log_warn
from etcdkit.server.server import Server
from etcdkit.state.mvcc.index import Index

# The object headers of a key and of its history, the allocator's rounding, and a place in the sorted list.
KEY_OVERHEAD_BYTES: Final = 105
PAUSE_SECONDS: Final = 0.5
# The warning ends below this share of the limit, so that each compaction does not cause a new one.
RECOVERED_SHARE: Final = 0.9
TOO_LITTLE: Final = (
    "the key index and the memory budget leave too little of the memory limit, so a burst can get this member killed: "
    "raise the limit, lower --memory-budget-bytes, or delete keys and compact"
)
ENOUGH: Final = "the key index and the memory budget fit into the memory limit again"


def estimate_bytes(index: Index) -> int:
    key_count = len(index.live) + len(index.dead)
    return sum(map(sys.getsizeof, index.histories)) + index.content_bytes + key_count * KEY_OVERHEAD_BYTES


class Headroom:
    """Logs when the limit becomes too small, and when it is large enough again."""

    def __init__(self, log: logging.Logger, plan: MemoryPlan) -> None:
        self._log = log
        self._limit_bytes = plan.limit_bytes
        self._plan = plan
        self._is_short = False

    def update(self, index_bytes: int) -> None:
        if self._limit_bytes is None:
            return
        needed_bytes = self._plan.expected_peak_bytes + index_bytes
        figures = {"key_index_bytes": index_bytes, "needed_bytes": needed_bytes, "limit_bytes": self._limit_bytes}
        if not self._is_short and needed_bytes > self._limit_bytes:
            self._is_short = True
            log_warn(self._log, TOO_LITTLE, **figures)
        elif self._is_short and needed_bytes < RECOVERED_SHARE * self._limit_bytes:
            self._is_short = False
            log_info(self._log, ENOUGH, **figures)


def measure_index(server: Server) -> None:
    """Measure now, and then regularly until the server stops."""
    reserve = server.budget.reserve
    headroom = Headroom(server.log, reserve.plan)
    server.metrics.memory_limit_bytes = reserve.plan.limit_bytes or 0
    memory_bytes = min(reserve.plan.limit_bytes or UNLIMITED_BYTES, find_machine_bytes() or UNLIMITED_BYTES)
    v2store = server.state.v2store

    def measure() -> None:
        server.metrics.key_index_bytes = reserve.index_bytes = estimate_bytes(server.store.index)
        headroom.update(reserve.index_bytes)
        data_bytes = reserve.index_bytes + v2store.size_bytes + v2store.history.size_bytes
        server.reads.limit.bytes_max = reserve.plan.find_response_bytes_max(memory_bytes, data_bytes)

    measure()
    server.periodic.every(PAUSE_SECONDS, measure, "size of the key index")
