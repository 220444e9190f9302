"""Sends a snapshot to a peer: u64 big-endian length, raftpb.Message (MsgSnap), then the bytes of the database file.

    POST /raft/snapshot, Content-Type: application/octet-stream

A peer that runs etcdkit also gets the CRC-32C of length and message in a header, and the file's SHA-256 after the file.
Upstream would keep these bytes in its database, so it gets neither.

A file in the store's own format goes to /raft/snapshot/native, with the format's name in a header. So if the peer was
replaced by upstream after it announced that format, it refuses the file.

The database is read in pieces, the next one when the peer has taken most of the last: memory use does not depend on
its size. raft and the owner of the database get the result exactly once.

Upstream: rafthttp/snapshot_sender.go.
"""

import asyncio
from collections.abc import Callable, Sequence
from typing import Final, Protocol

import google_crc32c

from etcdkit.base.disk.file_digest import DIGEST_BYTES
from etcdkit.base.go.urls import Url
from etcdkit.base.ids import format_id
from etcdkit.base.log import log_info, log_warn
from etcdkit.pb.raft_values import Message
from etcdkit.storage.native_format import NATIVE_FORMAT
from etcdkit.transport.http1.client import IncomingAnswer
from etcdkit.transport.http1.client_connection import ClientConnection
from etcdkit.transport.peer.client import (
    ANSWER_BODY_BYTES_MAX,
    PeerFailure,
    RefusedAsRemoved,
    check_post_answer,
    dial,
    request_head,
    wait_answer,
)
from etcdkit.transport.peer.frames import encode_message_frame
from etcdkit.transport.peer.status import PeerStatus
from etcdkit.transport.peer.urls import UrlPicker
from etcdkit.transport.peer.world import World

SNAPSHOT_PATH: Final = "/raft/snapshot"
NATIVE_SNAPSHOT_PATH: Final = "/raft/snapshot/native"
NATIVE_HEADER: Final = "x-etcdkit-snapshot-format"
CHECKSUM_HEADER: Final = "x-etcdkit-message-crc32c"
PIECE_BYTES: Final = 1 << 20
# A receiver reads nothing while it syncs a large file, and answers only when all of it is on its disk.
PATIENCE_SECONDS: Final = 300.0

type OnDone = Callable[[bool], None]


class SnapshotDatabase(Protocol):
    """The `size` bytes of a database file and then their SHA-256, which can be read once."""

    size: int
    is_native: bool  # the store's own format, not bbolt

    async def read(self, size: int, /) -> bytes:
        """Return the next `size` bytes. Raise OSError."""


async def post_snapshot(
    world: World,
    url: Url,
    path: str,
    message: Message,
    database: SnapshotDatabase,
    *,
    headers: Sequence[tuple[str, str]] = (),
    is_checked: bool = True,
) -> None:
    """Post the message and the file; with `is_checked`, also their checksums. Raise PeerFailure or OSError."""
    frame = encode_message_frame(message)
    fields, size = [*headers, ("Content-Type", "application/octet-stream")], database.size
    if is_checked:
        fields.append((CHECKSUM_HEADER, str(google_crc32c.value(frame))))
        size += DIGEST_BYTES
    if database.is_native:
        fields.append((NATIVE_HEADER, NATIVE_FORMAT))
    fields.append(("Content-Length", str(len(frame) + size)))
    connection = await dial(world, url)
    try:
        reader = IncomingAnswer(connection)
        head = request_head(world, url, "POST", path, fields)
        connection.ask(head, reader, frame, body_bytes_max=ANSWER_BODY_BYTES_MAX)
        world.counters.traffic[message.to].sent_bytes += len(frame)
        await _write_file(world, message.to, connection, reader, database, size)
        check_post_answer(await wait_answer(reader, PATIENCE_SECONDS), path, message.to)
    finally:
        connection.close()


