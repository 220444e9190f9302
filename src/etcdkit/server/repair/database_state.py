"""The databases from which a rescue can begin, and how complete each one is.

member/snap/db          our store, whose two metas are two states; or the bbolt file of upstream or of a restore
member/snap/db.imported such a file after its import
member/snap/*.snap.db   what a leader sent
nothing                 the state before the first entry of the log
"""

from __future__ import annotations

import hashlib
import sys
from collections.abc import Callable, Iterator
from dataclasses import dataclass, field
from functools import partial
from pathlib import Path
from typing import NamedTuple

from etcdkit.base.invariant import StorageError
from etcdkit.pb.kv_pb2 import KeyValue
from etcdkit.server.datadir import old_layout
from etcdkit.server.datadir.layout import DataDir
from etcdkit.state.members.roster import Roster, read_roster
from etcdkit.storage.backend import Backend
from etcdkit.storage.backend.checksums.blocks import MIGRATED_KEY, MIGRATION_KEY
from etcdkit.storage.backend.pages.file_format import is_lmdb
from etcdkit.storage.backend.pages.page_file import PageFile, Roots
from etcdkit.storage.backend.salvage.unfinished_commit import Item, read_unfinished
from etcdkit.storage.backend.salvage.verified_salvage import read_verified
from etcdkit.storage.backend.salvage.walk import Gap, Salvage, read_notes, read_pages
from etcdkit.storage.bolt.reader import BoltReader
from etcdkit.storage.schema import buckets, meta
from etcdkit.storage.schema.buckets import Bucket
from etcdkit.storage.schema.revisions import decode_revision, encode_revision, is_revision

Take = Callable[[Bucket, bytes, bytes], None]
Walk = Callable[[PageFile, Roots, Take], Salvage]
# Items between two commits of a copy.
COMMIT_ITEMS = 20_000
_ZERO_SECTOR = bytes(511)  # its last byte may be the padding after a record
# A larger record has pages of its own, so nothing else is hit if its last sector is lost.
_LARGE_BYTES = 2000
# Every object of Kubernetes ends with an empty field.
_KUBERNETES_END = b'"\0'
_MEMBER_BUCKETS = (buckets.MEMBERS, buckets.MEMBERS_REMOVED)


class Suspect(NamedTuple):
    """A record whose value may be damaged."""

    key: bytes
    revision: int
    digest: bytes  # see `digest_of`
    reason: str = "has zeros where a lost sector would leave them"


def digest_of(key: bytes, value: bytes) -> bytes:
    """Return a short name for a put, by which its request and its record find each other."""
    return hashlib.blake2b(b"%d %b%b" % (len(key), key, value), digest_size=16).digest()


def is_member_id(key: bytes) -> bool:
    return bool(key) and not key.strip(b"0123456789abcdef")


def _suspect(record: bytes, stored: bytes) -> Suspect:
    kv = KeyValue.FromString(stored)
    return Suspect(kv.key, decode_revision(record)[0], digest_of(kv.key, kv.value))


