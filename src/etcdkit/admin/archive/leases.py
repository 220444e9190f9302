"""The leases of a restored revision.

Grants and revocations have no revision, and an id may be granted again with another TTL. But while a lease has keys
without a break, it is one grant. So a TTL counts if it was read within the period of keys that has the revision.

    keys of lease 7    |--- 3 to 9 ---|    |--- 12 ...
    TTL read at            5: 10 s            14: 1 h         restore 13: 1 h

Otherwise the TTL is guessed: the longest one that the id ever had, since a shorter one could delete keys too early.
Leases without keys are those of the last archive up to the revision, unless they have lost keys since.

An incremental archive has two records for this in its bucket `meta`. Older ones have only the bucket `lease`.
"""

from collections import Counter
from collections.abc import Iterable, Mapping, Sequence
from math import inf
from struct import Struct
from typing import Final, NamedTuple

from etcdkit.admin.archive.folder import Archive, read_bucket
from etcdkit.admin.archive.verify import read_meta
from etcdkit.storage.bolt.reader import Item
from etcdkit.storage.schema import buckets, records

# The TTL of a lease that had ended before it was asked for. It is short, so that its keys vanish as they did then.
ENDED_LEASE_SECONDS: Final = 60

_TTLS: Final = b"leaseTtls"  # of leases that got keys
_IDLE: Final = b"idleLeases"  # all leases without keys at the end; missing if they are not known
_ROW: Final = Struct(">qqq")


class LeaseTtl(NamedTuple):
    lease: int
    revision: int  # of the cluster, when it was asked
    seconds: int


class _Reading(NamedTuple):
    """The record of a lease, as it was at some time between two revisions."""

    first: int
    last: int
    record: bytes


def encode_ttls(ttls: Iterable[LeaseTtl], idle: Iterable[LeaseTtl] | None) -> list[Item]:
    """Return the records for the bucket `meta`."""
    found = {_IDLE: idle, _TTLS: ttls}
    return [(name, b"".join(_ROW.pack(*row) for row in rows)) for name, rows in found.items() if rows is not None]


def encode_lease(lease: int, seconds: int) -> bytes:
    return records.encode_lease(lease_id=lease, ttl_seconds=seconds)


class LeaseHistory:
    """Gets all changes of a chain of archives in their order, also those after the revision."""

    def __init__(self, revision: int) -> None:
        self._revision = revision
        self._leased: dict[bytes, int] = {}  # key -> lease
        self._key_counts: Counter[int] = Counter()
        # Of those with keys at the revision: the first revision, and the one after the last.
        self._periods: dict[int, tuple[int, float]] = {}
        self._lost_keys_at: dict[int, int] = {}  # up to the revision
        self._first_puts: dict[tuple[Archive, int], int] = {}
        self.guessed: list[int] = []

    def apply(self, archive: Archive, revision: int, key: bytes, lease: int) -> None:
        """`lease` is 0 for a deletion."""
        before = self._leased.pop(key, 0)
        if lease:
            self._leased[key] = lease
            self._key_counts[lease] += 1
            self._first_puts.setdefault((archive, lease), revision)
            if revision <= self._revision:
                self._periods.setdefault(lease, (revision, inf))
        if before:
            self._key_counts[before] -= 1
            if self._key_counts[before]:
                return
            if revision <= self._revision:
                del self._periods[before]
                self._lost_keys_at[before] = revision
            elif before in self._periods:
                self._periods[before] = self._periods[before][0], min(self._periods[before][1], revision)

    def list_records(self, chain: Sequence[Archive]) -> list[Item]:
        """Return the bucket `lease`, after the last change. Raise StorageError."""
        readings: dict[int, list[_Reading]] = {}
        found: Mapping[int, bytes] = {}
        listed_at = 0
        for archive in chain:
            known, idle = self._read(archive)
            for lease, reading in known:
                readings.setdefault(lease, []).append(reading)
            if idle is not None and archive.revision <= self._revision:
                found, listed_at = idle, archive.revision
        found = {lease: record for lease, record in found.items() if self._lost_keys_at.get(lease, 0) <= listed_at}
        found |= {lease: self._choose(lease, readings.get(lease, [])) for lease in self._periods}
        return sorted((records.encode_lease_id(lease), record) for lease, record in found.items())

    def _choose(self, lease: int, readings: list[_Reading]) -> bytes:
        first, end = self._periods[lease]
        for reading in readings:
            if first <= reading.first and reading.last < end:
                return reading.record
        self.guessed.append(lease)
        ttls = [records.decode_lease(reading.record).TTL for reading in readings]
        return encode_lease(lease, max(ttls, default=ENDED_LEASE_SECONDS))

    def _read(self, archive: Archive) -> tuple[list[tuple[int, _Reading]], dict[int, bytes] | None]:
        """Return what an archive knows of leases, and those that it lists as existing at its end."""
        meta = {} if archive.is_full else read_meta(archive.path)
        if _TTLS in meta:
            known = [(it, _Reading(at, at, encode_lease(it, ttl))) for it, at, ttl in _ROW.iter_unpack(meta[_TTLS])]
            idle = {lease: encode_lease(lease, ttl) for lease, _, ttl in _ROW.iter_unpack(meta.get(_IDLE, b""))}
            return known, idle if _IDLE in meta else None
        items = read_bucket(archive.path, buckets.NAMES[buckets.LEASE])
        stored = {records.decode_lease_id(key): record for key, record in items}
        end = archive.revision
        if archive.is_full:
            return [(lease, _Reading(end, end, record)) for lease, record in stored.items()], stored
        # An older version asked at some time after the first put with the lease.
        return [(it, _Reading(self._first_puts.get((archive, it), 0), end, stored[it])) for it in stored], None
