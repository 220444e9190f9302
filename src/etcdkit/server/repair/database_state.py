"""The databases from which a rescue can begin, and how complete each one is.

member/snap/db          our store, whose two metas are two states; or the bbolt file of upstream or of a restore
member/snap/db.imported such a file after its import
member/snap/*.snap.db   what a leader sent
nothing                 the state before the first entry of the log
"""

import hashlib
import sys
from collections.abc import Callable, Container, Iterator
from dataclasses import dataclass, field, replace
from enum import Enum, auto
from functools import partial
from pathlib import Path
from typing import NamedTuple

from etcdkit.base.disk.presence import exists, list_matching
from etcdkit.base.invariant import StorageError
from etcdkit.pb.kv_pb2 import KeyValue
from etcdkit.server.datadir.layout import DataDir
from etcdkit.server.datadir.store_id import IdFile
from etcdkit.server.repair.revision_holes import RecordRuns
from etcdkit.server.upgrade import old_layout
from etcdkit.state.members.roster import Roster, read_roster
from etcdkit.storage.backend.backend import Backend
from etcdkit.storage.backend.checksums.blocks import MIGRATED_KEY, MIGRATION_KEY
from etcdkit.storage.backend.pages.file_format import is_lmdb
from etcdkit.storage.backend.pages.page_file import PageFile, Roots
from etcdkit.storage.backend.salvage.unfinished_commit import Item, read_unfinished
from etcdkit.storage.backend.salvage.verified_salvage import read_verified
from etcdkit.storage.backend.salvage.walk import COMPACTED_KEYS, Gap, GapSet, Salvage, read_notes, read_pages
from etcdkit.storage.bolt.salvage import read_bolt
from etcdkit.storage.schema import buckets, meta
from etcdkit.storage.schema.buckets import Bucket
from etcdkit.storage.schema.revisions import decode_revision, encode_revision, is_revision, is_tombstone

type Take = Callable[[Bucket, bytes, bytes], None]
type Walk = Callable[[PageFile, Roots, Take], Salvage]
# Items between two commits of a copy.
COMMIT_ITEMS = 20_000
_ZERO_SECTOR = bytes(511)  # its last byte may be the padding after a record
# A larger record has pages of its own, so nothing else is hit if its last sector is lost.
_LARGE_BYTES = 2000
# Every object of Kubernetes ends with an empty field.
_KUBERNETES_END = b'"\0'
ACCESS_CONTROL = (buckets.AUTH, buckets.AUTH_ROLES, buckets.AUTH_USERS)
_MEMBER_BUCKETS = (buckets.MEMBERS, buckets.MEMBERS_REMOVED)


class Checksum(Enum):
    """Where the checksum of a record comes from. An import and a migration give one to a corrupt record, too."""

    OWN = auto()  # it was written with the record
    PRESUMED_OWN = auto()  # nothing shows an import, but the ID file that would is lost
    OWN_OR_IMPORT = auto()  # a store does not note the last revision of its import
    MIGRATION = auto()
    NONE = auto()  # there never was one, or it may be lost

    @property
    def may_be_own(self) -> bool:
        return self not in (Checksum.MIGRATION, Checksum.NONE)


@dataclass(frozen=True, slots=True, kw_only=True)
class Checksums:
    """The checksums of one state."""

    migrated_until: int = 0  # the last revision that got its checksum from a migration
    later: Checksum = Checksum.NONE  # of the revisions after it
    are_late: bool = False  # users, roles and leases may have been written without one
    lost_in: tuple[Bucket, ...] = ()  # some checksums of these buckets are lost

    def of(self, revision: int) -> Checksum:
        return Checksum.MIGRATION if revision <= self.migrated_until else self.later


class PutRecord(NamedTuple):
    """The record of a put, without its value."""

    revision: int
    key: bytes
    digest: bytes  # see `digest_of`


def digest_of(key: bytes, value: bytes) -> bytes:
    """Return a short name for a put, by which its request and its record find each other."""
    return hashlib.blake2b(b"%d %b%b" % (len(key), key, value), digest_size=16).digest()


def is_member_id(key: bytes) -> bool:
    return bool(key) and not key.strip(b"0123456789abcdef")


