"""Maintenance requests of operators to one member: status, hashes, defragmentation, snapshots.

This member answers them from its own state. Long work runs in slices or in a child process, and the member continues to
serve other requests.

Source: etcdserverpb.Maintenance; upstream: server/etcdserver/api/v3rpc/maintenance.go.
"""

import asyncio
import logging
from collections.abc import AsyncGenerator, AsyncIterator, Callable, Generator
from contextlib import aclosing, asynccontextmanager, closing

from etcdkit.base.errors import ABORTED, Corrupt, EtcdError, NoLeader
from etcdkit.base.log import Duration, log_info, log_warn
from etcdkit.base.loop.tasks import run_in_turns, wait_for_turn
from etcdkit.pb import rpc_pb2
from etcdkit.server.consensus.raft_node import RaftNode
from etcdkit.server.metrics.source import MetricsSource
from etcdkit.server.requests.quota import Quota
from etcdkit.server.requests.recheck import Recheck
from etcdkit.server.snapshot.backend_jobs import wait_job
from etcdkit.server.snapshot.client_snapshot import ClientSnapshot
from etcdkit.server.upkeep.schedule import TaskSchedule
from etcdkit.state.alarm import AlarmStore, name_alarm
from etcdkit.state.auth import AuthStore
from etcdkit.state.members import ClusterMembership
from etcdkit.state.mvcc.hash_kv import KvHash
from etcdkit.state.mvcc.store import Store
from etcdkit.state.v2store import V2Store
from etcdkit.state.v2store.user_content import has_authentication
from etcdkit.storage.backend.bucket_store import ServerBackend
from etcdkit.storage.backend.jobs.runner import JobError
from etcdkit.storage.maintenance_rules import Task


