"""A leader that sends snapshots, over a network that the test holds up."""

import asyncio
from collections.abc import Callable
from typing import Any

from etcdkit.base.log import silent_logger
from etcdkit.pb.raft_values import Message, Snapshot
from etcdkit.raft.constants import MSG_SNAP
from etcdkit.server.snapshot.export_stream import ExportStream
from etcdkit.server.snapshot.send import SnapshotSender
from etcdkit.state.members import Member
from tests.support.event_loop import until
from tests.support.server.member_on_disk import MemberOnDisk, RecordingNetwork

FOLLOWER = Member(id=0xF0, peer_urls=("http://127.0.0.1:23499",), is_learner=True)


class HeldNetwork(RecordingNetwork):
    """Holds the snapshots that it is given. Each takes until the test calls its function in `done`."""

    def __init__(self, **kwargs: Any) -> None:
        super().__init__(**kwargs)
        self.carried: list[tuple[Message, ExportStream]] = []
        self.done: list[Callable[[bool], None]] = []
        self.is_connected = True

    def reads_native(self, member_id: int) -> bool:
        return False

    def active_since(self, member_id: int) -> float | None:
        return 0.0 if self.is_connected else None

    def send_snapshot(
        self, message: Message, database: ExportStream, on_done: Callable[[bool], None] | None = None
    ) -> None:
        assert on_done is not None
        self.carried.append((message, database))
        self.done.append(on_done)


class Leader:
    """A leader with a learner, and the snapshots that it sends."""

    def __init__(self, member: MemberOnDisk) -> None:
        assert isinstance(member.network, HeldNetwork)
        self.member, self.network = member, member.network
        self.failed: list[int] = []
        self.now = 0.0
        self.sender = SnapshotSender(
            backend=member.backend,
            schedule=member.schedule,
            v2store=member.state.v2store,
            raft=member.raft,
            replay=member.replay,
            transport=self.network,
            report_failure=self.failed.append,
            clock=lambda: self.now,
            log=silent_logger(),
        )
        self.tasks: list[asyncio.Task[None]] = []

    def message(self) -> Message:
        """Return the message of raft: it has the snapshot of the log in memory, which is old."""
        member = self.member
        message = Message(MSG_SNAP, FOLLOWER.id, member.member_id, member.raft.term)
        message.snapshot = Snapshot(b"old", 1, 1, member.raft.conf_state)
        return message

    def begin(self) -> asyncio.Task[None]:
        task = asyncio.ensure_future(self.sender.send(self.message()))
        self.tasks.append(task)
        return task

    async def wait_carried(self, count: int) -> None:
        await until(lambda: len(self.network.carried) >= count)

    def children(self) -> list[Any]:
        """Return the running processes of exports."""
        started = [job._child.process for job in self.member.backend._jobs._jobs if job._child is not None]
        return [child for child in started if child.returncode is None]
