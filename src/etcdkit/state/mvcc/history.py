"""Reads the changes of a range of revisions from the backend, for watchers."""

from __future__ import annotations

from collections.abc import Iterator

from etcdkit.state.mvcc.change import Change, changes_of
from etcdkit.state.mvcc.key_history import main_of
from etcdkit.storage.backend.bucket_store import BucketStore
from etcdkit.storage.schema.buckets import KEY
from etcdkit.storage.schema.revisions import encode_revision


def read_changes(backend: BucketStore, start: int, end: int, limit: int) -> tuple[list[Change], int]:
    """Return at most `limit` changes of [start, end), or one larger revision; and the revision to continue from."""
    if start >= end:
        return [], end
    first, last = encode_revision(max(start, 0), 0), encode_revision(end, 0)
    items = backend.scan(KEY, first, last, limit + 1)
    if len(items) <= limit:
        return changes_of(items), end
    # Cut before the last revision, which may be incomplete. If nothing is left, read this revision completely.
    torn = main_of(items[-1][0])
    whole = [item for item in items if main_of(item[0]) < torn]
    if whole:
        return changes_of(whole), torn
    return changes_of(backend.scan(KEY, encode_revision(torn, 0), encode_revision(torn + 1, 0))), torn + 1


def find_change(backend: BucketStore, revision: int, sub_revision: int) -> tuple[bytes, bytes] | None:
    """Return key and value of a put or tombstone in the backend, or None."""
    start = encode_revision(revision, sub_revision)
    for key in (start + b"t", start):
        if (stored := backend.get(KEY, key)) is not None:
            return key, stored
    return None


def read_slices(backend: BucketStore, revision: int, count: int) -> Iterator[list[Change]]:
    """Yield the changes of one revision, `count` at a time."""
    # One by one, because each scan sorts all writes that wait for a commit.
    items: list[tuple[bytes, bytes]] = []
    sub_revision = 0
    while (item := find_change(backend, revision, sub_revision)) is not None:
        items.append(item)
        sub_revision += 1
        if len(items) == count:
            yield changes_of(items)
            items = []
    yield changes_of(items)
    # That was the end, or a gap that a compaction at this revision has left.
    start, end = encode_revision(revision, sub_revision), encode_revision(revision + 1, 0)
    while items := backend.scan(KEY, start, end, count):
        yield changes_of(items)
        start = items[-1][0] + b"\0"