def _decode_record(name: bytes, stored: bytes) -> PutRecord:
    kv = KeyValue.FromString(stored)
    return PutRecord(decode_revision(name)[0], kv.key, digest_of(kv.key, kv.value))


@dataclass(frozen=True, slots=True, kw_only=True)
class DatabaseState:
    """One state of a database, as its file shows it. `trust` says what follows from that."""

    name: str
    read: Callable[[Take], object]  # gives all items that are left
    index: int = 0  # the last entry whose effects it has; 0 if that is lost
    older_index: int = 0  # that of the state before it, if its own is lost
    revision: int = 0
    compacted: int = 0
    gaps: list[Gap] = field(default_factory=list)
    missing_records: int | None = 0
    is_openable: bool = False  # by LMDB, as it is
    unfinished: list[Item] = field(default_factory=list)  # of a commit that a crash interrupted
    checksums: Checksums = Checksums()
    zeroed: frozenset[PutRecord] = frozenset()  # these have zeros where a lost sector would leave them
    member_ids: set[int] = field(default_factory=set)  # removed ones, too
    member_records: dict[bytes, bytes] = field(default_factory=dict)

    @property
    def is_whole(self) -> bool:
        return not self.gaps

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

    def read_records(self, take: Callable[[PutRecord], None]) -> None:
        """Give the records of all puts, unordered."""

        def take_put(bucket: Bucket, name: bytes, stored: bytes) -> None:
            if bucket == buckets.KEY and stored and not is_tombstone(name):
                take(_decode_record(name, stored))

        self.read(take_put)

    def find_records(self, wanted: Container[PutRecord]) -> set[PutRecord]:
        """Return those of some records that this state has."""
        found: set[PutRecord] = set()

        def take(record: PutRecord) -> None:
            if record in wanted:
                found.add(record)

        self.read_records(take)
        return found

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


def find_states(data_dir: DataDir, store: Path | None, id_file: IdFile | None = None) -> Iterator[DatabaseState]:
    """Yield the states of a directory, those of its `store` first. Each is read completely, to find what it lacks."""
    checksum = _find_checksum(data_dir, id_file or IdFile())
    states = _read_store(store, checksum) if store else []
    yield from states
    verified = [state for state in states if state.checksums.later.may_be_own]
    for path in [data_dir.db, data_dir.imported_db, *reversed(list_matching(data_dir.snap, "*.snap.db"))]:
        if path != data_dir.db and is_lmdb(path):
            yield from _read_store(path, checksum)
            continue
        summary = _Summary()
        try:
            gaps = read_bolt(path, summary.take)
        except StorageError:
            continue  # absent, or without a readable root
        gaps += summary.find_holes(gaps)
        read: Callable[[Take], object] = partial(read_bolt, path)
        if verified and path == data_dir.imported_db:
            read = partial(_read_corrected, path, summary.newest, verified[0])
        yield DatabaseState(
            name=str(path),
            read=read,
            index=summary.index,
            revision=summary.revision,
            compacted=summary.compacted,
            gaps=gaps,
            missing_records=None if any(gap.bucket == buckets.KEY for gap in gaps) else 0,
            member_ids=summary.member_ids,
            member_records=summary.member_records,
            checksums=Checksums(are_late=True),
        )


def _find_checksum(data_dir: DataDir, id_file: IdFile) -> Checksum:
    """Return where those checksums of a store come from that no migration has added."""
    if id_file.import_digest:
        return Checksum.OWN_OR_IMPORT
    if id_file.store_id:
        return Checksum.OWN
    return Checksum.OWN_OR_IMPORT if exists(data_dir.imported_db) else Checksum.PRESUMED_OWN


