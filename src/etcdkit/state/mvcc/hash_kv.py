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

from dataclasses import dataclass, field
from typing import Final

import google_crc32c

from etcdkit.base.errors import Compacted, FutureRev
from etcdkit.state.mvcc.answer import Steps
from etcdkit.state.mvcc.key_value import key_of
from etcdkit.state.mvcc.keyspace import Keyspace
from etcdkit.storage.backend.chunks import join_chunk
from etcdkit.storage.schema.buckets import KEY, NAMES
from etcdkit.storage.schema.revisions import encode_revision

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


def hash_steps(keyspace: Keyspace, revision: int, slice_records: int) -> Steps[KvHash]:
    """Hash the history up to `revision` (0: now; negative: nothing, as etcd does), yielding between slices."""
    current = keyspace.current_revision
    asked = revision or current
    compacted = keyspace.compact_revision
    if 0 < asked < compacted:
        raise Compacted
    if asked > current:
        raise FutureRev
    value, other = yield from hash_around_compaction(keyspace, max(asked, 0), compacted, slice_records)
    keyspace.check_not_compacted(compacted)  # a leader's snapshot may have replaced the history
    return KvHash(hash=value, hash_revision=asked, compact_revision=compacted, revision=current, other_hash=other)


def hash_around_compaction(
    keyspace: Keyspace, revision: int, compacted: int, slice_records: int
) -> Steps[tuple[int, int]]:
    """Return the hash up to `revision` as etcd gives it before a compaction at that revision, and after one."""
    after = yield from _hash_history(
        keyspace, revision, compacted=compacted, live_at=revision, slice_records=slice_records
    )
    if compacted <= 0 or (yield from _exists_any(keyspace, revision)):
        return after, after
    before = yield from _hash_history(
        keyspace, revision, compacted=compacted, live_at=compacted, slice_records=slice_records
    )
    return before, after


def _hash_history(keyspace: Keyspace, revision: int, *, compacted: int, live_at: int, slice_records: int) -> Steps[int]:
    """Return the hash up to `revision`. Of the records up to `compacted`, the puts in force at `live_at` count."""
    value = google_crc32c.value(NAMES[KEY])
    newer_than_compacted = encode_revision(compacted + 1, 0)
    records = size = 0  # of this slice
    disk_reads = keyspace.backend.disk_reads
    view = keyspace.backend.open_view()
    try:
        for items in view.iterate(KEY, b"", encode_revision(revision + 1, 0), min(slice_records, CHUNK_RECORDS)):
            records += len(items) or CHUNK_RECORDS
            if items and items[0][0] < newer_than_compacted:
                records += LOOK_UP_COST * len(items)
                items = [
                    item
                    for item in items
                    if item[0] >= newer_than_compacted or keyspace.index.get(key_of(item[1]), live_at) == item[0]
                ]
            data = join_chunk(items)
            value = google_crc32c.extend(value, data)
            size += len(data)
            if records >= slice_records or size >= SLICE_BYTES or keyspace.backend.disk_reads != disk_reads:
                records = size = 0
                yield
                disk_reads = keyspace.backend.disk_reads
    finally:
        view.close()
    return int(value)


def _exists_any(keyspace: Keyspace, revision: int) -> Steps[bool]:
    """Return whether any key exists at `revision`."""
    for keys in keyspace.index.walk(b"", None):
        if keyspace.index.find_records(keys, revision):
            return True
        yield
    return False
