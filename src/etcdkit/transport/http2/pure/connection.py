"""The state machine of h2, adapted to gRPC through its public methods.

Differences from h2
  * A GOAWAY is reported, but h2 never sees it. It would reject all later frames, also the responses to calls in flight.
  * Frames that arrive for a cancelled call are ignored (RFC 9113, 5.1). h2 answers each with another RST_STREAM, which
    a server counts as a rapid reset attack.
"""

from __future__ import annotations

import logging
import struct
from collections.abc import Iterator
from typing import Final

from h2.config import H2Configuration
from h2.connection import H2Connection
from h2.errors import ErrorCodes
from h2.events import ConnectionTerminated, Event
from h2.exceptions import ProtocolError
from h2.settings import SettingCodes

FRAME_HEADER_BYTES: Final = 9
# The default of RFC 9113, which we do not raise.
FRAME_PAYLOAD_BYTES_MAX: Final = 16384
RST_STREAM: Final = 3
GOAWAY: Final = 7
_GOAWAY_FIELDS: Final = struct.Struct(">5xIII")  # the frame's stream, the last accepted stream, the error code

# We write the request's fields ourselves, and read only four fields of a response.
_CONFIG: Final = H2Configuration(
    validate_outbound_headers=False,
    normalize_outbound_headers=False,
    validate_inbound_headers=False,
    normalize_inbound_headers=False,
)

# hpack logs all header fields at DEBUG, including the token. A root logger at that level must not reveal it.
if logging.getLogger("hpack").level == logging.NOTSET:
    logging.getLogger("hpack").setLevel(logging.INFO)


class Connection(H2Connection):
    """Use `receive` and `take_output` instead of `receive_data` and `data_to_send`."""

    # h2 remembers closed streams to recognize their late frames. Its default costs about 10 MB for each connection.
    MAX_CLOSED_STREAMS = 16384

    def __init__(self, *, stream_window_bytes: int, connection_window_bytes: int) -> None:
        super().__init__(_CONFIG)
        self._connection_window_bytes = connection_window_bytes
        self._incomplete_frame = b""
        self._output = bytearray()
        self.initiate_connection()
        self.update_settings({SettingCodes.ENABLE_PUSH: 0, SettingCodes.INITIAL_WINDOW_SIZE: stream_window_bytes})
        self._refill_window()

    def receive(self, data: bytes) -> Iterator[Event]:
        """Yield the events of these bytes. Raise ProtocolError."""
        frames, self._incomplete_frame = _split_frames(self._incomplete_frame + data)
        for frame in frames:
            if frame[3] == GOAWAY:
                yield _read_goaway(frame)
            else:
                yield from self._receive_one(frame)
        self._refill_window()

    def take_output(self) -> bytes:
        output = bytes(self._output) + self.data_to_send()
        self._output.clear()
        return output

    def _receive_one(self, frame: bytes) -> list[Event]:
        self._output += self.data_to_send()
        events = self.receive_data(frame)
        replies, _ = _split_frames(self.data_to_send())
        for reply in replies:
            if reply[3] != RST_STREAM or reply[-1] != ErrorCodes.STREAM_CLOSED:
                self._output += reply
        return events

    def _refill_window(self) -> None:
        """Only the windows of the streams limit memory, so that a paused stream does not block the others."""
        used_bytes = self._connection_window_bytes - self.inbound_flow_control_window
        if 2 * used_bytes >= self._connection_window_bytes:
            self.increment_flow_control_window(used_bytes)


def _split_frames(data: bytes) -> tuple[list[bytes], bytes]:
    """Return the complete frames, and the rest."""
    frames = []
    start = 0
    while start + FRAME_HEADER_BYTES <= len(data):
        size = int.from_bytes(data[start : start + 3])
        if size > FRAME_PAYLOAD_BYTES_MAX:  # For example, the text of an HTTP/1.1 server.
            raise ProtocolError(f"a frame of {size} bytes is too large")
        end = start + FRAME_HEADER_BYTES + size
        if end > len(data):
            break
        frames.append(data[start:end])
        start = end
    return frames, data[start:]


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
