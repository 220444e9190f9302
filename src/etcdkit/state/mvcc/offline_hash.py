"""HashKV of records that no store has loaded: of a snapshot file, or of a stopped member.

It counts the same records as `hash_kv`. After a compaction, a first pass finds which put of each key is in force.
Memory grows with the number of keys, not with their values.
"""

from collections.abc import Callable, Iterator
from typing import Final

import google_crc32c

from etcdkit.base.errors import Compacted, FutureRev
from etcdkit.state.mvcc.hash_kv import KvHash
from etcdkit.state.mvcc.key_history import bound_after
from etcdkit.state.mvcc.key_value import key_of
from etcdkit.storage.backend.chunks import join_chunk
from etcdkit.storage.schema.buckets import KEY, NAMES
from etcdkit.storage.schema.meta import FINISHED_COMPACT_REVISION, SCHEDULED_COMPACT_REVISION
from etcdkit.storage.schema.revisions import decode_revision, is_tombstone

type Records = Callable[[], Iterator[list[tuple[bytes, bytes]]]]
# A store that has never been compacted.
NEVER: Final = -1
_AFTER_ALL: Final = b"\xff"


def hash_records(records: Records, meta_items: dict[bytes, bytes], revision: int) -> KvHash:
    """Hash the history up to `revision` (0: all). `records` begins a pass over the bucket `key`."""
    compacted = _find_compacted(meta_items)
    if 0 < revision < compacted:
        raise Compacted
    end = bound_after(max(revision, 0)) if revision else _AFTER_ALL
    newer = bound_after(compacted) if compacted >= 0 else b""
    live = _find_live(records, end) if newer else {}
    if compacted > 0 and not live:
        live = _find_live(records, newer)
    value, newest = google_crc32c.value(NAMES[KEY]), 0
    for items in records():
        newest = decode_revision(items[-1][0])[0]
        counted = [item for item in items if item[0] < end and (item[0] >= newer or _is_live(live, item))]
        value = google_crc32c.extend(value, join_chunk(counted))
    current = max(1, compacted, newest)
    if revision > current:
        raise FutureRev
    return KvHash(hash=int(value), hash_revision=revision or current, compact_revision=compacted, revision=current)


def _is_live(live: dict[bytes, bytes], item: tuple[bytes, bytes]) -> bool:
    return live.get(key_of(item[1])) == item[0]


def _find_compacted(meta_items: dict[bytes, bytes]) -> int:
    marks = [meta_items.get(name) for name in (SCHEDULED_COMPACT_REVISION, FINISHED_COMPACT_REVISION)]
    return max([NEVER, *(decode_revision(mark)[0] for mark in marks if mark is not None)])


def _find_live(records: Records, end: bytes) -> dict[bytes, bytes]:
    """Return key -> record of the puts that are in force below `end`."""
    live: dict[bytes, bytes] = {}
    for items in records():
        if items[0][0] >= end:
            break
        for record, stored in items:
            if record >= end:
                break
            if is_tombstone(record):
                live.pop(key_of(stored), None)
            else:
                live[key_of(stored)] = record
    return live
