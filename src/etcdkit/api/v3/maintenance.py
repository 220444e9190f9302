"""The Maintenance service: alarms, status, snapshots, hashes and more. Source: etcdserverpb.Maintenance."""

import asyncio
import time
from contextlib import suppress
from typing import Final

from etcdkit.api.v3.dispatch import Dispatcher, auth_info_of, unary
from etcdkit.api.v3.header import HeaderEncoder
from etcdkit.base.errors import ABORTED, UNKNOWN, EtcdError
from etcdkit.base.loop.tasks import TaskOwner
from etcdkit.pb import rpc_pb2
from etcdkit.server.membership.downgrade import Downgrades
from etcdkit.server.membership.leader_transfer import LeaderTransfer
from etcdkit.server.requests.recheck import Recheck
from etcdkit.server.upkeep.maintenance import Maintenance
from etcdkit.state.request import proposal as kinds
from etcdkit.transport.grpc.call import Call, StreamHandler

# Each download needs a process, and a slow one a file, so a client that does not read must not keep them for ever.
# It holds little memory, so the budget does not end it.
STALL_SECONDS_MAX: Final = 900.0
# After this time, a stalled download stays only while the disk has room.
STALL_SECONDS_MIN: Final = 60.0
STALL_CHECK_SECONDS: Final = 1.0
# Blobs that are queued before the sender waits for room: half a MiB. Each wait takes two turns of the loop.
QUEUED_BLOBS: Final = 16
# etcd's text for an unknown action of a downgrade request.
UNKNOWN_ACTION_TEXT: Final = "etcdserver: unknown method"


class MaintenanceApi:
    """Handlers of Alarm, Status, Defragment, Hash, HashKV, Snapshot, MoveLeader and Downgrade."""

    def __init__(
        self,
        dispatcher: Dispatcher,
        header: HeaderEncoder,
        maintenance: Maintenance,
        leader_transfer: LeaderTransfer,
        downgrades: Downgrades,
        tasks: TaskOwner,
    ) -> None:
        self._leadership = leader_transfer
        self._downgrades = downgrades
        self._dispatcher = dispatcher
        self._header = header
        self._maintenance = maintenance
        self._tasks = tasks
        self.alarm = unary(rpc_pb2.AlarmRequest.FromString, self._alarm)
        self.status = unary(rpc_pb2.StatusRequest.FromString, self._status)
        self.defragment = unary(rpc_pb2.DefragmentRequest.FromString, self._defragment)
        self.hash = unary(rpc_pb2.HashRequest.FromString, self._hash)
        self.hash_kv = unary(rpc_pb2.HashKVRequest.FromString, self._hash_kv)
        self.move_leader = unary(rpc_pb2.MoveLeaderRequest.FromString, self._move_leader)
        self.downgrade = unary(rpc_pb2.DowngradeRequest.FromString, self._downgrade)

    def _alarm(self, call: Call, request: rpc_pb2.AlarmRequest) -> None:
        self._dispatcher.propose(call, kinds.ALARM, request, request.SerializeToString())

    def _status(self, call: Call, request: rpc_pb2.StatusRequest) -> None:
        call.respond(self._header.encode(0) + self._maintenance.status().SerializeToString())

    def _defragment(self, call: Call, request: rpc_pb2.DefragmentRequest) -> None:
        self._dispatcher.answer_later(call, self._defragment_now(call))

    async def _defragment_now(self, call: Call) -> bytes:
        await self._maintenance.defragment(self._dispatcher.recheck_of(call))
        return b""  # like etcd, no header in this response

    def _hash(self, call: Call, request: rpc_pb2.HashRequest) -> None:
        self._dispatcher.answer_later(call, self._hash_now())

    async def _hash_now(self) -> bytes:
        result, revision = await self._maintenance.hash()
        return self._header.encode(revision) + rpc_pb2.HashResponse(hash=result).SerializeToString()

    def _hash_kv(self, call: Call, request: rpc_pb2.HashKVRequest) -> None:
        self._dispatcher.answer_later(call, self._hash_kv_now(request.revision))

    async def _hash_kv_now(self, revision: int) -> bytes:
        result = await self._maintenance.hash_kv(revision)
        response = rpc_pb2.HashKVResponse(
            hash=result.hash, compact_revision=result.compact_revision, hash_revision=result.hash_revision
        )
        return self._header.encode(result.revision) + response.SerializeToString()

    def _move_leader(self, call: Call, request: rpc_pb2.MoveLeaderRequest) -> None:
        self._dispatcher.answer_later(call, self._move_leader_now(request.targetID, call.deadline))

    async def _move_leader_now(self, transferee: int, deadline: float | None) -> bytes:
        if deadline is not None:
            # On macOS, uvloop's clock also counts the time that the machine has slept.
            deadline += asyncio.get_running_loop().time() - time.monotonic()
        await self._leadership.move_leader(transferee, deadline=deadline)
        return b""  # like etcd, no header in this response

    def _downgrade(self, call: Call, request: rpc_pb2.DowngradeRequest) -> None:
        self._dispatcher.answer_later(call, self._downgrade_now(call, request))

    async def _downgrade_now(self, call: Call, request: rpc_pb2.DowngradeRequest) -> bytes:
        auth_info, recheck = auth_info_of(call), self._dispatcher.recheck_of(call)
        if request.action == rpc_pb2.DowngradeRequest.VALIDATE:
            version = await self._downgrades.validate(request.version, recheck)
        elif request.action == rpc_pb2.DowngradeRequest.ENABLE:
            version = await self._downgrades.enable(request.version, auth_info, recheck=recheck)
        elif request.action == rpc_pb2.DowngradeRequest.CANCEL:
            version = await self._downgrades.cancel(auth_info, recheck=recheck)
        else:
            raise EtcdError(UNKNOWN_ACTION_TEXT, UNKNOWN)
        return self._header.encode(0) + rpc_pb2.DowngradeResponse(version=version).SerializeToString()

    # -- the snapshot stream

    def snapshot(self, call: Call) -> StreamHandler:
        return SnapshotStream(call, self._maintenance, self._tasks, self._dispatcher.recheck_of(call))


