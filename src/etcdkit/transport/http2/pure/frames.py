"""What we read or write of HTTP/2's frames (RFC 9113, 4.1) without h2: byte 3 is the type, byte 4 the flags."""

from typing import Final

HEADER_BYTES: Final = 9
# The default of RFC 9113, which we do not raise.
PAYLOAD_BYTES_MAX: Final = 16384

DATA: Final = 0
HEADERS: Final = 1
PRIORITY: Final = 2
RST_STREAM: Final = 3
SETTINGS: Final = 4
PUSH_PROMISE: Final = 5
PING: Final = 6
GOAWAY: Final = 7
WINDOW_UPDATE: Final = 8
CONTINUATION: Final = 9

END_STREAM: Final = 1
ACK: Final = 1
END_HEADERS: Final = 4


def build(kind: int, payload: bytes) -> bytes:
    """Return a frame without flags, about the whole connection."""
    return len(payload).to_bytes(3) + kind.to_bytes() + bytes(5) + payload


def is_needless(frame: bytes) -> bool:
    """Return whether the frame makes work, but does not advance any call."""
    kind, flags = frame[3], frame[4]
    if kind == DATA:
        return len(frame) == HEADER_BYTES and not flags & END_STREAM
    if kind == SETTINGS:
        return not flags & ACK
    return kind == PRIORITY or kind > CONTINUATION
