"""One event of the history: a key was set or deleted at a revision."""

from typing import Final

from etcdkit.base.varint import encode_varint
from etcdkit.pb.kv_pb2 import Event
from etcdkit.state.mvcc.answer import JOINED_BYTES, Content
from etcdkit.state.mvcc.key_history import main_of
from etcdkit.state.mvcc.key_value import creation_of, delete_event, field_prefix, key_of
from etcdkit.state.mvcc.tags import EVENT_KV, EVENT_PREV_KV, EVENT_TYPE, WATCH_EVENTS
from etcdkit.storage.schema.revisions import TOMBSTONE_BYTES

_DELETE_AND_KV: Final = EVENT_TYPE + encode_varint(Event.DELETE) + EVENT_KV


class Change:
    """`kv_bytes` is a serialized KeyValue, as an event carries it; a deletion has only key and mod_revision."""

    __slots__ = ("key", "kv_bytes", "is_delete", "revision")

    def __init__(self, key: bytes, kv_bytes: bytes, is_delete: bool, revision: int) -> None:
        self.key = key
        self.kv_bytes = kv_bytes
        self.is_delete = is_delete
        self.revision = revision  # Main revision; all changes of one transaction share it.

    def is_creation(self) -> bool:
        """Upstream: IsCreateEvent."""
        return not self.is_delete and creation_of(self.kv_bytes) == self.revision

    def encode_event(self, previous: bytes | None) -> Content:
        """Return the change as an element of WatchResponse.events. Large KeyValues are not copied."""
        kv, kv_tag = self.kv_bytes, _DELETE_AND_KV if self.is_delete else EVENT_KV
        kv_size = encode_varint(len(kv))
        previous_prefix = b"" if previous is None else field_prefix(EVENT_PREV_KV, len(previous))
        previous = previous or b""
        size = len(kv_tag) + len(kv_size) + len(kv) + len(previous_prefix) + len(previous)
        length = encode_varint(size)
        if size < JOINED_BYTES:
            return b"%b%b%b%b%b%b%b" % (WATCH_EVENTS, length, kv_tag, kv_size, kv, previous_prefix, previous)
        head = b"%b%b%b%b" % (WATCH_EVENTS, length, kv_tag, kv_size)
        return [head, kv, previous_prefix, previous] if previous_prefix else [head, kv]

    def __repr__(self) -> str:
        kind = "delete" if self.is_delete else "put"
        return f"Change({kind} {self.key!r} at {self.revision})"


def changes_of(items: list[tuple[bytes, bytes]]) -> list[Change]:
    """Return the changes that items of the bucket `key` stand for."""
    changes = []
    for record, stored in items:
        main, is_delete = main_of(record), len(record) == TOMBSTONE_BYTES
        changes.append(Change(key_of(stored), delete_event(stored, main) if is_delete else stored, is_delete, main))
    return changes