class _Summary:
    """Index and revision of the items that were read."""

    def __init__(self) -> None:
        self.index = 0
        self.newest = b""
        self.compacted = 0
        self._runs = RecordRuns()
        self.member_ids: set[int] = set()
        self.member_records: dict[bytes, bytes] = {}
        self.empty: list[bytes] = []  # records without content
        self.with_zero_sector: list[PutRecord] = []
        self.with_zero_end: list[PutRecord] = []

    def take(self, bucket: Bucket, key: bytes, value: bytes) -> None:
        if bucket == buckets.KEY:
            self.newest = max(self.newest, key)
            self._runs.add(key)
            if not value:
                self.empty.append(key)
            elif _ZERO_SECTOR in value or (len(value) > _LARGE_BYTES and value.endswith(b"\0\0")):
                self.with_zero_sector.append(_decode_record(key, value))
            elif value.endswith(b"\0") and not value.endswith(_KUBERNETES_END):
                self.with_zero_end.append(_decode_record(key, value))
        elif bucket == buckets.META and key == meta.CONSISTENT_INDEX and len(value) == 8:
            self.index = meta.decode_u64(value)
        elif bucket == buckets.META and key in COMPACTED_KEYS and is_revision(value):
            self.compacted = max(self.compacted, decode_revision(value)[0])
        elif bucket in _MEMBER_BUCKETS and is_member_id(key):
            self.member_ids.add(int(key, 16))
            if bucket == buckets.MEMBERS:
                self.member_records[key] = value

    def find_holes(self, known: list[Gap]) -> list[Gap]:
        """Return the gaps that only the sequence of revisions shows."""
        if any(gap.bucket == buckets.META for gap in known):  # the compaction is not known
            return []
        gaps = GapSet(known)
        return [hole for hole in self._runs.find_holes(self.compacted) if not gaps.includes(hole)]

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


def _read_store(path: Path, checksum: Checksum) -> list[DatabaseState]:
    """Return the newer state of a store, and the older one if the newer is damaged."""
    states: list[DatabaseState] = []
    has_checksums = old_layout.has_checksums(path)
    notes = read_notes(path)
    walk: Walk = read_verified if has_checksums else read_pages
    file = PageFile(path)
    try:
        for roots in file.roots:
            summary = _Summary()
            salvage = walk(file, roots, summary.take)
            emptied = summary.find_emptied()
            gaps = salvage.gaps + emptied
            are_late = not has_checksums or MIGRATION_KEY in notes or checksum == Checksum.OWN_OR_IMPORT
            holes = summary.find_holes(gaps) if are_late else []
            is_verified = has_checksums and buckets.KEY not in salvage.unverified
            # Copies of rejected records at the end would look like those of an unfinished commit.
            is_end_rejected = is_verified and any(gap.bucket == buckets.KEY and gap.before is None for gap in gaps)
            # A lost sector that is not within one value also hits the head of a record, which is noticed.
            zero_ends = summary.with_zero_end if salvage.damaged_pages and not is_verified else []
            state = DatabaseState(
                name=str(path),
                read=partial(_read_states, walk, path, [roots], emptied),
                index=summary.index,
                revision=summary.revision,
                compacted=summary.compacted,
                member_ids=summary.member_ids,
                member_records=summary.member_records,
                gaps=gaps + holes,
                missing_records=None if emptied or holes else salvage.missing_records,
                is_openable=salvage.is_whole and not emptied and len(file.roots) == 2,
                unfinished=[] if states or is_end_rejected else read_unfinished(file, roots, summary.newest),
                checksums=Checksums(
                    migrated_until=_find_migrated_revision(notes) if has_checksums else 0,
                    later=checksum if is_verified else Checksum.NONE,
                    are_late=are_late,
                    lost_in=tuple(salvage.unverified),
                ),
                zeroed=frozenset(summary.with_zero_sector + zero_ends),
            )
            states.append(state)
            if state.is_openable:
                return states
        if len(states) == 2:  # What is damaged in the newer state may be whole in the older one.
            newer, older = states
            read = partial(_read_states, walk, path, file.roots, newer.gaps)
            states[0] = replace(newer, read=read, older_index=older.index)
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
    # A revision never changes, so one that fits a known checksum was found already. Another would be corrupt.
    fillable = GapSet(gap for gap in gaps if not (gap.bucket == buckets.KEY and gap.checksums))
    lost = GapSet(gaps)

    def take_missing(bucket: Bucket, key: bytes, value: bytes) -> None:
        if fillable.covers(bucket, key):
            take(bucket, key, value)

    def take_intact(bucket: Bucket, key: bytes, value: bytes) -> None:
        if value or bucket != buckets.KEY or not lost.covers(bucket, key):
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
        if bucket == buckets.KEY and key <= newest and store.checksums.of(decode_revision(key)[0]).may_be_own:
            take(bucket, key, value)

    read_bolt(imported, take)
    store.read(take_copy)
