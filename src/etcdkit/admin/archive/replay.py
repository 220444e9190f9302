"""Replay: a full archive and the incremental ones after it, read as one database at one revision.

All have their changes in the form and order of a member's bucket `key`, so the result is their concatenation, cut at
the revision. The leases are worked out (leases.py). Users, roles and everything else are those of the full archive.
"""

from collections.abc import Iterator, Sequence
from itertools import pairwise
from typing import Final

from etcdkit.admin.archive.folder import Archive
from etcdkit.admin.archive.leases import LeaseHistory
from etcdkit.admin.archive.verify import decode_change
from etcdkit.storage.bolt.reader import BoltReader, Item
from etcdkit.storage.schema import buckets
from etcdkit.storage.schema.revisions import decode_revision, is_tombstone

_KEY: Final = buckets.NAMES[buckets.KEY]
_LEASE: Final = buckets.NAMES[buckets.LEASE]

assert _KEY < _LEASE, "leases are known once the keys were read"


class ArchiveReplay(BoltReader):
    """A source for `rewrite_bolt`, which reads the buckets once, in the order of their names."""

    def __init__(self, archives: Sequence[Archive], revision: int) -> None:
        super().__init__(archives[0].path)
        self._archives = archives
        self._revision = revision
        self.leases = LeaseHistory(revision)

    def iterate(self, bucket: bytes) -> Iterator[list[Item]]:
        if bucket == _KEY:
            return self._changes()
        return iter([self.leases.list_records(self._archives)]) if bucket == _LEASE else super().iterate(bucket)

    def _changes(self) -> Iterator[list[Item]]:
        for items in super().iterate(_KEY):
            yield self._take(self._archives[0], items, 0)
        # Incremental archives may begin before the end of the one before. A page may end within a revision.
        for before, archive in pairwise(self._archives):
            with BoltReader(archive.path) as reader:
                for items in reader.iterate(_KEY):
                    yield self._take(archive, items, before.revision)

    def _take(self, archive: Archive, items: list[Item], after: int) -> list[Item]:
        """Return the changes behind `after`, up to the revision; note the leases of their keys."""
        taken = []
        for name, value in items:
            if (revision := decode_revision(name)[0]) > after:
                kv = decode_change(name, value)
                self.leases.apply(archive, revision, kv.key, 0 if is_tombstone(name) else kv.lease)
                if revision <= self._revision:
                    taken.append((name, value))
        return taken
