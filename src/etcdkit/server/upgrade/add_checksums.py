"""Step 3: adds checksums to a store of release 0.3.0 or earlier. Schema 1 becomes schema 2.

    begin with the checksums of an empty store -> add those of the next records, and commit -> ... -> remove the marker

Rules
  * No record is changed or moved. Until `db.no-checksums` is removed, this is a valid store of schema 1.
  * An interrupted migration resumes after its last commit. If anything else has written to the store since, it begins
    again.
"""

import logging
import time
from contextlib import closing
from itertools import pairwise
from pathlib import Path
from typing import Any, Final

from etcdkit.base.disk.files import sync_directory
from etcdkit.base.log import log_info
from etcdkit.base.throttle import Throttle
from etcdkit.server.datadir.facts import Facts
from etcdkit.server.datadir.layout import DataDir
from etcdkit.server.upgrade import old_layout
from etcdkit.server.upgrade.old_store import OldStoreReader, open_environment
from etcdkit.storage.backend.checksums.blocks import DATABASE, MIGRATED_KEY, MIGRATION_KEY, items_of_empty_store
from etcdkit.storage.backend.checksums.checksum_writer import ChecksumWriter
from etcdkit.storage.backend.chunks import take_chunk
from etcdkit.storage.backend.damage import LMDB_DAMAGE, StoreDamaged
from etcdkit.storage.backend.map_size import MAP_BYTES
from etcdkit.storage.backend.pages.file_format import is_lmdb
from etcdkit.storage.backend.reader import CHUNK_ITEMS
from etcdkit.storage.backend.store_version import StoreFolder, StoreVersion
from etcdkit.storage.schema import buckets, meta
from etcdkit.storage.schema.buckets import Bucket

# Chunks between two commits: at most about 25 MiB of records, which a kill makes us read again.
STEP_CHUNKS: Final = 100
PROGRESS_SECONDS: Final = 2.0
# The room for one record's checksum, with its share of a block and of a page.
RECORD_BYTES: Final = 8


def is_due(data_dir: DataDir) -> bool:
    return not old_layout.has_checksums(data_dir.db)


def count_bytes(reader: OldStoreReader) -> int:
    """Return the room that this step needs."""
    return max(0, reader.count_records() * RECORD_BYTES - reader.checksum_bytes())


def run(facts: Facts, log: logging.Logger) -> None:
    db = facts.data_dir.db
    if is_lmdb(db):
        add_checksums(db, log)
    else:  # a repair or a restore has taken that store away, and the next one has checksums
        _remove_marker(db)


def add_checksums(db: Path, log: logging.Logger) -> None:
    """Raise StorageError, OSError or lmdb.Error."""
    with closing(StoreFolder(db)) as store:
        store.check_current()
        try:
            with open_environment(store.path, readonly=False) as environment:
                environment.open_db(DATABASE)
            with closing(StoreVersion(store.path, map_size=MAP_BYTES)) as version:
                _migrate(version, log)
        except LMDB_DAMAGE as error:
            raise StoreDamaged(store.path, str(error)) from error
        _remove_marker(db)
    log_info(log, "added checksums to the store", path=str(db))


def _remove_marker(db: Path) -> None:
    old_layout.marker_of(db).unlink()
    sync_directory(db.parent)


def _migrate(version: StoreVersion, log: logging.Logger) -> None:
    with version.env.begin(write=True) as txn:
        if txn.get(MIGRATION_KEY, db=version.checksums_db) != _name_step(version, txn, txn.id() - 1):
            txn.drop(version.checksums_db, delete=False)
            txn.cursor(version.checksums_db).putmulti(items_of_empty_store())
        txn.put(MIGRATION_KEY, _name_step(version, txn, txn.id()), db=version.checksums_db)
        with txn.cursor(version.dbs[buckets.KEY]) as cursor:
            txn.put(MIGRATED_KEY, cursor.key() if cursor.last() else b"", db=version.checksums_db)
        count = sum(txn.stat(db)["entries"] for db in version.dbs)
        done = sum(total.count for total in ChecksumWriter(version, txn).verifier.totals)
    throttle = Throttle(PROGRESS_SECONDS)
    for bucket in buckets.ALL:
        while True:
            if throttle.allow(time.monotonic()):
                log_info(log, "adding checksums to the store", records_done=done, records=count)
            added = _step(version, bucket)
            if not added:
                break
            done += added
    # LMDB keeps two commits, and uses the older if the newer is lost. Both must have all checksums.
    with version.env.begin(write=True) as txn:
        txn.put(MIGRATION_KEY, _name_step(version, txn, txn.id()), db=version.checksums_db)


def _step(version: StoreVersion, bucket: Bucket) -> int:
    """Commit the checksums of the next records of a bucket, and return their number."""
    if size := version.find_larger_map(version.file_bytes()):
        version.resize_map(size)
    with version.env.begin(write=True) as txn:
        writer = ChecksumWriter(version, txn)
        with txn.cursor(version.dbs[bucket]) as cursor:
            added = _add_records(writer, bucket, cursor)
        found, expected = writer.verifier.totals[bucket].count, txn.stat(version.dbs[bucket])["entries"]
        if added:
            writer.finish()
            txn.put(MIGRATION_KEY, _name_step(version, txn, txn.id()), db=version.checksums_db)
        elif found != expected:
            raise writer.verifier.damaged(bucket, f"{found} of {expected} records can be read")
    version.confirm_commit()
    return added


def _add_records(writer: ChecksumWriter, bucket: Bucket, cursor: Any) -> int:
    verifier = writer.verifier
    last = max(verifier.read_keys(verifier.read_block(bucket, None)), default=b"")
    if not (cursor.set_key(last) and cursor.next() if last else cursor.first()):
        return 0
    items, added = cursor.iternext(), 0
    for _ in range(STEP_CHUNKS):
        chunk = take_chunk(items, CHUNK_ITEMS)
        if not chunk:
            break
        if any(before >= after for before, after in pairwise([last, *[key for key, _ in chunk]])):
            raise verifier.damaged(bucket, "the records are not in order")
        writer.update(bucket, chunk)
        last = chunk[-1][0]
        added += len(chunk)
    return added


def _name_step(version: StoreVersion, txn: Any, transaction: int) -> bytes:
    """A defragmentation restarts LMDB's numbers, so the name also has the applied index."""
    return b"%d at %b" % (transaction, txn.get(meta.CONSISTENT_INDEX, b"", version.dbs[buckets.META]))
