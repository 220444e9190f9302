"""Handlers for a peer's requests: one class for each kind that has a body or stays open.

    POST /raft              one raftpb.Message                        204
    POST /raft/snapshot     u64 length, raftpb.Message, database      204 once raft has it
    GET  /raft/stream/...   nothing                                   200 and endless chunks

Upstream: rafthttp/http.go.
"""

import asyncio
from typing import Final

import google_crc32c

from etcdkit.base.ids import format_id
from etcdkit.base.log import log_info, log_warn
from etcdkit.pb.raft_values import Message
from etcdkit.raft.constants import MSG_SNAP
from etcdkit.storage.native_format import NATIVE_FORMAT
from etcdkit.transport.peer.connection import PeerConnection, RequestHead
from etcdkit.transport.peer.frames import FRAME_BYTES_MAX, U64_BYTES, FrameError, decode_message, read_u64
from etcdkit.transport.peer.message_filter import MessageRefusal, is_well_formed
from etcdkit.transport.peer.receiver import SnapshotRefused
from etcdkit.transport.peer.reception import Reception
from etcdkit.transport.peer.snapshot_file import SnapshotFile
from etcdkit.transport.peer.snapshot_post import CHECKSUM_HEADER, NATIVE_HEADER
from etcdkit.transport.peer.stream_writer import StreamWriter

# Limit for all posted messages in progress together: the size of the largest one, as on a stream.
POSTED_BYTES_MAX: Final = FRAME_BYTES_MAX
# A snapshot's message contains the v2 store as JSON; etcd 3.6.14 has the same limit.
ENVELOPE_BYTES_MAX: Final = 64 << 20
# The leader sends one; that of a former leader may still be in progress.
SNAPSHOTS_AT_ONCE_MAX: Final = 2

JSON: Final = "application/json"


class RaftPost:
    """One raft message in a POST of its own."""

    def __init__(self, reception: Reception, connection: PeerConnection, request: RequestHead) -> None:
        self._reception = reception
        self._connection = connection
        self._sender = sender_of(request)
        self._parts: list[bytes] = []
        self._held_bytes = 0

    def on_body(self, data: bytes) -> None:
        self._parts.append(data)
        self._held_bytes += len(data)
        self._reception.posted_bytes += len(data)
        if self._held_bytes > FRAME_BYTES_MAX:
            self._release()
            self._connection.answer(400, "error reading raft message")
        elif self._reception.posted_bytes > POSTED_BYTES_MAX:
            self._release()
            self._connection.answer(503, "too many raft messages are being received")

    def on_end(self) -> None:
        data = b"".join(self._parts)
        self._release()
        try:
            message = decode_message(data)
        except FrameError as error:
            log_warn(
                self._reception.world.log,
                "failed to unmarshal Raft message",
                local_member_id=self._reception.world.own_id,
                error=str(error),
            )
            self._reception.count_failure(self._sender)
            self._connection.answer(400, "error unmarshalling raft message")
            return
        self._reception.count_received(message.from_, len(data))
        refusal = self._reception.message_filter.take(message)
        if refusal is None:
            self._connection.answer(204)
        else:
            answer_refusal(self._connection, refusal)

    def on_lost(self, error: Exception | None) -> None:
        self._release()

    def _release(self) -> None:
        self._reception.posted_bytes -= self._held_bytes
        self._held_bytes = 0
        self._parts = []


class StreamRequest:
    """A peer's request for a stream. Its writer is told when the connection ends."""

    def __init__(self, connection: PeerConnection, writer: StreamWriter) -> None:
        self._connection = connection
        self._writer = writer

    def on_body(self, data: bytes) -> None:
        """Ignore it: such a request has no body."""

    def on_end(self) -> None:
        """Nothing to do: the stream stays open."""

    def on_lost(self, error: Exception | None) -> None:
        self._writer.lost(self._connection, error)


