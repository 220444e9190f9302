"""A higher revision for restored keys: `snapshot restore --bump-revision N`.

After a restore, the revision is lower than the one that clients have seen. A watch or a cache that continues from its
old revision would then miss events. So the newest revision is raised by N, by a record without a key, and everything up
to it counts as compacted: such clients get "compacted", and read everything again.

Upstream: etcdutl/snapshot/v3_snapshot.go, modifyLatestRevision.
"""

from __future__ import annotations

from collections.abc import Iterator
from typing import TYPE_CHECKING, Final

from etcdkit.base.invariant import StorageError
from etcdkit.storage.bolt.reader import Item
from etcdkit.storage.bolt.rewrite import Source
from etcdkit.storage.schema import buckets, meta
from etcdkit.storage.schema.revisions import decode_revision, encode_revision

if TYPE_CHECKING:
    from etcdkit.server.datadir.inspect import DatabaseReader

# More than the writes that a recovery can have lost: 11 days at 1,000 writes a second.
BUMP_DEFAULT: Final = 1_000_000_000
REVISION_MAX: Final = 2**63 - 1

_KEY: Final = buckets.NAMES[buckets.KEY]
_META: Final = buckets.NAMES[buckets.META]


class RaisedSource:
    """A source of buckets whose newest revision is `revision`, and is compacted."""

    def __init__(self, source: Source, revision: int) -> None:
        self._source = source
        self._revision = revision

    @property
    def page_bytes(self) -> int:
        return self._source.page_bytes

    def bucket_names(self) -> list[bytes]:
        return sorted({*self._source.bucket_names(), _KEY, _META})

    def iterate(self, bucket: bytes) -> Iterator[list[Item]]:
        """Yield the items of a bucket; the bucket of revisions has one more at its end."""
        mark = encode_revision(self._revision, 0)
        if bucket == _META:
            yield sorted((read_meta(self._source) | {meta.SCHEDULED_COMPACT_REVISION: mark}).items())
            return
        yield from self._source.iterate(bucket)
        if bucket == _KEY:
            yield [(mark, b"")]


def raise_revision(latest: int, bump: int) -> int:
    """Return the revision after a bump. Raise StorageError."""
    if latest + bump >= REVISION_MAX:
        raise StorageError(f"cannot bump revision {latest} by {bump}: revisions end at {REVISION_MAX}")
    return latest + bump


def find_newest_revision(source: DatabaseReader) -> int:
    """Return the newest main revision, 0 if there is none."""
    last = source.find_last(_KEY)
    newest = decode_revision(last[0])[0] if last else 0
    return max(newest, find_compact_revision(source))  # a compaction may have removed the newest records


def find_compact_revision(source: Source) -> int:
    """Return the revision of the last requested compaction, 0 if there is none."""
    stored = read_meta(source).get(meta.SCHEDULED_COMPACT_REVISION)
    return decode_revision(stored)[0] if stored else 0


def read_meta(source: Source) -> dict[bytes, bytes]:
    return {key: value for items in source.iterate(_META) for key, value in items}
