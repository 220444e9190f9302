"""Reads today's layout of a data directory into `Facts`, in two steps. `upgrade.recognise.inspect` calls both.

No file is changed, and no fault of a file is raised: it becomes a `State`.
"""

import json
import time
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager, suppress
from dataclasses import replace
from pathlib import Path
from typing import Final

from google.protobuf.message import DecodeError

from etcdkit.base.disk.presence import exists, list_matching
from etcdkit.base.invariant import LogRefused, StorageError, TooNew
from etcdkit.base.log.start_progress import StartProgress
from etcdkit.pb.etcdserver_pb2 import Metadata
from etcdkit.pb.kv_pb2 import KeyValue
from etcdkit.server.datadir.facts import REPLACING_PEERS_MIN, DatabaseFacts, Facts, LogFacts, State
from etcdkit.server.datadir.layout import DataDir
from etcdkit.server.datadir.snap_files import find_snapshot
from etcdkit.server.datadir.store_id import digest_of_file, parse_id, read_id_file
from etcdkit.server.upgrade.old_store import OldStoreReader
from etcdkit.storage.backend.checksums.blocks import ID_KEY
from etcdkit.storage.backend.damage import StoreDamaged
from etcdkit.storage.backend.offline import StoreReader
from etcdkit.storage.backend.pages.file_format import is_lmdb
from etcdkit.storage.bolt.pages import BoltError, NotBolt
from etcdkit.storage.bolt.reader import BoltReader
from etcdkit.storage.schema import buckets, meta
from etcdkit.storage.schema.revisions import decode_revision
from etcdkit.storage.snap.snapshotter import parse_snap_name, snap_db_file_name
from etcdkit.storage.wal import WalSnapshot, valid_snapshot_entries
from etcdkit.storage.wal.names import list_segments
from etcdkit.storage.wal.reader import read_unlocked

type DatabaseReader = StoreReader | OldStoreReader | BoltReader

_CLUSTER_BUCKETS: Final = (buckets.META, buckets.CLUSTER, buckets.MEMBERS, buckets.MEMBERS_REMOVED)


def read_log_and_db(facts: Facts, progress: StartProgress) -> None:
    """Read the log and `snap/db`; of a store, only its ID."""
    data_dir = facts.data_dir
    facts.fingerprint = data_dir.fingerprint()
    with _noting_fault(facts.log), progress.step("reading the WAL"):
        _read_log(data_dir, facts.log, progress)
    facts.database = read_database_file(data_dir.db)


def read_rest(facts: Facts, *, verify: bool, open_stores: bool) -> None:
    """Read the store's content, and the files that the state of the log and the database makes relevant."""
    if open_stores:
        if exists(facts.data_dir.crash_mark):
            _check_after_crash(facts.database)
        read_store(facts.database, verify=verify)
        _find_received(facts)
    _find_imported(facts)
    _read_other_files(facts)
    _read_record(facts)
    if open_stores and _may_need_repair(facts):
        _read_for_repair(facts)


def open_reader(database: DatabaseFacts) -> DatabaseReader:
    return BoltReader(database.path) if database.is_bolt else _open_store(database)


def _open_store(database: DatabaseFacts) -> StoreReader | OldStoreReader:
    return StoreReader(database.path) if database.has_checksums else OldStoreReader(database.path)


def read_store(database: DatabaseFacts, *, verify: bool = False) -> None:
    """Add what only LMDB can read to the facts of a store."""
    if database.is_intact and not database.is_bolt:
        with _noting_fault(database), _open_store(database) as reader:
            _read_content(database, reader)
            if verify:
                reader.verify()


@contextmanager
def _noting_fault(part: DatabaseFacts | LogFacts) -> Iterator[None]:
    try:
        yield
    except StoreDamaged as error:
        part.state, part.error = State.CORRUPT, error.finding
    except TooNew as error:
        part.state, part.error = State.TOO_NEW, str(error)
    except (DecodeError, ValueError) as error:
        name = part.path if isinstance(part, DatabaseFacts) else "the log"
        part.state, part.error = State.CORRUPT, f"{name} is corrupt: {error}"
    except (StorageError, OSError) as error:
        is_corrupt = isinstance(error, LogRefused | BoltError) and not isinstance(error.__cause__, OSError)
        part.state, part.error = State.CORRUPT if is_corrupt else State.UNREADABLE, str(error)


def _check_after_crash(database: DatabaseFacts) -> None:
    from etcdkit.storage.backend.trial_read import read_in_child  # a usual start does not need it

    if database.is_intact and not database.is_bolt:
        with _noting_fault(database):
            if database.has_checksums:
                read_in_child(database.path)
            else:
                read_in_child(database.path, OldStoreReader.__module__)


def _read_log(data_dir: DataDir, log: LogFacts, progress: StartProgress) -> None:
    def note(done: int, count: int) -> None:
        progress.note(segments_done=done, segments=count)

    directory = str(data_dir.wal)
    if not list_segments(directory):
        return
    log.id_file = read_id_file(data_dir.id_file)
    log.recorded = valid_snapshot_entries(directory, note)
    log.snapshot = find_snapshot(data_dir, [(each.term, each.index) for each in log.recorded])
    log.start = WalSnapshot(log.snapshot.index, log.snapshot.term)
    try:
        log.as_read = read_unlocked(directory, log.start, note)
    except LogRefused:
        if not log.recorded or log.recorded[-1].index <= log.start.index:
            raise
        log.start = log.recorded[-1]
        log.as_read = read_unlocked(directory, log.start, note)
    contents = log.as_read.contents
    ids = Metadata.FromString(contents.metadata)
    log.member_id, log.cluster_id = ids.NodeID, ids.ClusterID
    log.state, log.hard_state, log.entries = State.INTACT, contents.hard_state, contents.entries


