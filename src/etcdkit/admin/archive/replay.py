"""Replay: a full archive and the incremental ones after it, read as one database at one revision.

All have their changes in the form and order of a member's bucket `key`, so the result is their concatenation, cut at
the revision. Users, roles and everything else are those of the full archive.

Keys need their leases. A lease that ended before anybody asked for its TTL gets a short one, so that its keys vanish as
they did then.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from itertools import pairwise
from typing import Final

from etcdkit.admin.archive.folder import Archive
from etcdkit.admin.archive.verify import decode_change
from etcdkit.storage.bolt.reader import BoltReader, Item
from etcdkit.storage.schema import buckets, records
from etcdkit.storage.schema.revisions import decode_revision, is_tombstone

ENDED_LEASE_SECONDS: Final = 60

_KEY: Final = buckets.NAMES[buckets.KEY]
_LEASE: Final = buckets.NAMES[buckets.LEASE]

assert _KEY < _LEASE, "leases are known once the keys were read"


class ArchiveReplay:
    """A source for `rewrite_bolt`, which reads the buckets once, in the order of their names."""

    def __init__(self, base: BoltReader, archives: Sequence[Archive], revision: int) -> None:
        """`base` is the first of the archives, opened."""
        self._base = base
        self._archives = archives
        self._revision = revision
        self._leased: dict[bytes, int] = {}  # key -> lease, at the revision
        self.guessed_leases: list[int] = []  # Those that got ENDED_LEASE_SECONDS.

    @property
    def page_bytes(self) -> int:
        return self._base.page_bytes

    def bucket_names(self) -> list[bytes]:
        return self._base.bucket_names()

    def iterate(self, bucket: bytes) -> Iterator[list[Item]]:
        if bucket == _KEY:
            return self._changes()
        return iter([self._leases()]) if bucket == _LEASE else self._base.iterate(bucket)

    def _changes(self) -> Iterator[list[Item]]:
        for items in self._base.iterate(_KEY):
            yield self._take(items, 0)
        # Incremental archives may begin before the end of the one before. A page may end within a revision.
        for before, archive in pairwise(self._archives):
            with BoltReader(archive.path) as reader:
                for items in reader.iterate(_KEY):
                    yield self._take(items, before.revision)

    def _take(self, items: list[Item], after: int) -> list[Item]:
        """Return the changes behind `after`, up to the revision; note the leases of their keys."""
        taken = [item for item in items if after < decode_revision(item[0])[0] <= self._revision]
        for name, value in taken:
            kv = decode_change(name, value)
            if kv.lease and not is_tombstone(name):
                self._leased[kv.key] = kv.lease
            else:
                self._leased.pop(kv.key, None)
        return taken

    def _leases(self) -> list[Item]:
        found = dict(item for items in self._base.iterate(_LEASE) for item in items)
        for archive in self._archives[1:]:
            with BoltReader(archive.path) as reader:
                known = dict(item for items in reader.iterate(_LEASE) for item in items)
                found = known | found
        for lease in self._leased.values():
            key = records.encode_lease_id(lease)
            if key not in found:
                self.guessed_leases.append(lease)
                found[key] = records.encode_lease(lease_id=lease, ttl_seconds=ENDED_LEASE_SECONDS)
        return sorted(found.items())
