"""One event of the history: a key was set or deleted at a revision."""

from __future__ import annotations

from etcdkit.state.mvcc.key_history import main_of
from etcdkit.state.mvcc.key_value import delete_event, key_of
from etcdkit.storage.schema.revisions import TOMBSTONE_BYTES


class Change:
    """`kv_bytes` is a serialized KeyValue, as an event carries it; a deletion has only key and mod_revision."""

    __slots__ = ("key", "kv_bytes", "is_delete", "revision")

    def __init__(self, key: bytes, kv_bytes: bytes, is_delete: bool, revision: int) -> None:
        self.key = key
        self.kv_bytes = kv_bytes
        self.is_delete = is_delete
        self.revision = revision  # Main revision; all changes of one transaction share it.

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