async def _write_file(
    world: World,
    member_id: int,
    connection: ClientConnection,
    reader: IncomingAnswer,
    database: SnapshotDatabase,
    size: int,
) -> None:
    """Write the file's bytes; stop early if the peer answers before the end, because that is a refusal."""
    position = 0
    while position < size and not reader.has_come:
        await asyncio.sleep(0)  # one piece in a turn, even if the database and the peer are fast
        piece = await database.read(min(PIECE_BYTES, size - position))
        if reader.has_come:
            return
        connection.write(piece)
        world.counters.traffic[member_id].sent_bytes += len(piece)
        position += len(piece)
        try:
            async with asyncio.timeout(PATIENCE_SECONDS):
                await connection.wait_writable()
        except TimeoutError:
            raise PeerFailure("i/o timeout while writing the snapshot") from None


class _Outcome:
    is_sent = False


class SnapshotPost:
    """Sends snapshots to one peer, each in a task of its own. raft sends at most one at a time to a follower."""

    def __init__(self, member_id: int, *, world: World, picker: UrlPicker, status: PeerStatus | None) -> None:
        self._member_id = member_id
        self._world = world
        self._picker = picker
        self._status = status
        self._tasks: set[asyncio.Task[None]] = set()

    def send(self, message: Message, database: SnapshotDatabase, on_done: OnDone | None) -> None:
        counters = self._world.counters
        counters.snapshot_send_inflights[self._member_id] += 1
        begun = self._world.loop.time()
        outcome = _Outcome()

        def finished(task: asyncio.Task[None]) -> None:
            # A done callback, because it also runs if the task is cancelled before it starts.
            self._tasks.discard(task)
            counters.snapshot_send_inflights[self._member_id] -= 1
            counters.snapshot_sends.add(self._member_id, self._world.loop.time() - begun)
            self._report(outcome.is_sent)
            if on_done is not None:
                on_done(outcome.is_sent)

        task = self._world.start(self._send(message, database, outcome))
        self._tasks.add(task)
        task.add_done_callback(finished)

    def close(self) -> None:
        """Cancel the transfers in progress."""
        for task in sorted(self._tasks, key=id):
            task.cancel()

    async def _send(self, message: Message, database: SnapshotDatabase, outcome: _Outcome) -> None:
        url = self._picker.pick()
        self._log_info("sending database snapshot", message, database.size)
        try:
            await self._post(url, message, database)
        except (PeerFailure, OSError) as error:
            self._failed(url, message, error)
            return
        outcome.is_sent = True
        self._log_info("sent database snapshot", message, database.size)
        if self._status is not None:
            self._status.activate()

    def _report(self, is_sent: bool) -> None:
        counters, receiver = self._world.counters, self._world.receiver
        if is_sent:
            counters.snapshot_send_success[self._member_id] += 1
        else:
            counters.snapshot_send_failures[self._member_id] += 1
            receiver.report_unreachable(self._member_id)
        receiver.report_snapshot(self._member_id, is_sent)

    async def _post(self, url: Url, message: Message, database: SnapshotDatabase) -> None:
        """Post the message and the file. Raise PeerFailure or OSError."""
        path = NATIVE_SNAPSHOT_PATH if database.is_native else SNAPSHOT_PATH
        is_checked = database.is_native or self._world.runs_etcdkit.get(self._member_id, False)
        await post_snapshot(self._world, url, path, message, database, is_checked=is_checked)

    def _failed(self, url: Url, message: Message, error: Exception) -> None:
        log_warn(
            self._world.log,
            "failed to send database snapshot",
            snapshot_index=message.snapshot.index if message.snapshot else 0,
            remote_peer_id=format_id(self._member_id),
            error=str(error),
        )
        self._picker.unreachable(url)
        if self._status is not None:
            self._status.deactivate("post", "snapshot", error)
        self._world.counters.sent_failures[self._member_id] += 1
        if isinstance(error, RefusedAsRemoved):
            self._world.receiver.on_removed_here()

    def _log_info(self, text: str, message: Message, size_bytes: int) -> None:
        log_info(
            self._world.log,
            text,
            snapshot_index=message.snapshot.index if message.snapshot else 0,
            remote_peer_id=format_id(self._member_id),
            bytes=size_bytes,
        )
