"""Sends a snapshot of the whole state to a follower that is too far behind for the log.

    raft's MsgSnap -> export (commit, child process) -> updated MsgSnap, database -> network -> result to raft

The snapshot is newer than the one in raft's message: it has the state at the time of the export. Its index, term,
configuration and v2 store are taken together, between two entries, and not before the replay of the log has ended. The
follower answers with the newer index, which raft accepts.

The log keeps its entries during the export, the transfer and the installation, so that the follower can continue with
the log afterwards. Otherwise a follower of a large, busy store would need one snapshot after the other, for ever.

Upstream: createMergedSnapshotMessage, sendMergedSnap.
"""

import asyncio
import logging
from collections import Counter
from collections.abc import Callable, Iterator
from contextlib import closing, contextmanager
from typing import Final, NamedTuple, Protocol

from etcdkit.base.ids import format_id
from etcdkit.base.invariant import InvariantError
from etcdkit.base.log import log_info, log_warn
from etcdkit.base.loop.tasks import wait_for_turn
from etcdkit.pb.raft_values import Message, Snapshot
from etcdkit.server.consensus.raft_node import RaftNode
from etcdkit.server.replay import LogReplay
from etcdkit.server.snapshot.export_stream import ExportStream
from etcdkit.server.upkeep.schedule import TaskSchedule
from etcdkit.state.v2store import Moment, V2Store
from etcdkit.storage.backend.bucket_store import ServerBackend
from etcdkit.storage.backend.jobs.runner import JobError
from etcdkit.storage.maintenance_rules import Task
from etcdkit.transport.peer.snapshot_post import SnapshotDatabase

# How long an installation is expected to take: upstream's releaseDelayAfterSnapshot, and more for a large file.
# The rate is half of what two busy cores reach with five million keys.
CATCH_UP_SECONDS: Final = 30.0
INSTALL_BYTES_PER_SECOND: Final = 10_000_000
# A follower on an overloaded machine needs longer, and would be too late again after each further snapshot. So it gets
# this many times as long, before the log is dropped. After the installation, it has as long as it needs.
PATIENCE_FACTOR: Final = 20
# The pause before an attempt, by the number of refusals in a row. A follower without room refuses each snapshot, and
# each export costs a commit and a process.
RETRY_SECONDS: Final = (0.0, 0.0, 1.0, 2.0, 4.0)


class SnapshotTransport(Protocol):
    """The peer transport: sends a snapshot, and reports the result to raft."""

    def send_snapshot(
        self, message: Message, database: SnapshotDatabase, on_done: Callable[[bool], None] | None = None
    ) -> None: ...

    def reads_native(self, member_id: int, /) -> bool:
        """Return whether a member has announced that it reads our store's own format."""

    def active_since(self, member_id: int, /) -> float | None:
        """Return the time since which a member is connected; None if it is not."""


class _Received(NamedTuple):
    """The last snapshot that a follower has received."""

    snapshot_index: int
    sent_at: float
    catch_up_seconds: float


