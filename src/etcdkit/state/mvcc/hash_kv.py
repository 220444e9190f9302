"""HashKV: a hash over the history, equal on all members that have the same history.

CRC32C over the name of the bucket, then key and value of every record up to the requested revision. A record that is
not newer than the compacted revision counts only if every member must have it, however far its removal has come:

  * puts that are in force at the requested revision; a put that was replaced before does not count, even if it is
    there;
  * but if no key at all exists at the requested revision, the puts that were in force at the compacted one;
  * never tombstones: some versions keep those of the compacted revision, others do not.

At the revision of one of the last compactions, the answer is the hash that was made then (compaction_hashes.py).

The hash is computed in slices. The caller holds the compacted revision: a later compaction removes nothing meanwhile.

Upstream: mvcc/hash.go, mvcc/kvstore.go.
"""

from __future__ import annotations

from collections.abc import Generator
from dataclasses import dataclass, field
from typing import TYPE_CHECKING, Final

import google_crc32c

from etcdkit.base.errors import Compacted, FutureRev
from etcdkit.state.mvcc.key_history import bound_after
from etcdkit.state.mvcc.key_value import key_of
from etcdkit.storage.backend.chunks import join_chunk
from etcdkit.storage.schema.buckets import KEY, NAMES
from etcdkit.storage.schema.revisions import encode_revision

if TYPE_CHECKING:
    from etcdkit.state.mvcc.store import Store

# Records that one slice reads and hashes: about 4 ms.
SLICE_RECORDS: Final = 6000
SLICE_BYTES: Final = 2 << 20
# A record that needs a look at the index costs as much as so many more.
LOOK_UP_COST: Final = 3
# Records read at a time: more would make the allocator ask the kernel for fresh memory each time.
CHUNK_RECORDS: Final = 250


@dataclass(frozen=True, slots=True, kw_only=True)
class KvHash:
    """The answer of HashKV."""

    hash: int
    hash_revision: int  # Everything up to here was hashed
    compact_revision: int
    revision: int  # The newest revision when the hash was begun
    # If no key exists at `hash_revision`, the hash changes with a compaction at it. Then this is the other value.
    other_hash: int | None = field(default=None, compare=False)

    def agrees_with(self, value: int) -> bool:
        """Return whether a member with the same history may answer with this hash."""
        return value in (self.hash, self.other_hash)


def hash_steps(store: Store, revision: int, slice_records: int) -> Generator[None, None, KvHash]:
    """Hash the history up to `revision` (0: now; negative: nothing, as etcd does), yielding between slices."""
    known = store.compaction.hashes.find(revision)
    if known is not None:
        return known
    current = store.current_revision
    asked = revision or current
    compacted = store.compact_revision
    if 0 < asked < compacted:
        raise Compacted
    if asked > current:
        raise FutureRev
    value, other = yield from hash_around_compaction(store, max(asked, 0), compacted, slice_records)
    store.check_not_compacted(compacted)  # a leader's snapshot may have replaced the history
    return KvHash(hash=value, hash_revision=asked, compact_revision=compacted, revision=current, other_hash=other)


def hash_around_compaction(
    store: Store, revision: int, compacted: int, slice_records: int
) -> Generator[None, None, tuple[int, int]]:
    """Return the hash up to `revision` as etcd gives it before a compaction at that revision, and after one."""
    after = yield from _hash_history(
        store, revision, compacted=compacted, live_at=revision, slice_records=slice_records
    )
    if compacted <= 0 or (yield from _exists_any(store, bound_after(revision))):
        return after, after
    before = yield from _hash_history(
        store, revision, compacted=compacted, live_at=compacted, slice_records=slice_records
    )
    return before, after


def _hash_history(
    store: Store, revision: int, *, compacted: int, live_at: int, slice_records: int
) -> Generator[None, None, int]:
    """Return the hash up to `revision`. Of the records up to `compacted`, the puts in force at `live_at` count."""
    value = google_crc32c.value(NAMES[KEY])
    live_bound = bound_after(live_at)
    newer_than_compacted = encode_revision(compacted + 1, 0)
    records = size = 0  # of this slice
    view = store.backend.open_view()
    try:
        for items in view.iterate(KEY, b"", encode_revision(revision + 1, 0), min(slice_records, CHUNK_RECORDS)):
            records += len(items) or CHUNK_RECORDS
            if items and items[0][0] < newer_than_compacted:
                records += LOOK_UP_COST * len(items)
                items = [
                    item
                    for item in items
                    if item[0] >= newer_than_compacted or _is_live(store, item[0], item[1], live_bound)
                ]
            data = join_chunk(items)
            value = google_crc32c.extend(value, data)
            size += len(data)
            if records >= slice_records or size >= SLICE_BYTES:
                records = size = 0
                yield
    finally:
        view.close()
    return int(value)


def _exists_any(store: Store, bound: bytes) -> Generator[None, None, bool]:
    """Return whether any key exists below `bound`."""
    for keys in store.index.walk(b"", None):
        if store.index.find_records(keys, bound):
            return True
        yield
    return False


def _is_live(store: Store, record: bytes, stored: bytes, bound: bytes) -> bool:
    """Return whether a put is in force below `bound`; a tombstone never is."""
    return store.index.get_before(key_of(stored), bound) == record
