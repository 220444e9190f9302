"""Makes room in the store, by the means that costs the least history.

    catch up -> wait for running compactions -> enough room? done
        ^                                       pages half empty? defragment
        |                                       otherwise compact: the older half, half of the rest, then all
        '---------------------------------------'

How much a compaction frees is not known before it has run, so each step is measured. Any voter may propose one: members
differ in their quotas and volumes. If several propose at once, they name about the same revision.
"""

import asyncio
import logging
from collections.abc import Callable
from typing import Final

from etcdkit.base.errors import Compacted, EtcdError
from etcdkit.base.log import log_info, log_warn
from etcdkit.pb import rpc_pb2
from etcdkit.server.requests.quota import Quota
from etcdkit.server.requests.recheck import always_permitted
from etcdkit.server.requests.service import Service
from etcdkit.server.upkeep.compaction_runner import CompactionRunner
from etcdkit.server.upkeep.maintenance import Maintenance
from etcdkit.state.mvcc.store import Store
from etcdkit.state.request import proposal as kinds
from etcdkit.storage.backend.bucket_store import ServerBackend

# These shares are of the quota. Once history must go, at least this much room is made, so compactions are rare.
FREED_SHARE_MIN: Final = 0.1
# A defragmentation writes a copy of the store. It must gain the first share; the second if nothing else can help.
GAIN_SHARE_MIN: Final = 0.05
LAST_GAIN_SHARE_MIN: Final = 0.01
# Each compaction walks the whole index, so there are only so many before one that removes all it may.
HALVINGS: Final = 2
# Members with larger quotas may go on writing. If the store is this large after a whole compaction, that does not help.
HOPELESS_SHARE: Final = 1.125
# Of the revisions that stay. Fewer new ones are not worth another whole compaction.
REFILL_SHARE_MIN: Final = 0.1
# After a defragmentation has failed, as for lack of disk space.
DEFRAGMENTATION_PAUSE_SECONDS: Final = 60.0


class Reclaimer:
    def __init__(
        self,
        *,
        store: Store,
        backend: ServerBackend,
        quota: Quota,
        service: Service,
        compactions: CompactionRunner,
        maintenance: Maintenance,
        count_kept: Callable[[], int],
        clock: Callable[[], float],
        log: logging.Logger,
    ) -> None:
        """`count_kept` returns how many of the newest revisions must stay."""
        self._store = store
        self._backend = backend
        self._quota = quota
        self._service = service
        self._compactions = compactions
        self._maintenance = maintenance
        self._count_kept = count_kept
        self._clock = clock
        self._log = log
        self._defragmentation = asyncio.Lock()
        self._may_defragment_at = 0.0
        self.wanted_bytes = 0  # the cost of the largest write that waits
        self.progressed_at = 0.0
        self.compactions_total = 0

    def count_removable(self) -> int:
        """Return how many revisions a compaction may cover."""
        return max(0, self._store.current_revision - self._count_kept() - max(self._store.compact_revision, 1))

    def may_help(self) -> bool:
        return self._compactions.is_running or self.count_removable() > 0 or self._would_gain(LAST_GAIN_SHARE_MIN)

    async def make_room(self, get_short_bytes: Callable[[], int]) -> bool:
        """Bring the store below the size from which it is short of room. Return False if less was freed than wanted.

        Raise EtcdError.
        """
        limit_bytes = self._quota.limit_bytes
        assert limit_bytes is not None
        compactions = 0
        while True:
            await self._service.wait_linearizable()  # another member may have compacted
            await self._compactions.wait_finished()
            self.progressed_at = self._clock()
            size, removable = self._quota.size_bytes(), self.count_removable()
            goal_bytes = get_short_bytes() - (FREED_SHARE_MIN * limit_bytes if compactions else 0)
            if size < goal_bytes:
                return True
            is_only_file_large = self._quota.used_page_bytes() < goal_bytes
            has_compacted_all = not removable or (compactions > HALVINGS and not self._is_refilled(limit_bytes))
            is_history_spent = has_compacted_all or is_only_file_large
            if self._would_gain(LAST_GAIN_SHARE_MIN if is_history_spent else GAIN_SHARE_MIN):
                await self.defragment()
            elif is_history_spent:
                # Another member's compaction may have arrived during the wait, and has not freed its part yet.
                if not self._compactions.is_running:
                    return False
            else:
                left = removable // 2 if compactions < HALVINGS else 0
                await self._compact(self._store.current_revision - self._count_kept() - left)
                compactions += 1

    def _is_refilled(self, limit_bytes: int) -> bool:
        """Return whether writes have taken the room of a whole compaction as fast as it was made."""
        size = self._quota.size_bytes()
        is_full = limit_bytes - self.wanted_bytes <= size < HOPELESS_SHARE * limit_bytes
        return is_full and self.count_removable() > REFILL_SHARE_MIN * self._count_kept()

    def _would_gain(self, share: float) -> bool:
        gain_bytes = self._quota.size_bytes() - self._backend.size_in_use_bytes()
        if gain_bytes <= share * (self._quota.limit_bytes or 0) or self._clock() < self._may_defragment_at:
            return False
        return not self._backend.needs_space_of_replaced_store()  # a paused backup can hold that for long

    async def defragment(self) -> None:
        """Defragment the store, or wait for the defragmentation that this method runs already."""
        is_running = self._defragmentation.locked()
        async with self._defragmentation:
            if is_running:
                return
            try:
                await self._maintenance.defragment(recheck=always_permitted)
            except EtcdError as error:
                self._may_defragment_at = self._clock() + DEFRAGMENTATION_PAUSE_SECONDS
                log_warn(self._log, "cannot reclaim space; trying again soon", error=error.text)

    async def _compact(self, revision: int) -> None:
        fields = {"revision": revision, "size_bytes": self._quota.size_bytes(), "quota_bytes": self._quota.limit_bytes}
        log_info(self._log, "compacting, because the database is near its quota", **fields)
        self.compactions_total += 1
        try:
            await self._service.call_once(kinds.COMPACTION, rpc_pb2.CompactionRequest(revision=revision))
        except Compacted:  # another member was faster
            return