def read_database_file(path: Path) -> DatabaseFacts:
    """Read a bbolt file, or the ID of a store."""
    database = DatabaseFacts(path=path)
    with _noting_fault(database), ExitStack() as stack:
        for link in (path.parent, path):
            if link.is_symlink() and not exists(link):
                raise StorageError(f"{link} is a link to {link.readlink()}, which is missing. Mount that volume")
        if is_lmdb(path):
            from etcdkit.storage.backend.salvage.walk import read_notes  # a first start does not need it

            database.state, database.has_checksums = State.INTACT, True
            database.store_id = parse_id(read_notes(path).get(ID_KEY, b""))
        elif exists(path) and path.stat().st_size:
            try:
                reader = stack.enter_context(BoltReader(path))
            except NotBolt:
                raise StoreDamaged(path, "it has no meta page of LMDB or bbolt") from None
            database.is_bolt = True
            _read_content(database, reader)
            # Upstream leaves an empty database when it refuses to start.
            database.state = State.INTACT if database.index or database.newest is not None else State.ABSENT
    return database


def _read_content(database: DatabaseFacts, reader: DatabaseReader) -> None:
    found = database.cluster_records
    for bucket in _CLUSTER_BUCKETS:
        found[bucket] = {key: value for items in reader.iterate(buckets.NAMES[bucket]) for key, value in items}
    database.index = meta.decode_u64(found[buckets.META].get(meta.CONSISTENT_INDEX))
    database.term = meta.decode_u64(found[buckets.META].get(meta.TERM))
    database.member_ids = {int(name, 16) for name in (*found[buckets.MEMBERS], *found[buckets.MEMBERS_REMOVED])}
    # A compaction may have removed the newest revision, if that was a deletion.
    compacted = found[buckets.META].get(meta.SCHEDULED_COMPACT_REVISION)
    database.revision = decode_revision(compacted)[0] if compacted else 1
    if last := reader.find_last(buckets.NAMES[buckets.KEY]):
        database.revision = max(database.revision, decode_revision(last[0])[0])
        database.newest = KeyValue.FromString(last[1])


def _find_received(facts: Facts) -> None:
    path = facts.data_dir.snap / snap_db_file_name(facts.log.snapshot.index)
    if facts.database.index < facts.log.snapshot.index and exists(path):
        facts.received = read_database_file(path)
        read_store(facts.received, verify=True)


def _find_imported(facts: Facts) -> None:
    data_dir, log = facts.data_dir, facts.log
    if facts.database.state == State.ABSENT and exists(data_dir.imported_db):
        facts.imported = read_database_file(data_dir.imported_db)
        facts.is_import_of_log = is_import_of_log(data_dir, log)


def _read_other_files(facts: Facts) -> None:
    data_dir, log = facts.data_dir, facts.log
    facts.snap_files = sorted([*list_matching(data_dir.snap, "*.snap"), *list_matching(data_dir.snap, "*.snap.db")])
    last = max(((each.term, each.index) for each in log.recorded), default=(0, 0))
    later = {name: path for path in facts.snap_files if (name := parse_snap_name(path.name)) and name > last}
    facts.unrecorded, facts.unrecorded_snapshot = list(later.values()), find_snapshot(data_dir, later)
    default_wal = DataDir(data_dir.path).wal
    if list_segments(str(default_wal)):
        facts.has_unused_log = not (exists(data_dir.wal) and data_dir.wal.samefile(default_wal))
    with suppress(FileNotFoundError, ValueError, KeyError, TypeError):  # --auto-join decides about a corrupt file
        facts.auto_join_cluster_id = int(json.loads(data_dir.tickets.read_bytes())["cluster_id"], 16)


def _read_record(facts: Facts) -> None:
    repair, file, db = facts.repair, facts.data_dir.record, facts.data_dir.db
    try:
        repair.record = file.load()
    except StorageError as error:
        repair.record_error = str(error)
    found_ns = repair.record.corrupt_mtime_ns
    repair.is_suspect = found_ns != 0 and exists(db) and db.stat().st_mtime_ns == found_ns
    repair.is_accepted = exists(file.accept_mark)
    repair.obstacle = file.find_limit(repair.record, time.time())
    member_count = len(facts.database.cluster_records.get(buckets.MEMBERS, ()))
    repair.may_replace = facts.auto_join_cluster_id != 0 and member_count > REPLACING_PEERS_MIN


def _may_need_repair(facts: Facts) -> bool:
    if not facts.log.is_intact:
        return facts.log.state == State.CORRUPT
    record = facts.repair.record
    has_faulty_file = not facts.database.is_intact or (facts.received and not facts.received.is_intact)
    return bool(has_faulty_file or facts.damage or facts.repair.is_suspect or record.differs or record.lost_id)


def _read_for_repair(facts: Facts) -> None:
    from etcdkit.server.datadir.inspect_repair import read_repair_facts

    without_store = replace(facts, database=DatabaseFacts(path=facts.data_dir.db), damage=None)
    if facts.received is None:
        _find_received(without_store)
    if facts.imported is None:
        _find_imported(without_store)
    read_repair_facts(facts, without_store)


def is_import_of_log(data_dir: DataDir, log: LogFacts) -> bool:
    """Return whether `db.imported`, which must exist, is provably the database that this log continues."""
    if log.id_file.import_digest:
        return digest_of_file(data_dir.imported_db) == log.id_file.import_digest
    return log.is_tied_to_import
