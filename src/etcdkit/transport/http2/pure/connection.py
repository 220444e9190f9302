"""The state machine of h2, adapted to gRPC through its public methods.

Differences from h2
  * A GOAWAY is reported, but h2 never sees it. It would reject all later frames, also the responses to calls in flight.
  * Frames that arrive for a cancelled call are ignored (RFC 9113, 5.1). h2 answers each with another RST_STREAM, which
    a server counts as a rapid reset attack.
"""

import logging
import struct
from collections.abc import Iterator
from typing import Final

from h2.config import H2Configuration
from h2.connection import H2Connection
from h2.errors import ErrorCodes
from h2.events import ConnectionTerminated, Event
from h2.exceptions import FrameTooLargeError, ProtocolError
from h2.settings import SettingCodes

from etcdkit.transport.http2.pure import frames

_GOAWAY_FIELDS: Final = struct.Struct(">5xIII")  # the frame's stream, the last accepted stream, the error code

# hpack logs all header fields at DEBUG, including the token. A root logger at that level must not reveal it.
if logging.getLogger("hpack").level == logging.NOTSET:
    logging.getLogger("hpack").setLevel(logging.INFO)


class Connection(H2Connection):
    """Use `feed`, `take_frame`, `receive_frame` and `take_output` instead of `receive_data` and `data_to_send`."""

    def __init__(self, *, is_client: bool, window_bytes: int) -> None:
        # We write our own fields, and check those that we read.
        config = H2Configuration(
            client_side=is_client,
            validate_outbound_headers=False,
            normalize_outbound_headers=False,
            validate_inbound_headers=False,
            normalize_inbound_headers=False,
        )
        super().__init__(config)
        self._window_bytes = window_bytes
        self._input = bytearray()
        self.output: list[bytes] = []  # Each item has one frame, or a few.
        self.output_bytes = 0

    def feed(self, data: bytes) -> None:
        self._input += data

    def take_frame(self) -> bytes | None:
        """Return the next frame if it is complete. Raise ProtocolError."""
        return _take_frame(self._input)

    def receive_frame(self, frame: bytes) -> list[Event]:
        """Return the events of a frame. Raise ProtocolError."""
        if frame[3] == frames.GOAWAY:
            return [_read_goaway(frame)]
        self.queue()
        events = self.receive_data(frame)
        replies = bytearray(self.data_to_send())
        while reply := _take_frame(replies):
            if events or reply[3] != frames.RST_STREAM or reply[-1] != ErrorCodes.STREAM_CLOSED:
                self.queue(reply)
        self.refill_window()
        return events

    def queue(self, frame: bytes = b"") -> None:
        """Move h2's frames to `output`, and add one of our own."""
        if data := self.data_to_send() + frame:
            self.output.append(data)
            self.output_bytes += len(data)

    def take_output(self) -> bytes:
        self.queue()
        output, self.output, self.output_bytes = self.output, [], 0
        return b"".join(output)

    def refill_window(self) -> None:
        """Only the windows of the streams limit memory, so that a paused stream does not block the others."""
        used_bytes = self._window_bytes - self.inbound_flow_control_window
        if 2 * used_bytes >= self._window_bytes:
            self.increment_flow_control_window(used_bytes)


class ClientH2Connection(Connection):
    # h2 remembers closed streams to recognize their late frames. Its default costs about 10 MB for each connection.
    MAX_CLOSED_STREAMS = 16384

    def __init__(self, *, stream_window_bytes: int, connection_window_bytes: int) -> None:
        super().__init__(is_client=True, window_bytes=connection_window_bytes)
        self.initiate_connection()
        self.update_settings({SettingCodes.ENABLE_PUSH: 0, SettingCodes.INITIAL_WINDOW_SIZE: stream_window_bytes})
        self.refill_window()

    def receive(self, data: bytes) -> Iterator[Event]:
        """Yield the events of these bytes. Raise ProtocolError."""
        self.feed(data)
        while frame := self.take_frame():
            yield from self.receive_frame(frame)


def _take_frame(buffer: bytearray) -> bytes | None:
    if len(buffer) < frames.HEADER_BYTES:
        return None
    size = int.from_bytes(buffer[:3])
    if size > frames.PAYLOAD_BYTES_MAX:  # For example, the text of an HTTP/1.1 server.
        raise FrameTooLargeError(f"a frame of {size} bytes is too large")
    end = frames.HEADER_BYTES + size
    if end > len(buffer):
        return None
    frame = bytes(buffer[:end])
    del buffer[:end]
    return frame


def _read_goaway(frame: bytes) -> ConnectionTerminated:
    if len(frame) < _GOAWAY_FIELDS.size:
        raise ProtocolError("a GOAWAY frame is too short")
    stream_id, last_stream_id, error_code = _GOAWAY_FIELDS.unpack_from(frame)
    if stream_id:
        raise ProtocolError("a GOAWAY frame belongs to a stream")
    event = ConnectionTerminated()
    event.last_stream_id = last_stream_id & H2Connection.HIGHEST_ALLOWED_STREAM_ID
    event.error_code = error_code
    return event
