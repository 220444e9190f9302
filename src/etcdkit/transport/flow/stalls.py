"""Ends stalled streams, but only if other calls wait for the memory that they hold. The largest go first.

Time is counted in checks, so a pause of the member itself makes no client look stalled.

A stream counts as stalled only after it has held memory for some seconds. So hundreds of clients that hang can delay
the calls of new connections by minutes, if those calls are as large as theirs.
"""

from operator import itemgetter
from typing import Final, Protocol

from etcdkit.transport.flow.pool import Pool

# With one check a second. A client's garbage collection, or the repair of a lost packet, takes less.
IDLE_CHECKS_MAX: Final = 5


class Holder(Protocol):
    """A stream whose memory is freed only if its client goes on reading or sending."""

    @property
    def peer(self) -> str: ...

    @property
    def progress(self) -> int:
        """A number that changes while the client does so."""

    def shed(self) -> None:
        """End the stream with an error, and free its memory."""


class HolderSource(Protocol):
    """A connection."""

    def find_holders(self, pool: Pool) -> list[tuple[Holder, int]]:
        """Return the streams that wait for the client, with the bytes that each holds of `pool`."""


class Stalls:
    """Follows the streams of the pools that are tight."""

    def __init__(self, pools: list[Pool]) -> None:
        self.connections: dict[HolderSource, None] = {}  # each adds and removes itself
        self.ended_total = 0
        self._checks = 0
        # Each stream's progress, and the check that first saw it. Named tuples would double the time of a check.
        self._seen: dict[Pool, dict[Holder, tuple[int, int]]] = {pool: {} for pool in pools}

    def check(self) -> list[str]:
        """Note each stream's progress, and end those that must go; return the addresses of their clients."""
        peers: list[str] = []
        self._checks += 1
        for pool, seen in self._seen.items():
            pool.serve_soon()  # not each change of the reserve wakes the pools
            if not pool.is_tight:
                seen.clear()
                continue
            for holder in _choose(pool, self._find_stalled(pool)):
                del self._seen[pool][holder]
                peers.append(holder.peer)
                holder.shed()
        self.ended_total += len(peers)
        return peers

    def _find_stalled(self, pool: Pool) -> list[tuple[Holder, int]]:
        before = self._seen[pool]
        seen = self._seen[pool] = {}
        stalled = []
        for connection in self.connections:
            for holding in connection.find_holders(pool):
                holder = holding[0]
                last, progress = before.get(holder), holder.progress
                if last is None or last[0] != progress:
                    last = progress, self._checks
                elif self._checks - last[1] >= IDLE_CHECKS_MAX:
                    stalled.append(holding)
                seen[holder] = last
        return stalled


def _choose(pool: Pool, stalled: list[tuple[Holder, int]]) -> list[Holder]:
    if not (pool.waiting_count or pool.is_exhausted):
        return []
    missing_bytes = pool.waiting_bytes - pool.open_bytes
    chosen = []
    for holder, size in sorted(stalled, key=itemgetter(1), reverse=True):
        if missing_bytes <= 0:
            break
        chosen.append(holder)
        missing_bytes -= size
    return chosen
