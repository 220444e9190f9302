"""The state machine of h2, adapted to a server that must bound what each client costs.

Differences from h2, besides those of `pure.connection`
  * h2 does not see our SETTINGS, so it allows each stream HTTP/2's initial window. Go's clients may send a frame after
    they have acknowledged a narrower one, and h2 would end their connection.
  * The session limits the streams. h2 would end the connection at the limit, and counts all streams for each new one.
  * A header block is limited before it is decoded, and a client cannot make the tables of settings or fields grow.
"""

import re
import struct
from collections.abc import Iterable
from typing import Any, Final

from h2.events import Event
from h2.exceptions import DenialOfServiceError, FrameDataMissingError, ProtocolError
from h2.settings import SettingCodes
from hpack import Decoder, Encoder

from etcdkit.transport.http2 import limits
from etcdkit.transport.http2.pure import frames
from etcdkit.transport.http2.pure.connection import Connection

PREFACE_BYTES: Final = 24
SETTING: Final = struct.Struct(">HI")
# Closed streams that h2 may keep in any case, before it looks for them.
UNTIDY_STREAMS_MAX: Final = 32
# RFC 7541, 4.2: a header block begins with at most two updates of the table's size.
_THREE_SIZE_UPDATES: Final = re.compile(rb"(?:[\x20-\x3e]|\x3f[\x80-\xff]*[\x00-\x7f]){3}")


class _RequestDecoder(Decoder):
    def decode(self, data: bytes, raw: bool = False) -> Any:
        """hpack accepts any number of size updates, and needs 0.2 s for a block full of them."""
        if _THREE_SIZE_UPDATES.match(data):
            raise ProtocolError("too many updates of the header table's size")
        return super().decode(data, raw)


class _ResponseEncoder(Encoder):
    def encode(self, headers: Iterable[Any], huffman: bool = False) -> bytes:
        """hpack's Huffman coding takes quadratic time."""
        block: bytes = super().encode(headers, huffman)
        return block


class ServerConnection(Connection):
    # gRPC's clients send no trailers, and only those need h2 to remember a closed stream.
    MAX_CLOSED_STREAMS = 256

    def __init__(self, streams_max: int) -> None:
        super().__init__(is_client=False, window_bytes=limits.CONNECTION_WINDOW_BYTES)
        self.encoder = _ResponseEncoder()
        self.decoder = _RequestDecoder(limits.HEADER_LIST_BYTES_MAX)
        self.has_settings = False
        self.block_frames = 0  # of the header block that is arriving
        self._block_bytes = 0
        self._preface_left_bytes = PREFACE_BYTES
        self._tidy_at_count = UNTIDY_STREAMS_MAX
        self.send_settings(
            {
                SettingCodes.MAX_CONCURRENT_STREAMS: streams_max,
                SettingCodes.INITIAL_WINDOW_SIZE: limits.STREAM_WINDOW_BYTES,
                SettingCodes.MAX_HEADER_LIST_SIZE: limits.HEADER_LIST_BYTES_MAX,
            }
        )
        self.refill_window()

    @property
    def open_inbound_streams(self) -> int:
        """h2 asks before each new stream, and forgets the closed streams while it counts."""
        if len(self.streams) >= self._tidy_at_count:
            self._tidy_at_count = 2 * super().open_inbound_streams + UNTIDY_STREAMS_MAX
        return 0

    def send_settings(self, settings: dict[SettingCodes, int]) -> None:
        payload = b"".join(SETTING.pack(code, value) for code, value in settings.items())
        self.queue(frames.build(frames.SETTINGS, payload))

    def send_goaway(self, last_stream_id: int, error: int, debug: bytes = b"") -> None:
        """Unlike after h2's GOAWAY, the calls in flight go on."""
        self.queue(frames.build(frames.GOAWAY, last_stream_id.to_bytes(4) + error.to_bytes(4) + debug))

    def release(self) -> None:
        """Become an empty connection. h2's connection refers to itself, so the rest waits for the garbage collector."""
        super().__init__(is_client=False, window_bytes=0)

    def feed(self, data: bytes) -> None:
        preface = data[: self._preface_left_bytes]
        if preface:
            self._preface_left_bytes -= len(preface)
            self.receive_data(preface)
        super().feed(data[len(preface) :])

    def receive_frame(self, frame: bytes) -> list[Event]:
        kind = frame[3]
        self._check_header_block(frame)
        if kind == frames.SETTINGS:
            return self._receive_settings(frame)
        if not self.has_settings:
            raise ProtocolError("the first frame must be SETTINGS")
        return super().receive_frame(frame) if kind <= frames.CONTINUATION else []

    def _receive_settings(self, frame: bytes) -> list[Event]:
        if len(frame) > frames.HEADER_BYTES + limits.SETTINGS_MAX * SETTING.size:
            raise DenialOfServiceError("too many settings")
        if (len(frame) - frames.HEADER_BYTES) % SETTING.size:
            raise FrameDataMissingError("an incomplete setting")
        self.has_settings = True
        settings = SETTING.iter_unpack(frame[frames.HEADER_BYTES :])
        payload = b"".join(SETTING.pack(code, value) for code, value in settings if self._is_needed(code, value))
        return super().receive_frame(len(payload).to_bytes(3) + frame[3 : frames.HEADER_BYTES] + payload)

    def _is_needed(self, code: int, value: int) -> bool:
        """h2 would keep each unknown setting, and hpack each size of its table. We need not use a larger table."""
        if code == SettingCodes.HEADER_TABLE_SIZE:
            return bool(value < self.encoder.header_table_size)
        return code in list(SettingCodes)

    def _check_header_block(self, frame: bytes) -> None:
        kind = frame[3]
        if (kind == frames.CONTINUATION) != bool(self.block_frames) or kind == frames.PUSH_PROMISE:
            raise ProtocolError(f"a frame of type {kind} is not allowed here")
        if kind not in (frames.HEADERS, frames.CONTINUATION):
            return
        self.block_frames += 1
        self._block_bytes += len(frame) - frames.HEADER_BYTES
        if self.block_frames > 1 + limits.CONTINUATIONS_MAX or self._block_bytes > limits.HEADER_LIST_BYTES_MAX:
            raise DenialOfServiceError("a header block is too long")
        if frame[4] & frames.END_HEADERS:
            self.block_frames = self._block_bytes = 0
