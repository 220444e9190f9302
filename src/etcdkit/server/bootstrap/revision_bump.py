"""A higher revision for restored keys: `snapshot restore --bump-revision N`.

After a restore, the revision is lower than the one that clients have seen. A watch or a cache that continues from its
old revision would then miss events. So the newest revision is raised by N, by a record without a key, and everything up
to it counts as compacted: such clients get "compacted", and read everything again.

A second restore of the same backup would repeat the revisions of the first. So unless the operator has chosen N, the
first start moves that record further, to a revision that grows with the clock (`propose_revision`).

Upstream: etcdutl/snapshot/v3_snapshot.go, modifyLatestRevision.
"""

from collections.abc import Iterator
from typing import TYPE_CHECKING, Final

from etcdkit.base.invariant import StorageError
from etcdkit.storage.bolt.reader import Item
from etcdkit.storage.bolt.rewrite import Source
from etcdkit.storage.schema import buckets, meta
from etcdkit.storage.schema.buckets import Bucket
from etcdkit.storage.schema.revisions import decode_revision, encode_revision

if TYPE_CHECKING:
    from etcdkit.server.datadir.inspect import DatabaseReader

# More than the writes that a recovery can have lost: 11 days at 1,000 writes a second.
BUMP_DEFAULT: Final = 1_000_000_000
REVISION_MAX: Final = 2**63 - 1
# A cluster that writes less than this on average stays below the revision of its clock.
CLOCK_REVISIONS_PER_SECOND: Final = 10_000
CLOCK_START_SECONDS: Final = 1_767_225_600  # 2026-01-01T00:00:00Z
# Lua prints numbers below 10^14 exactly. A clock that is centuries ahead leaves a tenth of them for the writes.
CLOCK_REVISION_MAX: Final = 9 * 10**13

_KEY: Final = buckets.NAMES[buckets.KEY]
_META: Final = buckets.NAMES[buckets.META]


def make_bump_records(revision: int) -> dict[Bucket, Item]:
    """Return the records that make `revision` the newest one, and compacted."""
    mark = encode_revision(revision, 0)
    return {buckets.KEY: (mark, b""), buckets.META: (meta.SCHEDULED_COMPACT_REVISION, mark)}


class RaisedSource:
    """A source of buckets whose newest revision is `revision`, and is compacted."""

    def __init__(self, source: Source, revision: int) -> None:
        self._source = source
        self._records = make_bump_records(revision)

    @property
    def page_bytes(self) -> int:
        return self._source.page_bytes

    def bucket_names(self) -> list[bytes]:
        return sorted({*self._source.bucket_names(), _KEY, _META})

    def iterate(self, bucket: bytes) -> Iterator[list[Item]]:
        """Yield the items of a bucket; the bucket of revisions has one more at its end."""
        if bucket == _META:
            yield sorted((read_meta(self._source) | dict([self._records[buckets.META]])).items())
            return
        yield from self._source.iterate(bucket)
        if bucket == _KEY:
            yield [self._records[buckets.KEY]]


class MovedSource(RaisedSource):
    """A source that a restore has bumped to `bumped`, with that record at `revision` instead."""

    def __init__(self, source: Source, *, bumped: int, revision: int, raised_at: int) -> None:
        super().__init__(source, revision)
        self._old_mark = encode_revision(bumped, 0)
        self._raised_at = raised_at

    def iterate(self, bucket: bytes) -> Iterator[list[Item]]:
        if bucket == _KEY:
            yield from filter(None, map(self._drop_old_mark, self._source.iterate(_KEY)))
            yield [self._records[buckets.KEY]]
        elif bucket == _META:
            yield from map(self._note_time, super().iterate(_META))
        else:
            yield from self._source.iterate(bucket)

    def _drop_old_mark(self, items: list[Item]) -> list[Item]:
        """An interrupted start may have moved it already. No write has come after it."""
        if items and items[-1][0] >= self._old_mark:
            assert not items[-1][1], "a restored database has a write after its bump"
            return items[:-1]
        return items

    def _note_time(self, items: list[Item]) -> list[Item]:
        known = dict(items) | {meta.REVISION_RAISED_AT: meta.encode_u64(self._raised_at)}
        if not self._raised_at:
            del known[meta.REVISION_RAISED_AT]
        known.pop(meta.FINISHED_COMPACT_REVISION, None)  # it must not be above the record
        return sorted(known.items())


def read_clock(wall_ns: int) -> int:
    """Return a time as the revision that a restored cluster begins with."""
    since_ns = wall_ns - CLOCK_START_SECONDS * 10**9
    return min(max(0, since_ns * CLOCK_REVISIONS_PER_SECOND // 10**9), CLOCK_REVISION_MAX)


def propose_revision(*, bumped: int, time: int, former_time: int) -> int:
    """Return the revision for a first start at `time`. `former_time` is that of the source's own restore, or 0.

    A backup of a cluster that was restored today is ahead of the clock once it is bumped. It keeps that lead, or all
    its restores of the next 27 hours would begin with the same revision.
    """
    lead = max(0, bumped - former_time) if former_time else 0
    return max(bumped, min(time + lead, CLOCK_REVISION_MAX))


def find_former_time(source: Source) -> int:
    """Return the time at which a first start has raised the revision, 0 if none has."""
    return meta.decode_u64(read_meta(source).get(meta.REVISION_RAISED_AT))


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