class SnapshotUpload:
    """A posted snapshot: the message is read into memory, the database is written to disk."""

    def __init__(self, reception: Reception, connection: PeerConnection, request: RequestHead) -> None:
        self._reception = reception
        self._world = reception.world
        self._connection = connection
        self._sender = reception.known(sender_of(request))
        self._length = int(request.headers.get("content-length", "0") or "0")
        self._checksum = request.headers.get(CHECKSUM_HEADER)  # None from upstream
        self._format = request.headers.get(NATIVE_HEADER)  # None for bbolt
        self._envelope = bytearray()
        self._file: SnapshotFile | None = None  # Invariant: None until the message has been read and accepted.
        self._task: asyncio.Task[None] | None = None
        self._begun = self._world.loop.time()
        self._is_ok = False
        reception.snapshot_count += 1
        self._world.counters.snapshot_receive_inflights[self._sender] += 1

    def on_body(self, data: bytes) -> None:
        if self._file is None:
            self._envelope += data
            self._read_envelope()
            return
        self._file.feed(data)
        if self._file.is_full:
            self._connection.pause()

    def on_end(self) -> None:
        if self._file is None:
            self._refuse(400, "failed to decode raft message (unexpected EOF)")
        else:
            self._file.end()

    def on_lost(self, error: Exception | None) -> None:
        if self._task is None:
            self._close(ok=False)
        else:
            self._task.cancel()

    # ---- the message

    def _read_envelope(self) -> None:
        if len(self._envelope) < U64_BYTES:
            return
        size = read_u64(bytes(self._envelope[:U64_BYTES]), 0)
        if size > ENVELOPE_BYTES_MAX:
            self._refuse(400, "failed to decode raft message (rafthttp: error limit exceeded)")
            return
        end = U64_BYTES + size
        if len(self._envelope) < end:
            return
        if self._checksum not in (None, str(google_crc32c.value(bytes(memoryview(self._envelope)[:end])))):
            self._refuse(400, "failed to decode raft message (it does not match its checksum)")
            return
        rest = bytes(memoryview(self._envelope)[end:])
        try:
            message = decode_message(bytes(memoryview(self._envelope)[U64_BYTES:end]))
        except FrameError as error:
            self._refuse(400, f"failed to decode raft message ({error})")
            return
        self._envelope = bytearray()
        self._reception.count_received(message.from_, size)
        if self._is_welcome(message):
            self._begin_file(message, end, rest)

    def _is_welcome(self, message: Message) -> bool:
        """Check the message before the database is received; answer and return False if it is refused."""
        if message.type != MSG_SNAP or not is_well_formed(message):
            self._refuse(400, "wrong raft message type")
            return False
        if self._format is not None and (self._format != NATIVE_FORMAT or self._checksum is None):
            self._refuse(415, f"this member reads snapshots as bbolt, or as {NATIVE_FORMAT} with checksums")
            return False
        refusal = self._reception.message_filter.check(message)
        if refusal is not None:
            self._close(ok=False)
            answer_refusal(self._connection, refusal)
            return False
        return True

    def _begin_file(self, message: Message, envelope_bytes: int, rest: bytes) -> None:
        assert message.snapshot is not None
        self._log_info("receiving database snapshot", message)
        self._file = SnapshotFile(
            self._world.snap_directory,
            message.snapshot.index,
            rng=self._world.rng,
            on_room=self._connection.resume,
            has_digest=self._checksum is not None,
            is_native=self._format is not None,
        )
        self._task = self._world.start(self._save(message, self._file, max(0, self._length - envelope_bytes)))
        # A done callback, because it also runs if the task is cancelled before it starts.
        self._task.add_done_callback(self._saved)
        if rest:
            self._file.feed(rest)

    # ---- the database

    async def _save(self, message: Message, file: SnapshotFile, expected_bytes: int) -> None:
        try:
            path = await file.wait_saved(expected_bytes)
        except OSError as error:
            log_warn(self._world.log, "failed to save incoming database snapshot", error=str(error))
            self._connection.answer(500, f"failed to save KV snapshot ({error})")
            return
        self._reception.count_received(message.from_, file.size_bytes)
        self._log_info("received and saved database snapshot", message, file.size_bytes)
        # Even if the sender has disconnected meanwhile, the snapshot is complete and useful to raft.
        try:
            if await self._world.receiver.receive_snapshot(message, path):
                file.keep()
        except SnapshotRefused as error:
            self._connection.answer(500, f"failed to process raft message ({error})")
            return
        except Exception:
            self._connection.answer(500, "failed to process raft message")
            raise
        self._connection.answer(204)
        self._is_ok = True

    def _saved(self, task: asyncio.Task[None]) -> None:
        assert self._file is not None
        self._file.discard()
        self._close(ok=self._is_ok)

    # ---- the end

    def _refuse(self, status: int, text: str) -> None:
        log_warn(self._world.log, "refused a database snapshot", remote_peer_id=format_id(self._sender), error=text)
        self._reception.count_failure(self._sender)
        self._close(ok=False)
        self._connection.answer(status, text)

    def _close(self, *, ok: bool) -> None:
        """Update the counters; does nothing the second time."""
        if self._begun < 0:
            return
        counters = self._world.counters
        counters.snapshot_receives.add(self._sender, self._world.loop.time() - self._begun)
        self._begun = -1.0
        self._envelope = bytearray()
        self._reception.snapshot_count -= 1
        counters.snapshot_receive_inflights[self._sender] -= 1
        if ok:
            counters.snapshot_receive_success[self._sender] += 1
        else:
            counters.snapshot_receive_failures[self._sender] += 1

    def _log_info(self, text: str, message: Message, size_bytes: int | None = None) -> None:
        assert message.snapshot is not None
        fields: dict[str, object] = {} if size_bytes is None else {"incoming_snapshot_size_bytes": size_bytes}
        log_info(
            self._world.log,
            text,
            local_member_id=self._world.own_id,
            remote_snapshot_sender_id=format_id(message.from_),
            incoming_snapshot_index=message.snapshot.index,
            **fields,
        )


def answer_refusal(connection: PeerConnection, refusal: MessageRefusal) -> None:
    connection.answer(refusal.status, refusal.body(), content_type=JSON)


def sender_of(request: RequestHead) -> int:
    """Return the id in X-Server-From, or 0."""
    return parse_id(request.headers.get("x-server-from", "")) or 0


def parse_id(text: str) -> int | None:
    """Return the id that `text` holds in hex, or None."""
    # int() would also accept signs, spaces, underscores and a prefix.
    if not 1 <= len(text) <= 16 or any(letter not in "0123456789abcdefABCDEF" for letter in text):
        return None
    return int(text, 16)
