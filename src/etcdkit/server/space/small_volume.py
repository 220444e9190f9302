"""Keeps a member within its volume: lowers its quota, and shortens its WAL (see `storage.volume_plan`).

A follower that catches up gets the writes of minutes within seconds, faster than its compactions and snapshots free
space. So it ignores new entries while it is over its plan and is freeing space. Raft sends them again.
"""

from typing import Final

from etcdkit.base.log import log_warn
from etcdkit.server.consensus.raft_node import RaftNode
from etcdkit.server.environment import Environment
from etcdkit.server.membership.peers import Peers
from etcdkit.server.requests.quota import Quota
from etcdkit.server.snapshot.create import SnapshotCreator
from etcdkit.state.mvcc.store import Store
from etcdkit.storage.volume_plan import VolumePlan, Volumes, plan_volumes

# A volume can be enlarged while the member runs.
MEASURE_SECONDS: Final = 10.0
# The members' stores differ a little, and each has writes in flight. That alone must not slow a follower down.
OVER_PLAN_SHARE: Final = 1.0625
# A burst can leave the file above its plan, with free pages that later writes use. If it grows further, they do not.
FILE_SHARE_MAX: Final = 1.25


class SmallVolume:
    def __init__(
        self,
        environment: Environment,
        store: Store,
        *,
        quota: Quota,
        raft: RaftNode,
        peers: Peers,
        snapshots: SnapshotCreator,
    ) -> None:
        self._measure = environment.measure_volumes
        self._log = environment.log
        self._store = store
        self._quota = quota
        self._raft = raft
        self._peers = peers
        self._snapshots = snapshots
        self._volumes = Volumes(store_bytes=0)
        self._plan = VolumePlan()
        self._next_measure_at = 0.0

    def is_exceeded(self) -> bool:
        """Return whether the store must not grow any more."""
        planned_bytes = self._plan.store_bytes_max
        if self._quota.used_page_bytes() >= planned_bytes:
            return True
        return self._quota.file_bytes() >= FILE_SHARE_MAX * planned_bytes

    def adapt(self, now: float) -> None:
        """Measure the volumes if it is time, and follow their plan."""
        if now < self._next_measure_at:
            return
        self._next_measure_at = now + MEASURE_SECONDS
        try:
            volumes = self._measure()
        except OSError:  # the last plan stays; a disk that fails stops the member at its next write
            return
        # On ZFS, a volume seems to shrink when other programs fill the pool. That must cost no history.
        known = self._volumes
        if volumes.store_bytes >= known.store_bytes and volumes != known:
            self._follow(volumes)

    def _follow(self, volumes: Volumes) -> None:
        quota, was_lowered = self._quota, self._quota.is_lowered
        self._volumes, self._plan = volumes, plan_volumes(volumes, quota.configured_bytes)
        quota.lower_to(self._plan.store_bytes_max)
        self._snapshots.shorten_wal(self._plan.short_segment_bytes)
        self._peers.ignores_entries = self._is_over_plan if quota.is_lowered or self._plan.short_segment_bytes else None
        if quota.is_lowered and not was_lowered:
            log_warn(
                self._log,
                "the volume is too small for the quota, so this member lowers its quota",
                volume_bytes=volumes.store_bytes,
                quota_backend_bytes=quota.configured_bytes,
                lowered_quota_bytes=quota.limit_bytes,
            )

    def _is_over_plan(self) -> bool:
        """Each condition ends without further entries."""
        if self._store.is_compacting and self._quota.size_bytes() > OVER_PLAN_SHARE * self._plan.store_bytes_max:
            return True
        is_working = self._snapshots.is_busy or self._raft.applied_index < self._raft.committed_index
        return is_working and self._snapshots.is_wal_overlong()
