"""Reads the changes of a range of revisions from the backend, for watchers."""

from bisect import bisect_left
from collections.abc import Iterator

from etcdkit.state.mvcc.answer import SLICE_BYTES
from etcdkit.state.mvcc.change import Change, changes_of
from etcdkit.state.mvcc.key_history import main_of
from etcdkit.storage.backend.bucket_store import BucketStore
from etcdkit.storage.schema.buckets import KEY
from etcdkit.storage.schema.revisions import encode_revision


def read_changes(backend: BucketStore, start: int, end: int, limit: int, enough_bytes: int) -> tuple[list[Change], int]:
    """Return at most `limit` changes of [start, end), or one larger revision; and the revision to continue from.

    The read also ends with the revision in which it reaches `enough_bytes`, or goes to the disk.
    """
    if start >= end:
        return [], end
    disk_reads = backend.disk_reads
    first = encode_revision(max(start, 0), 0)
    items = backend.scan(KEY, first, encode_revision(end, 0), limit + 1, enough_bytes, until_disk_read=True)
    may_be_cut = bool(items) and backend.disk_reads != disk_reads
    if not may_be_cut and len(items) <= limit and sum([len(stored) for _, stored in items]) < enough_bytes:
        return changes_of(items), end
    # The last revision may be incomplete. Read its rest, or leave it out if it has too many changes.
    last = main_of(items[-1][0])
    rest = items[-1][0] + b"\0", encode_revision(last + 1, 0)
    if main_of(items[0][0]) == last:
        return changes_of(items + backend.scan(KEY, *rest)), last + 1
    if len(items) <= limit:
        items += backend.scan(KEY, *rest, limit + 1 - len(items))
    if len(items) <= limit:
        return changes_of(items), last + 1
    return changes_of(items[: bisect_left(items, (encode_revision(last, 0),))]), last


def find_change(backend: BucketStore, revision: int, sub_revision: int) -> tuple[bytes, bytes] | None:
    """Return key and value of a put or tombstone in the backend, or None."""
    start = encode_revision(revision, sub_revision)
    for key in (start + b"t", start):
        if (stored := backend.get(KEY, key)) is not None:
            return key, stored
    return None


def read_slices(backend: BucketStore, revision: int, count: int) -> Iterator[list[Change]]:
    """Yield the changes of one revision, `count` at a time; fewer if they are large."""
    # One by one, because each scan sorts all writes that wait for a commit.
    items: list[tuple[bytes, bytes]] = []
    sub_revision = size = 0
    while (item := find_change(backend, revision, sub_revision)) is not None:
        items.append(item)
        sub_revision += 1
        size += len(item[1])
        if len(items) == count or size >= SLICE_BYTES:
            yield changes_of(items)
            items, size = [], 0
    yield changes_of(items)
    # That was the end, or a gap that a compaction at this revision has left.
    start, end = encode_revision(revision, sub_revision), encode_revision(revision + 1, 0)
    while items := backend.scan(KEY, start, end, count, SLICE_BYTES):
        yield changes_of(items)
        start = items[-1][0] + b"\0"