class SnapshotStream:
    """One download. The next blobs are read when the transport has room."""

    def __init__(self, call: Call, maintenance: Maintenance, tasks: TaskOwner, recheck: Recheck) -> None:
        self._recheck = recheck
        self._call = call
        self._maintenance = maintenance
        self._tasks = tasks
        self._has_room = asyncio.Event()
        self._has_room.set()
        self._is_started = False

    def on_message(self, message: bytes, /) -> None:
        if not self._is_started:
            self._is_started = True
            self._tasks.start_request(self._send(), lambda error: self._call.fail(error.code, error.text))

    def on_end(self) -> None:
        """Nothing to do: there is only one request."""

    def on_drain(self) -> None:
        self._has_room.set()

    def on_close(self, error: int, /) -> None:
        self._has_room.set()

    async def _send(self) -> None:
        self._recheck()  # the request may come long after the headers
        blobs = self._maintenance.snapshot()
        count = 0
        try:
            async for response in blobs:
                if self._call.closed:
                    break
                if count == 0:
                    self._recheck()  # the content is decided by now, so later changes do not end a backup
                count += 1
                has_room = self._call.write(response.SerializeToString())  # like etcd, no header
                if not has_room and count % QUEUED_BLOBS == 0:
                    await self._wait_for_reader()
            else:
                self._call.finish()
        finally:
            await blobs.aclose()  # type: ignore[attr-defined]

    async def _wait_for_reader(self) -> None:
        """Return when the transport has room, or the call is closed. Raise EtcdError."""
        self._has_room.clear()
        started = time.monotonic()
        while not self._has_room.is_set():
            stalled_seconds = time.monotonic() - started
            if stalled_seconds >= STALL_SECONDS_MAX:
                raise EtcdError("the snapshot's reader has taken nothing for too long", ABORTED)
            if stalled_seconds >= STALL_SECONDS_MIN:
                self._maintenance.check_stalled_snapshot()
            with suppress(TimeoutError):
                async with asyncio.timeout(STALL_CHECK_SECONDS):
                    await self._has_room.wait()
