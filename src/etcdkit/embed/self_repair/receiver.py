"""The peer port of a member in repair: takes the snapshot that it has asked for, and answers no Raft message."""

import asyncio
import secrets
from collections.abc import Sequence
from contextlib import suppress

from etcdkit.embed.self_repair.donor import NONCE_HEADER, REPAIR_PATH
from etcdkit.pb.raft_values import Message
from etcdkit.raft.constants import MSG_HEARTBEAT
from etcdkit.transport.mux import ProtocolServer
from etcdkit.transport.peer import PeerNetwork
from etcdkit.transport.peer.connection import Handler, PeerConnection, RequestHead
from etcdkit.transport.peer.pipeline import RAFT_PATH
from etcdkit.transport.peer.requests import SnapshotUpload
from etcdkit.transport.peer.server import PeerServer


class Inbox:
    """Implements `transport.peer.Receiver`. The member sends nothing, so there is nothing to report."""

    def __init__(self) -> None:
        self.snapshots: asyncio.Queue[Message] = asyncio.Queue()
        self.acknowledged_index = 0
        self._has_heartbeat = asyncio.Event()

    def receive(self, message: Message) -> None:
        if message.type == MSG_HEARTBEAT:
            # A heartbeat's commit index is never beyond what its receiver has acknowledged.
            self.acknowledged_index = max(self.acknowledged_index, message.commit)
            self._has_heartbeat.set()

    async def wait_heartbeat(self, seconds: float) -> None:
        """A small snapshot can be faster than the first heartbeat. Without a leader, none comes."""
        with suppress(TimeoutError):
            await asyncio.wait_for(self._has_heartbeat.wait(), seconds)

    async def receive_snapshot(self, message: Message, path: str) -> bool:
        self.snapshots.put_nowait(message)
        return True

    def is_removed(self, member_id: int) -> bool:
        return False

    def report_unreachable(self, member_id: int) -> None: ...
    def report_unsent(self, proposal: Message) -> None: ...
    def report_down(self, member_id: int) -> None: ...
    def report_snapshot(self, member_id: int, ok: bool) -> None: ...
    def on_removed_here(self) -> None: ...
    def on_foreign_call(self, peer_urls: Sequence[str]) -> None: ...


class CountingUpload(SnapshotUpload):
    received_bytes = 0

    def on_body(self, data: bytes) -> None:
        self.received_bytes += len(data)
        super().on_body(data)


class RepairPort(PeerServer):
    """It refuses streams, so a leader posts its heartbeats, and no peer counts this member as connected for long."""

    def __init__(self, network: PeerNetwork, *, others: ProtocolServer) -> None:
        super().__init__(network, others=others)
        self.upload: CountingUpload | None = None
        self.renew_nonce()

    def renew_nonce(self) -> str:
        """Return the nonce that admits one snapshot. Earlier ones no longer do."""
        self._nonce = secrets.token_hex(16)
        return self._nonce

    def begin(self, request: RequestHead, connection: PeerConnection) -> Handler | None:
        if request.path == RAFT_PATH:
            return super().begin(request, connection)
        is_expected = secrets.compare_digest(request.headers.get(NONCE_HEADER, "").encode(), self._nonce.encode())
        if request.path != REPAIR_PATH or not is_expected:
            connection.answer(503, "this member is repairing its store")
        elif request.method != "POST":
            connection.answer(204)
        else:
            self.renew_nonce()
            self.upload = CountingUpload(self.reception, connection, request)
            return self.upload
        return None
