"""Apply wait: lets a request wait until all committed entries are applied.

Lease requests need it: a lease may be granted by an entry that is committed but not applied yet. `advance` is called
at a turn's end. The wait is short: if apply lags further behind, the request fails and may be sent again.

Upstream: EtcdServer.waitAppliedIndex, leasehttp.applyTimeout.
"""

import asyncio
from collections import deque
from typing import Final

from etcdkit.base.errors import TimeoutWaitAppliedIndex
from etcdkit.server.consensus.raft_status import RaftStatus

# Upstream's applyTimeout.
APPLY_SECONDS_MAX: Final = 1.0


class ApplyWait:
    """The requests that wait for entries to be applied."""

    def __init__(self, raft: RaftStatus, *, seconds_max: float = APPLY_SECONDS_MAX) -> None:
        self._raft = raft
        self._seconds_max = seconds_max
        self._waiting: deque[tuple[int, asyncio.Future[None]]] = deque()  # Invariant: by index, ascending.

    @property
    def is_done(self) -> bool:
        """Whether all entries known to be committed are applied."""
        return self._raft.applied_index >= self._raft.committed_index

    async def wait(self) -> None:
        """Wait until all entries committed by now are applied. Raise TimeoutWaitAppliedIndex after a second."""
        if self.is_done:
            return
        future: asyncio.Future[None] = asyncio.get_running_loop().create_future()
        # The committed index never goes down, so the queue stays in order.
        self._waiting.append((self._raft.committed_index, future))
        try:
            async with asyncio.timeout(self._seconds_max):
                await future
        except TimeoutError:
            raise TimeoutWaitAppliedIndex from None

    def advance(self, applied_index: int) -> None:
        """Wake the requests that waited for entries up to `applied_index`."""
        waiting = self._waiting
        while waiting and (waiting[0][0] <= applied_index or waiting[0][1].done()):
            future = waiting.popleft()[1]
            if not future.done():
                future.set_result(None)
