"""One call: gRPC's framing of its messages, its flow control, and its outcome."""

import struct
from collections.abc import Callable, Iterable
from typing import TYPE_CHECKING, Final, Protocol

from h2.errors import ErrorCodes

from etcdkit.transport.http2.client_interface import Http2Session
from etcdkit.transport.http2.limits import HIGH_MARK_BYTES, LOW_MARK_BYTES
from etcdkit.transport.http2.outcome import BAD_FLAG, NO_ENCODING, TOO_LARGE, TRUNCATED

if TYPE_CHECKING:
    from etcdkit.transport.grpc.call import StreamHandler
    from etcdkit.transport.http2.pure.connection import Connection
    from etcdkit.transport.http2.pure.endpoint import PureEndpoint

# Before each message: whether it is compressed, and its size.
PREFIX: Final = struct.Struct(">BI")


class StreamOwner(Http2Session, Protocol):
    """What a call needs of its session."""

    endpoint: PureEndpoint
    last_stream_id: int

    def schedule(self, call: PureStream) -> None: ...
    def reset_call(self, call: PureStream, error: int) -> None: ...
    def end_call(self, call: PureStream, error: int) -> None: ...


class PureStream:
    def __init__(
        self, session: StreamOwner, stream_id: int, handler: StreamHandler, *, is_unary: bool, deadline: float
    ) -> None:
        self.session = session
        self.id = stream_id
        self.deadline = deadline  # 0: none
        self.message: bytes | None = None
        self.http_status: bytes | None = None
        self.grpc_status: bytes | None = None
        self.grpc_message: bytes | None = None
        self.error = 0
        self.expired = False
        self.unprocessed = False
        self.admit: Callable[[int], bool] | None = None
        self.refusal = 0
        self.refused_value = 0
        self._handler: StreamHandler | None = handler  # None once the call is over
        self._is_unary = is_unary
        self._encoding = b"identity"
        self._received = bytearray()  # the start of the next message
        self._window_used_bytes = 0
        self._is_paused = False
        self._unsent = bytearray()
        self._is_writer_waiting = False
        self._is_finishing = False
        self._is_end_sent = False

    def write(self, message: bytes) -> bool:
        if self._handler is None or self._is_finishing:
            return False
        self._unsent += PREFIX.pack(0, len(message))
        self._unsent += message
        self.session.schedule(self)
        if len(self._unsent) > HIGH_MARK_BYTES and not self._is_unary:
            self._is_writer_waiting = True
        return not self._is_writer_waiting

    def finish(self) -> None:
        self._is_finishing = True
        self.session.schedule(self)

    def reset(self) -> None:
        self.session.reset_call(self, ErrorCodes.CANCEL)

    def pause_reading(self) -> None:
        self._is_paused = True

    def resume_reading(self) -> None:
        if self._is_paused:
            self._is_paused = False
            self.session.schedule(self)

    # ---- used by the session

    def send(self, connection: Connection) -> bool:
        """Send what the windows allow; return whether that was all."""
        if self._is_window_due():
            connection.increment_flow_control_window(self._window_used_bytes, self.id)
            self._window_used_bytes = 0
        while self._unsent:
            size = min(connection.local_flow_control_window(self.id), connection.max_outbound_frame_size)
            if size <= 0:
                break
            self._is_end_sent = self._is_finishing and len(self._unsent) <= size
            connection.send_data(self.id, bytes(self._unsent[:size]), end_stream=self._is_end_sent)
            del self._unsent[:size]
        if self._is_finishing and not self._unsent and not self._is_end_sent:
            self._is_end_sent = True
            connection.end_stream(self.id)
        if self._is_writer_waiting and len(self._unsent) <= LOW_MARK_BYTES and self._handler is not None:
            self._is_writer_waiting = False
            self._handler.on_drain()
        return not self._unsent

    def handle_headers(self, headers: Iterable[tuple[bytes, bytes]]) -> None:
        fields = dict(headers)
        status = self.http_status or fields.get(b":status", b"")
        if not status.isdigit():
            self.session.reset_call(self, ErrorCodes.PROTOCOL_ERROR)
            return
        self.http_status = status
        self.grpc_status = fields.get(b"grpc-status")
        self.grpc_message = fields.get(b"grpc-message")
        self._encoding = fields.get(b"grpc-encoding", self._encoding)

    def handle_data(self, data: bytes, window_bytes: int) -> None:
        if self.message is not None:
            return  # A unary call has one response.
        self._received += data
        self._window_used_bytes += window_bytes
        while self._handler is not None and (message := self._take_message()) is not None:
            if self._is_unary:
                self.message = message
                self._received.clear()
            else:
                self._handler.on_message(message)
        if self._is_window_due():
            self.session.schedule(self)

    def handle_end(self) -> None:
        if self._received:
            self.refusal = TRUNCATED
        elif not self._is_unary and self._handler is not None:
            self._handler.on_end()
        if self._is_end_sent:
            self.session.end_call(self, ErrorCodes.NO_ERROR)
        else:
            self.session.reset_call(self, ErrorCodes.NO_ERROR)

    def handle_close(self, error: int) -> None:
        handler, self._handler = self._handler, None
        assert handler is not None, "a call ends once"
        self.error = int(error)
        is_refused_early = error == ErrorCodes.REFUSED_STREAM and self._is_unary and not self._is_end_sent
        self.unprocessed = self.id > self.session.last_stream_id or is_refused_early
        self._received.clear()
        self._unsent.clear()
        handler.on_close(self.error)

    def _is_window_due(self) -> bool:
        return not self._is_paused and 2 * self._window_used_bytes >= self.session.endpoint.stream_window_bytes

    def _take_message(self) -> bytes | None:
        """Return the next message if it is complete. End the call if it is not acceptable."""
        if len(self._received) < PREFIX.size:
            return None
        flag, size = PREFIX.unpack_from(self._received)
        end = PREFIX.size + size
        if size > self.session.endpoint.message_bytes_max or (self.admit is not None and not self.admit(size)):
            self._refuse(TOO_LARGE, size)
        elif flag > 1:
            self._refuse(BAD_FLAG, flag)
        elif flag and self._encoding == b"identity":
            self._refuse(NO_ENCODING, 0)
        elif len(self._received) >= end:
            # No `with`: an interrupt can skip its exit, and a view that survives forbids resizing the buffer.
            message = bytes(memoryview(self._received)[PREFIX.size : end])
            del self._received[:end]
            return self.session.endpoint.hooks.inflate(self, message) if flag else message
        return None

    def _refuse(self, reason: int, value: int) -> None:
        self.refusal = reason
        self.refused_value = value
        self.reset()
