"""The connections of a simulated member to the others: transport.peer.PeerNetwork's interface on the virtual network.

As in production, a member sends only to those that it knows, refuses messages of removed members, and tells these that
they are removed. An unknown member that sends something becomes known as a remote.
"""

from collections.abc import Callable, Mapping, Sequence
from contextlib import AbstractContextManager, nullcontext
from typing import Final

from etcdkit.pb.raft_values import Message
from etcdkit.server.snapshot.export_stream import ExportStream
from etcdkit.transport.peer import Receiver
from sim.world.backend import Tables
from sim.world.backend_jobs import VirtualExport
from sim.world.clock import ProcessLoop
from sim.world.disk import Disk
from sim.world.network import Network

# Added to the age of each connection: the quorum checks trust none that is younger than 5 s, and runs are short.
EXTRA_AGE_SECONDS: Final = 4.5


class VirtualPeers:
    """See the top of the file."""

    def __init__(
        self,
        member_id: int,
        receiver: Receiver,
        network: Network,
        loop: ProcessLoop,
        disk: Disk,
        *,
        on_send: Callable[[Sequence[Message]], None],
        versions: Mapping[int, str],
        are_upstream: bool = False,
        stepping: Callable[[Message], AbstractContextManager[None]] = lambda message: nullcontext(),
    ) -> None:
        """`on_send` sees all messages before they leave, and `stepping` surrounds the handling of those that arrive.

        `versions` are those that the members announce.
        """
        self._stepping = stepping
        self._versions = versions
        self._are_upstream = are_upstream
        self._member_id = member_id
        self.receiver = receiver
        self._network = network
        self._loop = loop
        self._disk = disk
        self._on_send = on_send
        self._known: set[int] = set()
        self.urls: dict[int, tuple[str, ...]] = {}  # only for the rules: members are found by their ids
        self._active_since: dict[int, float] = {}

    # -- called by the server

    def add_peer(self, member_id: int, urls: Sequence[str]) -> None:
        self._known.add(member_id)
        self.urls.setdefault(member_id, tuple(urls))

    def update_peer(self, member_id: int, urls: Sequence[str]) -> None:
        if member_id in self.urls:
            self.urls[member_id] = tuple(urls)

    def remove_peer(self, member_id: int) -> None:
        self._known.discard(member_id)
        self.urls.pop(member_id, None)
        self._active_since.pop(member_id, None)

    def send(self, messages: Sequence[Message]) -> None:
        self._on_send(messages)
        for message in messages:
            if message.to in self._known:
                self._network.send(message)

    def send_snapshot(
        self, message: Message, database: ExportStream, on_done: Callable[[bool], None] | None = None
    ) -> None:
        def finish(ok: bool) -> None:
            self.receiver.report_snapshot(message.to, ok)
            if on_done is not None:
                on_done(ok)

        if message.to in self._known:
            self._on_send([message])
            job = database.job
            assert isinstance(job, VirtualExport) and job.tables is not None
            self._network.send_snapshot(message, job.tables, lambda ok: self._loop.enter(finish, ok))
        else:
            finish(False)

    def reads_native(self, member_id: int) -> bool:
        return False  # simulated stores have no file format

    def active_since(self, member_id: int) -> float | None:
        """Return the loop time since which a member is connected; None if it is not."""
        since = self._active_since.get(member_id)
        return None if since is None else since - EXTRA_AGE_SECONDS

    def server_version(self, member_id: int) -> str | None:
        return self._versions.get(member_id)

    def runs_etcdkit(self, member_id: int) -> bool:
        return not self._are_upstream

    async def close(self) -> None:
        self._known.clear()

    # -- called by the network, in this member's process

    def receive(self, message: Message, tables: Tables | None) -> bool:
        """Give a message to the server; return False if its sender was removed from the cluster."""
        sender = message.from_
        if self.receiver.is_removed(sender):
            return False
        self._known.add(sender)
        self._active_since.setdefault(sender, self._loop.time())
        if message.snapshot is not None and tables is not None:
            self._disk.received[message.snapshot.index] = tables  # durable before raft gets the message
            self._loop.create_task(self._receive_snapshot(message, f"{message.snapshot.index}.snap.db"))
        else:
            with self._stepping(message):
                self.receiver.receive(message)
        return True

    async def _receive_snapshot(self, message: Message, path: str) -> None:
        with self._stepping(message):
            await self.receiver.receive_snapshot(message, path)

    def disconnected(self, member_id: int) -> None:
        """The other member is down, or cut off."""
        self._active_since.pop(member_id, None)