class SnapshotSender:
    """Exports and sends snapshots to followers."""

    def __init__(
        self,
        *,
        backend: ServerBackend,
        schedule: TaskSchedule,
        v2store: V2Store,
        raft: RaftNode,
        replay: LogReplay,
        transport: SnapshotTransport,
        report_failure: Callable[[int], None],
        clock: Callable[[], float],
        log: logging.Logger,
    ) -> None:
        self._backend = backend
        self._v2store = v2store
        self._raft = raft
        self._replay = replay
        self._transport = transport
        self._report_failure = report_failure
        self._clock = clock
        self._log = log
        self._schedule = schedule
        self.in_flight = 0  # exports and transfers
        self._preparing: list[ExportStream] = []  # exports before their first byte
        self._received: dict[int, _Received] = {}  # by the id of the follower
        self._refusals: Counter[int] = Counter()  # in a row, by the id of the follower

    def is_log_needed(self, index: int) -> bool:
        """Return whether a follower that gets a snapshot, or has just got one, needs entries up to `index`."""
        if self.in_flight:
            return True
        return any(self._still_needs(member_id, index) for member_id in self._received)

    def _still_needs(self, member_id: int, index: int) -> bool:
        received, progress = self._received[member_id], self._raft.status().progress.get(member_id)
        if progress is None or progress.match >= index:
            return False
        if progress.match < received.snapshot_index:
            # Until a new member has installed the snapshot, it refuses our streams: it often seems not connected.
            return self._clock() < received.sent_at + PATIENCE_FACTOR * received.catch_up_seconds
        return self._transport.active_since(member_id) is not None

    def forget_caught_up(self, catchup_entries: int) -> None:
        """Treat the followers that have caught up after their snapshot like all others. Call it now and then."""
        for member_id, received in list(self._received.items()):
            is_recent = self._clock() < received.sent_at + PATIENCE_FACTOR * received.catch_up_seconds
            if not is_recent and not self._still_needs(member_id, self._raft.applied_index - catchup_entries):
                del self._received[member_id]

    def follower_indexes(self) -> list[int]:
        """Return, for each connected follower of this leader, the index after which it needs the log."""
        return [
            max(progress.match, progress.pending_snapshot)
            for member_id, progress in self._raft.status().progress.items()
            if member_id != self._raft.id and self._transport.active_since(member_id) is not None
        ]

    def is_copying(self) -> bool:
        """Return whether a snapshot is being exported, sent, or installed by a follower."""
        return self.in_flight > 0 or any(map(self._is_installing, self._received))

    def _is_installing(self, member_id: int) -> bool:
        received = self._received[member_id]
        is_recent = self._clock() < received.sent_at + received.catch_up_seconds
        progress = self._raft.status().progress.get(member_id) if is_recent else None
        return progress is not None and progress.match < received.snapshot_index

    def count_work_signs(self) -> int:
        """Return a number that changes while an export reads the store before its first byte."""
        return sum(export.work_signs for export in self._preparing)

    async def send(self, message: Message) -> None:
        """Export and send a snapshot; return once the follower has received it, or sending has failed."""
        if pause := RETRY_SECONDS[min(self._refusals[message.to], len(RETRY_SECONDS) - 1)]:
            await asyncio.sleep(pause)
        with self.keeping_log():
            async with self._schedule.admit(Task.FOLLOWER_SNAPSHOT):
                await self._send(message)

    @contextmanager
    def keeping_log(self) -> Iterator[None]:
        """Keep the log during an export and its transfer."""
        self.in_flight += 1
        try:
            yield
        finally:
            self.in_flight -= 1

    def note_donated(self, message: Message, size_bytes: int) -> None:
        """A member has received this snapshot for its repair. Let it continue with the log, too."""
        assert message.snapshot is not None
        self._raft.probe_after(message.to, message.snapshot.index)
        self._note_received(message, size_bytes)

    def _note_received(self, message: Message, size_bytes: int) -> None:
        """Keep the log while the receiver of this snapshot installs it and catches up."""
        assert message.snapshot is not None
        seconds = CATCH_UP_SECONDS + size_bytes / INSTALL_BYTES_PER_SECOND
        self._received[message.to] = _Received(message.snapshot.index, self._clock(), seconds)

    async def _send(self, message: Message) -> None:
        try:
            with closing(await self._export(message)) as export:
                await self._carry(message, export)
        except (JobError, OSError) as error:  # the follower must wait, and raft tries again
            log_warn(self._log, "failed to make a snapshot for a peer", to=format_id(message.to), error=str(error))
            self._report_failure(message.to)

    async def _export(self, message: Message) -> ExportStream:
        return await self.export(message, is_native=self._transport.reads_native(message.to))

    async def export(self, message: Message, *, is_native: bool) -> ExportStream:
        """Begin an export, and set the matching snapshot in `message`. This works in any role.

        The caller must close the result. Raise JobError or OSError.
        """
        await self._replay.wait_ended()
        moment: Moment | None = None

        def take_moment() -> None:
            nonlocal moment
            # A newer leader's snapshot has changed raft's configuration already, and the other parts not yet.
            if not self._raft.has_snapshot_pending:
                message.snapshot = self._describe_state()
                moment = self._v2store.begin_save()

        export = ExportStream(self._backend, take_moment, is_native)
        self._preparing.append(export)
        try:
            await export.wait_begun()
            if moment is None:
                raise JobError("this member is getting a snapshot itself")
            while not moment.step():
                await wait_for_turn("snapshots")
        except BaseException:
            export.close()
            raise
        finally:
            self._preparing.remove(export)
        assert message.snapshot is not None
        message.snapshot.data = moment.data()
        return export

    def _describe_state(self) -> Snapshot:
        """Return index, term and configuration of the state. The v2 store is at raft's applied index, too."""
        raft, index = self._raft, self._backend.consistent_index
        if index != raft.applied_index or not raft.applied_term:
            raise InvariantError(
                f"a snapshot would have the store of index {index}, "
                f"and the rest of index {raft.applied_index} in term {raft.applied_term}"
            )
        return Snapshot(b"", index, raft.applied_term, raft.conf_state)

    async def _carry(self, message: Message, export: ExportStream) -> None:
        assert message.snapshot is not None
        # Otherwise raft would continue after its older index, find that entry compacted, and send another snapshot.
        self._raft.note_snapshot_index(message.to, message.snapshot.index)
        fields = {
            "from": format_id(message.from_),
            "to": format_id(message.to),
            "bytes": export.size,
            "format": "native" if export.is_native else "bbolt",
            "snapshot-index": message.snapshot.index,
        }
        log_info(self._log, "sending merged snapshot", **fields)
        done: asyncio.Future[bool] = asyncio.get_running_loop().create_future()

        def finish(ok: bool) -> None:
            if not done.done():
                done.set_result(ok)

        self._transport.send_snapshot(message, export, finish)
        if not await done:
            self._refusals[message.to] += 1
        else:
            del self._refusals[message.to]
            self._note_received(message, export.size)
            log_info(self._log, "sent merged snapshot", **fields)
