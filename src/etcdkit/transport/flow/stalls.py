"""Ends stalled streams, but only if other calls wait for the memory that they hold. The largest go first.

Time is counted in checks, so a pause of the member itself makes no client look stalled.
"""

from __future__ import annotations

from typing import Final, NamedTuple, Protocol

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


class _Seen(NamedTuple):
    progress: int
    idle_checks: int
    size: int


class Stalls:
    """Follows the streams of the pools that are tight."""

    def __init__(self, pools: list[Pool]) -> None:
        self.connections: dict[HolderSource, None] = {}  # each adds and removes itself
        self.ended_total = 0
        self._seen: dict[Pool, dict[Holder, _Seen]] = {pool: {} for pool in pools}

    def check(self) -> list[str]:
        """Note each stream's progress, and end those that must go; return the addresses of their clients."""
        peers: list[str] = []
        for pool in self._seen:
            pool.serve_soon()  # not each change of the reserve wakes the pools
            self._seen[pool] = self._look_at(pool) if pool.is_tight else {}
            for holder in self._choose(pool):
                del self._seen[pool][holder]
                peers.append(holder.peer)
                holder.shed()
        self.ended_total += len(peers)
        return peers

    def _look_at(self, pool: Pool) -> dict[Holder, _Seen]:
        seen = {}
        for connection in self.connections:
            for holder, size in connection.find_holders(pool):
                before, progress = self._seen[pool].get(holder), holder.progress
                idle_checks = before.idle_checks + 1 if before is not None and before.progress == progress else 0
                seen[holder] = _Seen(progress, idle_checks, size)
        return seen

    def _choose(self, pool: Pool) -> list[Holder]:
        if not (pool.waiting_count or pool.is_exhausted):
            return []
        missing_bytes = pool.waiting_bytes - pool.open_bytes
        chosen = []
        for holder, seen in sorted(self._seen[pool].items(), key=lambda item: -item[1].size):
            if missing_bytes > 0 and seen.idle_checks >= IDLE_CHECKS_MAX:
                chosen.append(holder)
                missing_bytes -= seen.size
        return chosen