@dataclass(slots=True, kw_only=True)
class DatabaseState:
    """One state of a database."""

    name: str
    read: Callable[[Take], None]  # gives all items that are left
    index: int = 0  # the last entry whose effects it has; 0 if that is lost
    older_index: int = 0  # that of the state before it, if its own is lost
    revision: int = 0
    gaps: list[Gap] = field(default_factory=list)
    missing_records: int | None = 0
    is_openable: bool = False  # by LMDB, as it is
    unfinished: list[Item] = field(default_factory=list)  # of a commit that a crash interrupted
    has_checksums: bool = False
    trusted_after: int = 0  # the revisions up to here got no checksum when they were written
    predates_checksums: bool = False  # users, roles and leases may have been written without one, too
    is_unproven: bool = False  # nothing ties it to the log
    unverified: list[Bucket] = field(default_factory=list)  # some of their checksums are lost
    # These records can be read, but show signs of damage.
    suspects: list[Suspect] = field(default_factory=list)
    # These differ from the log, but the member has worked with them since an import. They do not end the replay.
    inherited_suspects: list[Suspect] = field(default_factory=list)
    member_ids: set[int] = field(default_factory=set)  # removed ones, too
    member_records: dict[bytes, bytes] = field(default_factory=dict)
    compared_after: int = 0  # the values after this revision were compared with the log

    @property
    def is_whole(self) -> bool:
        return not self.gaps

    @property
    def is_doubtful(self) -> bool:
        return bool(self.suspects or self.unverified or self.is_unproven)

    @property
    def key_gaps(self) -> list[Gap]:
        return [gap for gap in self.gaps if gap.bucket == buckets.KEY]

    def lacks(self, *wanted: Bucket) -> bool:
        """Return whether items of one of these buckets may be missing."""
        return any(gap.bucket in wanted for gap in self.gaps)

    @property
    def roster(self) -> Roster:
        if self.lacks(*_MEMBER_BUCKETS):
            return Roster(ids=frozenset(self.member_ids))
        return read_roster(self.index, self.member_ids, self.member_records)

    def copy_to(self, backend: Backend) -> None:
        """Write all items to an empty database."""
        count = 0

        def put(bucket: Bucket, key: bytes, value: bytes) -> None:
            nonlocal count
            backend.put(bucket, key, value)
            count += 1
            if count % COMMIT_ITEMS == 0:
                backend.end_batch()
                backend.flush()

        self.read(put)
        # The backend's own index is written with the next entry, and must not go back.
        backend.end_entry(self.index or self.older_index, 0)
        backend.flush()


def find_states(data_dir: DataDir, store: Path | None) -> Iterator[DatabaseState]:
    """Yield the states of a directory, those of its `store` first. Each is read completely, to find what it lacks."""
    verified: list[DatabaseState] = []
    for state in _read_store(store) if store else ():
        yield state
        if state.has_checksums and buckets.KEY not in state.unverified:
            verified.append(state)
    for path in [data_dir.db, data_dir.imported_db, *sorted(data_dir.snap.glob("*.snap.db"), reverse=True)]:
        if path != data_dir.db and is_lmdb(path):
            yield from _read_store(path)
            continue
        summary = _Summary()
        try:
            _read_bolt(path, summary.take)
        except StorageError:
            continue  # absent, or damaged
        read = partial(_read_bolt, path)
        if verified and path == data_dir.imported_db:
            read = partial(_read_corrected, path, summary.newest, verified[0])
        yield DatabaseState(
            name=str(path),
            read=read,
            index=summary.index,
            revision=summary.revision,
            member_ids=summary.member_ids,
            member_records=summary.member_records,
            trusted_after=summary.revision,
            predates_checksums=True,
        )


class _Summary:
    """Index and revision of the items that were read."""

    def __init__(self) -> None:
        self.index = 0
        self.newest = b""
        self.compacted = 0
        self.member_ids: set[int] = set()
        self.member_records: dict[bytes, bytes] = {}
        self.empty: list[bytes] = []  # records without content
        self.with_zero_sector: list[Suspect] = []
        self.with_zero_end: list[Suspect] = []

    def take(self, bucket: Bucket, key: bytes, value: bytes) -> None:
        if bucket == buckets.KEY:
            self.newest = max(self.newest, key)
            if not value:
                self.empty.append(key)
            elif _ZERO_SECTOR in value or (len(value) > _LARGE_BYTES and value.endswith(b"\0\0")):
                self.with_zero_sector.append(_suspect(key, value))
            elif value.endswith(b"\0") and not value.endswith(_KUBERNETES_END):
                self.with_zero_end.append(_suspect(key, value))
        elif bucket == buckets.META and key == meta.CONSISTENT_INDEX and len(value) == 8:
            self.index = meta.decode_u64(value)
        elif bucket == buckets.META and key == meta.SCHEDULED_COMPACT_REVISION and is_revision(value):
            self.compacted = decode_revision(value)[0]
        elif bucket in _MEMBER_BUCKETS and is_member_id(key):
            self.member_ids.add(int(key, 16))
            if bucket == buckets.MEMBERS:
                self.member_records[key] = value

    def find_emptied(self) -> list[Gap]:
        """Return a gap for each record whose size was zeroed. Only the mark of a raised revision is empty by right."""
        revisions = [decode_revision(key)[0] for key in self.empty]
        return [
            Gap(buckets.KEY, encode_revision(revision - 1, 0), encode_revision(revision + 1, 0))
            for revision in revisions
            if revision > self.compacted
        ]

    @property
    def revision(self) -> int:
        return decode_revision(self.newest)[0] if self.newest else 0


