"""Frame decoder: cuts a stream of bytes into frames; and the frames of the `message` stream.

    message stream:  u64 big-endian length, raftpb.Message; repeated

A frame is kept until it is complete, so a peer can make this member keep at most the largest allowed frame. Its length
is checked first, and memory is used only for bytes that have arrived, never reserved for the announced length.

Upstream: rafthttp/message_codec.go.
"""

from typing import TYPE_CHECKING, Final

from google.protobuf.message import DecodeError

from etcdkit.pb.raft_values import Message
from etcdkit.raft.constants import MSG_HEARTBEAT

if TYPE_CHECKING:  # only mypyc needs it
    from mypy_extensions import u64

# etcd's readBytesLimit.
FRAME_BYTES_MAX: Final = 512 * 1024 * 1024
U64_BYTES: Final = 8

NOTHING: Final[list[Message]] = []


class FrameError(Exception):
    """The bytes are not valid in such a stream. The connection must be closed."""


class FrameEncoder:
    """Encodes the messages of one connection, for the `message` stream."""

    def encode(self, message: Message) -> bytes:
        return encode_message_frame(message)


class FrameReader:
    """Decodes bytes into messages. Link heartbeats are left out: only their arrival matters."""

    def __init__(self, *, frame_bytes_max: int = FRAME_BYTES_MAX) -> None:
        self._frame_bytes_max = frame_bytes_max
        self._kept = bytearray()  # Invariant: shorter than `_needed_bytes`.
        self._needed_bytes = 1

    def feed(self, data: bytes) -> list[Message]:
        """Return the messages that `data` completes. Raise FrameError; the reader cannot be used after that."""
        if self._kept:
            self._kept += data
            if len(self._kept) < self._needed_bytes:
                return NOTHING
            data = bytes(self._kept)
            self._kept.clear()
        messages: list[Message] = []
        position, end = 0, len(data)
        while position < end:
            after = self._take(data, position, messages)
            if after == position:
                self._kept += memoryview(data)[position:]
                break
            position = after
        return messages

    def _take(self, data: bytes, position: int, messages: list[Message]) -> int:
        """Decode one step from `position` and return where the next begins; `position` itself if bytes are missing."""
        end = self._find_end(data, position, position)
        if not end:
            return position
        message = decode_message(data[position + U64_BYTES : end])
        if not is_link_heartbeat(message):
            messages.append(message)
        return end

    def _find_end(self, data: bytes, start: int, position: int) -> int:
        """Return the end of the bytes whose length field stands at `position`; 0 if they have not all arrived.

        The step began at `start`.
        """
        if not self._has(data, start, position + U64_BYTES):
            return 0
        end = position + U64_BYTES + self._check_size(read_u64(data, position))
        return end if self._has(data, start, end) else 0

    def _has(self, data: bytes, start: int, end: int) -> bool:
        if len(data) >= end:
            return True
        self._needed_bytes = end - start
        return False

    def _check_size(self, size: int) -> int:
        if size > self._frame_bytes_max:
            raise FrameError(f"a frame of {size} bytes, {self._frame_bytes_max} are allowed")
        return size


class MessageFrames(FrameReader):
    """Decodes the `message` stream; its frames are those of the base class."""


def read_u64(data: bytes, position: int) -> int:
    """Return the big-endian number at `position`. Compiled code would call `struct` by name."""
    value: u64 = 0
    for at in range(position, position + U64_BYTES):
        byte: u64 = data[at]
        value = value << 8 | byte
    return int(value)


def encode_u64(value: int) -> bytes:
    return value.to_bytes(U64_BYTES, "big")


def decode_message(data: bytes) -> Message:
    """Return the message. Raise FrameError if it is not valid, or if it would become far larger in memory."""
    try:
        return Message.decode(data)
    except DecodeError as error:
        raise FrameError(f"no raft message: {error}") from error


def encode_message_frame(message: Message) -> bytes:
    """Return the message as a frame of the `message` stream."""
    encoded = message.encode()
    return encode_u64(len(encoded)) + encoded


def is_link_heartbeat(message: Message) -> bool:
    """Return whether the message only shows that the link is alive: a heartbeat from member 0 to member 0."""
    return message.type == MSG_HEARTBEAT and not message.from_ and not message.to


LINK_HEARTBEAT_FRAME: Final = encode_message_frame(Message(MSG_HEARTBEAT))