class Maintenance:
    """The maintenance requests of one member."""

    def __init__(
        self,
        *,
        loop: asyncio.AbstractEventLoop,
        stopwatch: Callable[[], float],
        raft: RaftNode,
        get_term: Callable[[], int],
        member_id: int,
        store: Store,
        v2store: V2Store,
        auth: AuthStore,
        backend: ServerBackend,
        schedule: TaskSchedule,
        alarms: AlarmStore,
        membership: ClusterMembership,
        quota: Quota,
        metrics: MetricsSource,
        log: logging.Logger,
    ) -> None:
        self._loop = loop
        self._stopwatch = stopwatch
        self._raft = raft
        self._get_term = get_term
        self._member_id = member_id
        self._store = store
        self._v2store = v2store
        self._auth = auth
        self._backend = backend
        self._alarms = alarms
        self._membership = membership
        self._quota = quota
        self._metrics = metrics
        self._schedule = schedule
        self._log = log
        self.hash_steps_total = 0  # of all HashKV requests: it shows their callers that they advance
        self.hash_seconds_total = 0.0  # in those steps

    def status(self) -> rpc_pb2.StatusResponse:
        """Return the status without its header."""
        raft = self._raft
        myself = self._membership.find_member(self._member_id)
        response = rpc_pb2.StatusResponse(
            version=self._membership.behavior.version,
            dbSize=self._backend.size_bytes(),
            leader=raft.leader_id,
            raftIndex=raft.committed_index,
            raftTerm=self._get_term(),
            raftAppliedIndex=raft.applied_index,
            dbSizeInUse=self._backend.size_in_use_bytes(),
            isLearner=myself is not None and myself.is_learner,
            storageVersion=self._membership.storage_version,
            dbSizeQuota=self._quota.limit_bytes or 0,
            downgradeInfo=rpc_pb2.DowngradeInfo(
                enabled=bool(self._membership.downgrade_target), targetVersion=self._membership.downgrade_target
            ),
        )
        if not raft.leader_id:
            response.errors.append(NoLeader.text)
        for alarm in self._alarms.list_alarms():
            response.errors.append(f"memberID:{alarm.memberID} alarm:{name_alarm(alarm.alarm)} ")
        return response

    @asynccontextmanager
    async def _run(self, task: Task, name: str) -> AsyncIterator[None]:
        """Wait until the task may run. If it fails, only its request does, and the log has the cause."""
        if task == Task.DEFRAGMENTATION and self._backend.needs_space_of_replaced_store():
            log_info(self._log, "a defragmentation waits for disk space; a snapshot or hash may hold the previous file")
        try:
            async with self._schedule.admit(task):
                yield
        except (JobError, OSError) as error:
            log_warn(self._log, f"{name} failed", error=str(error))
            raise EtcdError(str(error) if isinstance(error, JobError) else f"{name}: {error}") from error

    async def hash(self) -> tuple[int, int]:
        """Return the CRC32C of the whole store, and its revision."""
        async with self._run(Task.HASH, "hash"):
            started = self._loop.time()
            revision = self._store.current_revision
            job = self._backend.start_hash()
            try:
                while not job.step():
                    await wait_for_turn("hashes")
            finally:
                job.close()
        self._metrics.hash_duration_seconds.observe(self._loop.time() - started)
        return job.crc, revision

    async def hash_kv(self, revision: int, must_give_way: Callable[[], bool] = lambda: False) -> KvHash:
        """Return the hash of the key history up to `revision`; 0 means the current one. Raise EtcdError."""
        async with self._run(Task.HASH, "hash"):
            started = self._loop.time()
            with closing(self._store.hash_steps(revision)) as steps:
                result = await run_in_turns(self._count_steps(steps, must_give_way), "hashes")
        self._metrics.hash_rev_duration_seconds.observe(self._loop.time() - started)
        return result

    def _count_steps(
        self, steps: Generator[None, None, KvHash], must_give_way: Callable[[], bool]
    ) -> Generator[None, None, KvHash]:
        while True:
            if must_give_way():
                raise EtcdError("the hash has given way, because the member needs space", ABORTED)
            self.hash_steps_total += 1
            began = self._stopwatch()
            try:
                next(steps)
            except StopIteration as done:
                result: KvHash = done.value
                return result
            finally:
                self.hash_seconds_total += self._stopwatch() - began
            yield

    async def defragment(self, recheck: Recheck) -> None:
        """Give free space back to the file system. Other requests are served meanwhile."""
        compacted = self._store.compact_revision
        async with self._run(Task.DEFRAGMENTATION, "defragmentation"):
            recheck()
            has_overtaken = self._store.is_compacting and self._store.compaction.revision <= compacted
            await self._defragment()
        if has_overtaken:
            # The copy has the compacted revisions. The readers that held up their removal pin only the old file now.
            async with self._run(Task.DEFRAGMENTATION, "defragmentation"):
                await self._defragment()

    async def _defragment(self) -> None:
        started = self._loop.time()
        before = self._backend.size_bytes()
        log_info(self._log, "defragmenting", current_db_size_bytes=before)
        self._metrics.defrag_inflight += 1
        try:
            await wait_job(self._backend, self._backend.start_defragment().poll)
        finally:
            self._metrics.defrag_inflight -= 1
        took = self._loop.time() - started
        self._metrics.backend_defrag_duration_seconds.observe(took)
        log_info(
            self._log,
            "finished defragmenting directory",
            current_db_size_bytes_diff=self._backend.size_bytes() - before,
            current_db_size_bytes=self._backend.size_bytes(),
            took=Duration(took),
        )

    async def snapshot(self) -> AsyncIterator[rpc_pb2.SnapshotResponse]:
        """Yield a snapshot file in blobs, and its SHA-256 last; the caller adds the headers.

        The file's size is known before the first blob, so `remaining_bytes` is always right.
        """
        self._refuse_if_corrupt()
        if self._schedule.is_full(Task.CLIENT_SNAPSHOT):
            log_warn(self._log, "a snapshot download waits for earlier ones; check whether their clients are paused")
        async with self._run(Task.CLIENT_SNAPSHOT, "snapshot"), aclosing(self._export()) as responses:
            self._refuse_if_corrupt()  # the alarm may have come during the wait
            async for response in responses:
                yield response

    def _refuse_if_corrupt(self) -> None:
        """Only the member that an alarm names refuses: the operator needs copies of the others before a repair."""
        if any(alarm.memberID == self._member_id for alarm in self._alarms.list_alarms(rpc_pb2.CORRUPT)):
            raise Corrupt

    def check_stalled_snapshot(self) -> None:
        """Raise EtcdError if a download that is not read must give its disk space back."""
        try:
            self._backend.check_spare_room()
        except OSError as error:
            log_warn(self._log, "aborted a stalled snapshot download to free disk space", error=str(error))
            raise EtcdError("the snapshot's reader has stalled, and the member needs disk space", ABORTED) from error

    def _may_send_v2(self) -> bool:
        """Without v3 authentication any client gets a snapshot, so it must not have what needs a v2 password."""
        if self._auth.is_enabled or not has_authentication(self._v2store):
            return True
        log_warn(self._log, "the snapshot lacks the v2 keys and users, which need a password; enable v3 authentication")
        return False

    async def _export(self) -> AsyncGenerator[rpc_pb2.SnapshotResponse]:
        """Pass on what a child process writes. A file in between would delay the syncs of the log."""
        started = self._loop.time()
        version = self._membership.storage_version
        with closing(ClientSnapshot(self._backend, self._v2store, self._may_send_v2)) as export:
            await export.wait_begun()
            log_info(
                self._log,
                "sending database snapshot to client",
                total_bytes=export.size,
                storage_version=version,
            )
            remaining = export.size
            async with aclosing(export.read_blobs()) as blobs:
                async for blob in blobs:
                    remaining -= len(blob)
                    yield rpc_pb2.SnapshotResponse(remaining_bytes=remaining, blob=blob, version=version)
            sha256 = await export.read_digest()
            yield rpc_pb2.SnapshotResponse(remaining_bytes=0, blob=sha256, version=version)
        took = self._loop.time() - started
        self._metrics.backend_snapshot_duration_seconds.observe(took)
        log_info(
            self._log, "successfully sent database snapshot to client", total_bytes=export.size, took=Duration(took)
        )