def _read_store(path: Path) -> list[DatabaseState]:
    """Return the newer state of a store, and the older one if the newer is damaged."""
    states: list[DatabaseState] = []
    has_checksums = old_layout.has_checksums(path)
    notes = read_notes(path)
    migrated = _find_migrated_revision(notes)
    walk: Walk = read_verified if has_checksums else read_pages
    file = PageFile(path)
    try:
        for roots in file.roots:
            summary = _Summary()
            salvage = walk(file, roots, summary.take)
            emptied = summary.find_emptied()
            state = DatabaseState(
                name=str(path),
                read=partial(_read_states, walk, path, [roots], emptied),
                index=summary.index,
                revision=summary.revision,
                member_ids=summary.member_ids,
                member_records=summary.member_records,
                gaps=salvage.gaps + emptied,
                missing_records=None if emptied else salvage.missing_records,
                is_openable=salvage.is_whole and not emptied and len(file.roots) == 2,
                has_checksums=has_checksums,
                trusted_after=min(migrated, summary.revision) if has_checksums else summary.revision,
                predates_checksums=not has_checksums or MIGRATION_KEY in notes,
                unverified=salvage.unverified,
            )
            is_verified = has_checksums and buckets.KEY not in salvage.unverified
            # Copies of rejected records at the end would look like those of an unfinished commit.
            if not states and not (is_verified and any(gap.before is None for gap in state.key_gaps)):
                state.unfinished = read_unfinished(file, roots, summary.newest)
            if not is_verified:
                # A lost sector that is not within one value also hits the head of a record, which is noticed.
                state.suspects = summary.with_zero_sector + (summary.with_zero_end if salvage.damaged_pages else [])
            else:
                state.suspects = [each for each in summary.with_zero_sector if each.revision <= migrated]
            states.append(state)
            if state.is_openable:
                return states
        if len(states) == 2:  # What is damaged in the newer state may be whole in the older one.
            states[0].read = partial(_read_states, walk, path, file.roots, states[0].gaps)
            states[0].older_index = states[1].index
    finally:
        file.close()
    return states


def _find_migrated_revision(notes: dict[bytes, bytes]) -> int:
    """Return the last revision that may have been corrupt already when a migration gave it a checksum."""
    if MIGRATION_KEY not in notes or notes.get(MIGRATED_KEY) == b"":
        return 0
    newest = notes.get(MIGRATED_KEY, b"")
    return decode_revision(newest)[0] if is_revision(newest) else sys.maxsize


def _read_states(walk: Walk, path: Path, states: list[Roots], gaps: list[Gap], take: Take) -> None:
    """Give the items of the first state, after those of the second one that lie in the gaps."""

    def take_missing(bucket: Bucket, key: bytes, value: bytes) -> None:
        # A revision never changes, so one that fits a known checksum was found already. This one would be corrupt.
        if any(gap.covers(bucket, key) and not (bucket == buckets.KEY and gap.checksums) for gap in gaps):
            take(bucket, key, value)

    def take_intact(bucket: Bucket, key: bytes, value: bytes) -> None:
        if value or bucket != buckets.KEY or not any(gap.covers(bucket, key) for gap in gaps):
            take(bucket, key, value)

    file = PageFile(path)
    try:
        for roots in states[1:]:
            walk(file, roots, take_missing)
        walk(file, states[0], take_intact)
    finally:
        file.close()


def _read_corrected(imported: Path, newest: bytes, store: DatabaseState, take: Take) -> None:
    """Give the items of an imported file, which has no checksums, and then the store's copies of its revisions."""

    def take_copy(bucket: Bucket, key: bytes, value: bytes) -> None:
        if bucket == buckets.KEY and key <= newest and decode_revision(key)[0] > store.trusted_after:
            take(bucket, key, value)

    _read_bolt(imported, take)
    store.read(take_copy)


def _read_bolt(path: Path, take: Take) -> None:
    with BoltReader(path) as reader:
        for name in reader.bucket_names():
            if name in buckets.BY_NAME:
                for items in reader.iterate(name):
                    for key, value in items:
                        take(buckets.BY_NAME[name], key, value)
