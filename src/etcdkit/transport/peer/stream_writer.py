"""Stream writer: writes one kind of stream to a peer, as the endless answer to the peer's request.

Rules
  * Only the newest connection is used; the previous one is closed when it arrives.
  * Bytes that the peer has not read wait in the transport, up to the kind's limit. Beyond it messages are dropped and
    raft is told, which then sends less. Appends and heartbeats use different streams.
  * An idle stream sends a heartbeat three times per read timeout. It is closed if the peer reads nothing for the write
    timeout.

Upstream: rafthttp/stream.go, streamWriter.
"""

import asyncio
from typing import Protocol

from etcdkit.base.ids import format_id
from etcdkit.base.log import log_info, log_warn
from etcdkit.pb.raft_values import Message
from etcdkit.transport.peer.down_check import DownCheck
from etcdkit.transport.peer.status import PeerStatus
from etcdkit.transport.peer.stream_kind import StreamKind
from etcdkit.transport.peer.world import World


class OutgoingStream(Protocol):
    """The server side of a connection on which a peer asked for a stream; the head of the answer is already written."""

    @property
    def transport(self) -> asyncio.Transport: ...
    def abort(self) -> None:
        """Close now, without telling the writer."""


class StreamWriter:
    """One kind of stream to one peer; see the top of the file."""

    def __init__(
        self, kind: StreamKind, member_id: int, *, world: World, status: PeerStatus, down_check: DownCheck
    ) -> None:
        self.kind = kind
        self._member_id = member_id
        self._world = world
        self._counters = world.counters
        self._traffic = world.counters.traffic[member_id]
        self._waiting_bytes_max = kind.waiting_bytes_max
        self._status = status
        self._down_check = down_check
        self._stream: OutgoingStream | None = None
        self._encoder = kind.encoder()
        self._timer: asyncio.TimerHandle | None = None
        self._written_bytes = 0
        self._taken_bytes = 0
        self._taken_at = 0.0
        self._log_info("started stream writer with remote peer")

    @property
    def is_attached(self) -> bool:
        return self._stream is not None

    def attach(self, stream: OutgoingStream) -> None:
        """Use this connection from now on."""
        self._down_check.on_stream_opened()
        if self._stream is not None:
            self._close_stream()
            self._log_warn("closed TCP streaming connection with remote peer")
        self._stream = stream
        self._encoder = self.kind.encoder()
        self._written_bytes = self._taken_bytes = 0
        self._taken_at = self._world.loop.time()
        self._timer = self._world.loop.call_later(self._world.timeouts.link_heartbeat_seconds, self._tick)
        self._status.activate()
        log_info(
            self._world.log,
            "set message encoder",
            **{"from": self._world.own_id},
            to=format_id(self._member_id),
            stream_type=self.kind.name,
        )
        self._log_info("established TCP streaming connection with remote peer")

    def send(self, messages: list[Message]) -> int:
        """Write the messages; return how many were accepted, counted from the first. The stream must be attached."""
        assert self._stream is not None
        transport = self._stream.transport
        room = self._waiting_bytes_max - transport.get_write_buffer_size()
        frames: list[bytes] = []
        size = 0
        for message in messages:
            # The message that passes the limit is still sent: one larger than the limit could otherwise never be sent.
            if size >= room:
                break
            frame = self._encoder.encode(message)
            size += len(frame)
            frames.append(frame)
        if frames:
            self._write(transport, frames, size)
        return len(frames)

    def lost(self, stream: OutgoingStream, error: Exception | None) -> None:
        """The connection was closed by the peer or by an error."""
        if stream is not self._stream:
            return
        self._drop("write", error or EOFError("EOF"))

    def close(self) -> None:
        """Close for good."""
        if self._stream is not None:
            self._close_stream()
            self._log_warn("closed TCP streaming connection with remote peer")
        self._log_info("stopped TCP streaming connection with remote peer")

    # ---- time

    def _tick(self) -> None:
        """Send a heartbeat if the stream is idle, and close it if the peer does not read."""
        assert self._stream is not None
        now = self._world.loop.time()
        waiting = self._stream.transport.get_write_buffer_size()
        taken = self._written_bytes - waiting
        if waiting == 0 or taken > self._taken_bytes:
            self._taken_bytes, self._taken_at = taken, now
        elif now - self._taken_at >= self._world.timeouts.write_seconds:
            self._drop("heartbeat", TimeoutError("i/o timeout"))
            return
        if waiting == 0:
            # If other bytes are still waiting, a heartbeat is not needed.
            self._write(self._stream.transport, [self.kind.link_heartbeat], len(self.kind.link_heartbeat))
        self._timer = self._world.loop.call_later(self._world.timeouts.link_heartbeat_seconds, self._tick)

    # ---- bytes

    def _write(self, transport: asyncio.Transport, frames: list[bytes], size: int) -> None:
        """Write the frames as one chunk of the answer."""
        chunk = b"%x\r\n%b\r\n" % (size, b"".join(frames))
        self._written_bytes += len(chunk)
        self._traffic.sent_bytes += size
        transport.write(chunk)

    def _drop(self, action: str, error: Exception) -> None:
        self._status.deactivate(action, self.kind.name, error)
        self._counters.sent_failures[self._member_id] += 1
        self._close_stream()
        self._log_warn("lost TCP streaming connection with remote peer")
        self._world.receiver.report_unreachable(self._member_id)

    def _close_stream(self) -> None:
        stream, self._stream = self._stream, None
        if self._timer is not None:
            self._timer.cancel()
            self._timer = None
        if stream is not None:
            stream.abort()
            self._down_check.on_stream_closed()

    def _log_info(self, text: str) -> None:
        log_info(self._world.log, text, **self._fields())

    def _log_warn(self, text: str) -> None:
        log_warn(self._world.log, text, **self._fields())

    def _fields(self) -> dict[str, object]:
        return {
            "stream_writer_type": self.kind.name,
            "local_member_id": self._world.own_id,
            "remote_peer_id": format_id(self._member_id),
        }
