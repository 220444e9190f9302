"""The `msgapp` stream (etcd: MsgApp v2): sends consecutive appends without repeating term, index and addresses.

    0                                                            link heartbeat
    1  u64 count  count x (u64 length, raftpb.Entry)  u64 commit     entries behind the last ones
    2  u64 length  raftpb.Message                                a whole message: the start of a sequence

Both sides remember term and index of the last entry sent. A message is sent as kind 1 if it continues exactly there and
all its terms are equal: its index and log term are the remembered ones, and its own term is the same. Kind 2 sets both
anew. The addresses are always those of the two ends.

Numbers are big-endian. Upstream: rafthttp/msgappv2_codec.go.
"""

from typing import Final

from google.protobuf.message import DecodeError

from etcdkit.pb.field_reader import FIELDS_MAX
from etcdkit.pb.raft_values import Entry, Message
from etcdkit.raft.constants import MSG_APP
from etcdkit.transport.peer.frames import (
    FRAME_BYTES_MAX,
    FrameEncoder,
    FrameError,
    FrameReader,
    decode_message,
    encode_u64,
    is_link_heartbeat,
    read_u64,
)

_LINK_HEARTBEAT: Final = 0
_ENTRIES: Final = 1
_MESSAGE: Final = 2

MSGAPP_LINK_HEARTBEAT_FRAME: Final = b"\x00"


class MsgAppEncoder(FrameEncoder):
    """The sending side of one connection."""

    def __init__(self) -> None:
        # The last entry that was sent on this connection; both 0 before the first message.
        self._term = 0
        self._index = 0

    def encode(self, message: Message) -> bytes:
        """Return the frame of a message, and remember its last entry. A MsgProp has no log term, so it is kind 2."""
        entries = message.entries
        if message.index == self._index and message.log_term == self._term == message.term and self._term:
            self._index += len(entries)
            return self._encode_entries(entries, message.commit)
        self._term = message.term
        self._index = entries[-1].index if entries else message.index
        encoded = message.encode()
        return b"\x02" + encode_u64(len(encoded)) + encoded

    def _encode_entries(self, entries: list[Entry], commit: int) -> bytes:
        parts = [b"\x01" + encode_u64(len(entries))]
        for entry in entries:
            head = entry.encode_head()
            parts.append(encode_u64(len(head) + len(entry.data)))
            parts.append(head)
            parts.append(entry.data)
        parts.append(encode_u64(commit))
        return b"".join(parts)


class MsgAppFrames(FrameReader):
    """The receiving side of one connection, at member `local`, of what `remote` sends."""

    def __init__(self, *, local: int, remote: int, frame_bytes_max: int = FRAME_BYTES_MAX) -> None:
        super().__init__(frame_bytes_max=frame_bytes_max)
        self._local = local
        self._remote = remote
        self._term = 0
        self._index = 0
        # Invariant: None between frames; within a frame of kind 1 the entries so far, with `_missing` more to come.
        self._entries: list[Entry] | None = None
        self._missing = 0
        self._entries_bytes = 0

    def _take(self, data: bytes, position: int, messages: list[Message]) -> int:
        if self._entries is not None:
            if self._missing:
                return self._take_entry(data, position, self._entries)
            return self._take_commit(data, position, self._entries, messages)
        kind = data[position]
        if kind == _ENTRIES:
            return self._begin_entries(data, position)
        if kind == _MESSAGE:
            return self._take_message(data, position, messages)
        if kind == _LINK_HEARTBEAT:
            return position + 1
        raise FrameError(f"unknown kind of frame {kind}")

    def _begin_entries(self, data: bytes, position: int) -> int:
        if not self._has(data, position, position + 9):
            return position
        if not self._term:
            raise FrameError("entries that follow nothing")
        self._missing = read_u64(data, position + 1)
        if self._missing > FIELDS_MAX:
            raise FrameError(f"{self._missing} entries in a message, {FIELDS_MAX} are allowed")
        self._entries = []
        self._entries_bytes = 0
        return position + 9

    def _take_entry(self, data: bytes, position: int, entries: list[Entry]) -> int:
        end = self._find_end(data, position, position)
        if not end:
            return position
        self._entries_bytes = self._check_size(self._entries_bytes + end - position)
        try:
            entries.append(Entry.decode_part(data, position + 8, end))
        except DecodeError as error:
            raise FrameError(f"no raft entry: {error}") from error
        self._missing -= 1
        return end

    def _take_commit(self, data: bytes, position: int, entries: list[Entry], messages: list[Message]) -> int:
        if not self._has(data, position, position + 8):
            return position
        commit = read_u64(data, position)
        messages.append(
            Message(MSG_APP, self._local, self._remote, self._term, self._term, self._index, entries, commit)
        )
        self._index += len(entries)
        self._entries = None
        return position + 8

    def _take_message(self, data: bytes, position: int, messages: list[Message]) -> int:
        end = self._find_end(data, position, position + 1)
        if not end:
            return position
        message = decode_message(data[position + 9 : end])
        self._term = message.term
        self._index = message.entries[-1].index if message.entries else message.index
        if not is_link_heartbeat(message):
            messages.append(message)
        return end
