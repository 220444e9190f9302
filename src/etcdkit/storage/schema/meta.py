"""Keys and values of the bucket `meta`: how far the store has applied the log, and its configuration.

consistent_index       raft index of the last entry whose effects are in the store; u64 big-endian
term                   that entry's term; u64 big-endian
confState              the raft configuration, as the JSON that Go prints for it
storageVersion         like 3.6.0; absent in 3.5
scheduledCompactRev    revision key: a compaction was requested
finishedCompactRev     revision key: a compaction was finished
revisionRaisedAt       when the first start after a restore raised the revision; u64 big-endian; etcd ignores it
"""

import json
from typing import TYPE_CHECKING, Any, Final

from etcdkit.base.invariant import StorageError

if TYPE_CHECKING:  # it imports protobuf, which the member's child processes do without
    from etcdkit.pb.raft_values import ConfState

CONSISTENT_INDEX: Final = b"consistent_index"
TERM: Final = b"term"
CONF_STATE: Final = b"confState"
STORAGE_VERSION: Final = b"storageVersion"
SCHEDULED_COMPACT_REVISION: Final = b"scheduledCompactRev"
FINISHED_COMPACT_REVISION: Final = b"finishedCompactRev"
REVISION_RAISED_AT: Final = b"revisionRaisedAt"

# What Hash leaves out: these differ between members that hold the same data.
NOT_HASHED: Final = frozenset({CONSISTENT_INDEX, TERM, STORAGE_VERSION})


def encode_u64(value: int) -> bytes:
    """Return a number as `consistent_index` and `term` are stored."""
    return value.to_bytes(8, "big")


def decode_u64(value: bytes | None) -> int:
    """Return a stored number; an absent one is 0, as in a store that has not applied anything."""
    if value is None:
        return 0
    if len(value) != 8:
        raise StorageError(f"a number in the bucket meta has {len(value)} bytes instead of 8")
    return int.from_bytes(value, "big")


def encode_conf_state(state: ConfState) -> bytes:
    """Return the configuration as Go's encoding/json prints raftpb.ConfState: empty lists are left out."""
    fields: dict[str, Any] = {}
    for name in ("voters", "learners", "voters_outgoing", "learners_next"):
        members = getattr(state, name)
        if members:
            fields[name] = list(members)
    fields["auto_leave"] = bool(state.auto_leave)
    return json.dumps(fields, separators=(",", ":")).encode()
