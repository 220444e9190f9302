"""The space guard: makes room in the store before it reaches the quota (`--reclaim-space-at-percent`).

When the store has that share of the quota:

    much of it is free     this member defragments it, while service goes on
    little of it is free   the leader compacts: it removes history, and all members get free space

Without it the cluster refuses writes at the quota until an operator has compacted, defragmented and cleared the alarm.
"""

from __future__ import annotations

import logging
from collections.abc import Awaitable, Callable
from typing import Final

from etcdkit.base.errors import EtcdError
from etcdkit.base.log import log_info, log_warn
from etcdkit.base.loop.tasks import TaskOwner
from etcdkit.pb import rpc_pb2
from etcdkit.server.consensus.raft_node import RaftNode
from etcdkit.server.requests.quota import Quota
from etcdkit.server.requests.service import Service
from etcdkit.server.upkeep.maintenance import Maintenance
from etcdkit.state.mvcc.store import Store
from etcdkit.state.request import proposal as kinds
from etcdkit.storage.backend.bucket_store import ServerBackend

CHECK_SECONDS: Final = 10.0
# Defragmentation writes a new copy of the store: it must be worth that.
FREE_PERCENT_MIN: Final = 20
# Watchers that reconnect, and transactions that compare revisions, usually need no older history.
KEPT_REVISIONS: Final = 1_000

_Work = Callable[[], Awaitable[None]]


class SpaceGuard:
    """See the top of the file. Every member has one."""

    def __init__(
        self,
        percent: int,
        *,
        backend: ServerBackend,
        store: Store,
        quota: Quota,
        raft: RaftNode,
        service: Service,
        maintenance: Maintenance,
        tasks: TaskOwner,
        log: logging.Logger,
    ) -> None:
        """`percent` of the quota; 0 turns it off."""
        self._percent = percent
        self._backend = backend
        self._store = store
        self._quota = quota
        self._raft = raft
        self._service = service
        self._maintenance = maintenance
        self._tasks = tasks
        self._log = log
        self._next_check_at = 0.0
        # Compactions must go on while a defragmentation waits for disk space.
        self._running: set[_Work] = set()
        self._has_compacted = False  # and that has not made room yet
        self._has_warned = False

    def tick(self, now: float) -> None:
        """Check the size, if it is time. Call it a few times a second."""
        if self._percent == 0 or now < self._next_check_at:
            return
        self._next_check_at = now + CHECK_SECONDS
        limit = self._quota.limit_bytes
        size = self._backend.size_bytes()
        if limit is None or size * 100 < limit * self._percent:
            self._has_compacted = self._has_warned = False
            return
        free = size - self._backend.size_in_use_bytes()
        if free * 100 >= size * FREE_PERCENT_MIN:
            self._has_compacted = False
            self._start_once(self._maintenance.defragment)
        elif self._raft.is_leader and not self._store.is_compacting:
            self._start_once(self._compact)

    def _start_once(self, work: _Work) -> None:
        if work not in self._running:
            self._running.add(work)
            self._tasks.start(self._run(work))

    async def _run(self, work: _Work) -> None:
        try:
            await work()
        except EtcdError as error:
            log_warn(self._log, "cannot reclaim space; trying again soon", error=error.text)
        finally:
            self._running.remove(work)

    async def _compact(self) -> None:
        revision = self._store.current_revision - KEPT_REVISIONS
        can_compact = revision > max(self._store.compact_revision, 0)
        if (self._has_compacted or not can_compact) and not self._has_warned:
            self._has_warned = True
            log_warn(
                self._log,
                f"the database is near its quota, and {self._advice()}, "
                "or start the members with a larger --quota-backend-bytes",
                current_db_size_bytes=self._backend.size_bytes(),
                quota_backend_bytes=self._quota.limit_bytes,
            )
        if can_compact:
            log_info(self._log, "compacting, because the database is near its quota", revision=revision)
            await self._service.call(kinds.COMPACTION, rpc_pb2.CompactionRequest(revision=revision))
            self._has_compacted = True

    def _advice(self) -> str:
        revision = self._store.current_revision
        if self._store.compact_revision >= revision:
            return "there is no history left to remove: delete keys"
        # How much of it is history is not known before it is removed.
        return (
            f"the keys and the last {KEPT_REVISIONS} revisions, which are kept, fill it: "
            f"run `etcdctl compaction {revision}`. If that frees no space, delete keys"
        )
