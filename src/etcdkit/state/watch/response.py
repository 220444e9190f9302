"""WatchResponse, encoded without a message object: fields are written in protobuf's order.

    header   watch_id   created  canceled  compact_revision  cancel_reason  fragment  events ...
    0a       10         18 01    20 01     28                32             38 01     5a ...

The bytes before the watch id and after it are the same for all watchers that get the same events. So a response to a
thousand watchers is one `Fanout`: the two shared parts, and a thousand small id fields. They are joined only when they
are written to a stream; until then the body exists once.

Zero fields are left out, as in proto3: watcher 0 has an empty id field.
"""

from collections.abc import Sequence
from functools import lru_cache
from typing import Final

from etcdkit.base.varint import decode_varint, encode_varint
from etcdkit.state.mvcc.answer import Content, join, size_of

CREATED: Final = b"\x18\x01"
CANCELED: Final = b"\x20\x01"
FRAGMENT: Final = b"\x38\x01"

# The largest size of a response without its events: a header with four ten-byte numbers, and an id field.
ENVELOPE_BYTES_MAX: Final = 2 + 4 * 11 + 11


class Fanout:
    """One body for many watchers of a stream: each id field makes one message `head + field + tail`.

    The parts never change after the Fanout is created. All `id_fields` have one length, so every message has the same
    size.
    """

    __slots__ = ("head", "id_fields", "tail")

    def __init__(self, head: bytes, id_fields: Sequence[bytes], tail: Content) -> None:
        self.head = head
        self.id_fields = id_fields
        self.tail = tail

    def __reduce__(self) -> tuple[type[Fanout], tuple[bytes, Sequence[bytes], Content]]:
        return (Fanout, (self.head, self.id_fields, self.tail))

    @property
    def message_bytes(self) -> int:
        return len(self.head) + len(self.id_fields[0]) + size_of(self.tail)

    def messages(self) -> list[bytes]:
        """Return one message per watcher."""
        head, tail = self.head, join(self.tail)
        return [head + field + tail for field in self.id_fields]


type Item = bytes | Fanout


def encode_header(cluster_id: int, member_id: int, revision: int, raft_term: int) -> bytes:
    """Return the header field of a response, its tag and length included."""
    body = _encode_ids(cluster_id, member_id)
    if revision:
        body += b"\x18" + encode_varint(revision)
    if raft_term:
        body += b"\x20" + encode_varint(raft_term)
    return b"\x0a" + encode_varint(len(body)) + body


@lru_cache(maxsize=4)
def _encode_ids(cluster_id: int, member_id: int) -> bytes:
    ids = b"\x08" + encode_varint(cluster_id) if cluster_id else b""
    return ids + b"\x10" + encode_varint(member_id) if member_id else ids


def encode_id_field(watch_id: int) -> bytes:
    return b"\x10" + encode_varint(watch_id) if watch_id else b""


# The id in responses that belong to no watcher: failed creations, and progress of the whole stream.
NO_WATCHER_FIELD: Final = encode_id_field(-1)


def split_envelope(pieces: list[bytes]) -> tuple[bytes, list[bytes]]:
    """Split a response after its watch id, unless it ends there. Its first piece must have the header and the id."""
    first = pieces[0]
    end = 2 + first[1] if first.startswith(b"\x0a") else 0  # a header has less than 128 bytes
    if first.startswith(b"\x10", end):
        _, end = decode_varint(first, end + 1)
    if end == len(first) and len(pieces) == 1:
        return b"", pieces
    return first[:end], [first[end:], *pieces[1:]]


def encode_reason(text: str) -> bytes:
    data = text.encode()
    return b"\x32" + encode_varint(len(data)) + data if data else b""


def encode_compact_revision(revision: int) -> bytes:
    return b"\x28" + encode_varint(revision) if revision else b""
