"""Imports a bbolt file into a new version of our store: the `db` of a member that ran Go's etcd, or a snapshot.

Rules
  * The new version becomes current only when it is complete and synced. A crash before that changes nothing, and the
    next start repeats the import.
  * The bbolt file is only read. Once the store is durable, `snap/db` is renamed, so that a backup job which copies it
    fails instead of saving old data. Under its new name it can still rebuild a lost store, together with the log.
  * An unknown bucket is refused: dropping it would lose data and change the result of Hash.
"""

from __future__ import annotations

import os
from collections.abc import Callable
from itertools import chain
from pathlib import Path
from typing import Any

import lmdb

from etcdkit.base.disk_space import check_room, reserve_for
from etcdkit.base.file_digest import has_digest, matches_digest
from etcdkit.base.files import sync_directory
from etcdkit.base.invariant import StorageError
from etcdkit.storage.backend.backend import Backend
from etcdkit.storage.backend.chunks import take_chunk
from etcdkit.storage.backend.full_disk import explain_failure
from etcdkit.storage.backend.reader import CHUNK_ITEMS
from etcdkit.storage.backend.store_version import StoreFolder, StoreVersion
from etcdkit.storage.backend.writer import BackendWriter
from etcdkit.storage.bolt.pages import BoltError
from etcdkit.storage.bolt.reader import BoltReader
from etcdkit.storage.rescue_command import rescue_hint
from etcdkit.storage.schema import buckets, meta
from etcdkit.storage.schema.buckets import Bucket
from etcdkit.storage.schema.revisions import is_revision
from etcdkit.storage.wal.files import storage_errors

# LMDB keeps the changed pages of a transaction in memory, so commit after this many bytes.
COMMIT_BYTES = 32 * 1024 * 1024
# LMDB needs about twice the room of bbolt if values are a little over half a page; this leaves a margin.
LMDB_FACTOR_MAX = 4
IMPORTED_NAME = "db.imported"


def open_or_import(directory: Path | str | os.PathLike[str], **options: Any) -> Backend:
    """Open the store of a member's folder; if there is none yet, import `snap/db` of Go's etcd.

    `options` are those of Backend.open.
    """
    db = Path(directory) / "snap" / "db"
    source = db if db.exists() else db.with_name(IMPORTED_NAME)
    if source.exists() and not has_store(Path(directory)):
        import_bolt(source, directory)
        _rename_imported(source)
    backend = Backend.open(directory, **options)
    try:
        if db.exists():  # left by an earlier release, or by a crash right after the import
            check_not_newer(db, backend)
            _rename_imported(db)
    except BaseException:
        backend.close()
        raise
    return backend


def _rename_imported(db: Path) -> None:
    with storage_errors(f"cannot rename {db}"):
        db.replace(db.with_name(IMPORTED_NAME))
        sync_directory(db.parent)


def has_store(directory: Path) -> bool:
    """Return whether a member's folder has a store of ours. Raise StorageError if that is damaged or in use."""
    if not (directory / "store").exists():
        return False
    store = StoreFolder(directory / "store")
    try:
        return store.find_current() is not None
    finally:
        store.close()


def check_not_newer(db: Path, backend: Backend) -> None:
    """Raise StorageError if the bbolt file has applied more entries than our store."""
    index = read_consistent_index(db)
    if index > backend.consistent_index:
        raise StorageError(
            f"{db} is at raft index {index}, newer than our store at {backend.consistent_index}: another etcd has run "
            "on this data directory since; remove the folder `store` to take its data over"
        )


def read_consistent_index(path: Path) -> int:
    """Return the consistent index of a bbolt file."""
    with BoltReader(path) as reader:
        return meta.decode_u64(reader.get(buckets.NAMES[buckets.META], meta.CONSISTENT_INDEX))


def import_bolt(
    path: Path | str | os.PathLike[str],
    target_dir: Path | str | os.PathLike[str],
    *,
    origin: str = "bbolt",
) -> None:
    """Make `target_dir`/store from a bbolt file, replacing what is there. The store must not be open."""
    store = StoreFolder(Path(target_dir) / "store")
    try:
        old = store.find_current()
        new = build_version(store, Path(path))
        store.finish_version(new, origin=origin)
        if old is not None:
            store.remove(old)
    finally:
        store.close()


def build_version(store: StoreFolder, path: Path, *, on_progress: Callable[[int], None] | None = None) -> Path:
    """Build a store version from a bbolt file, without making it current. On failure it is removed."""
    with BoltReader(path) as reader:
        # Only a received file: upstream may have written to any other since it got its digest.
        if path.name.endswith(".snap.db") and has_digest(path) and not matches_digest(path):
            raise BoltError(f"{path} is damaged: it does not match its SHA-256. {rescue_hint(store.directory)}")
        unknown = [name for name in reader.bucket_names() if name not in buckets.BY_NAME]
        if unknown:
            raise BoltError(f"{path} has buckets that this version does not know: {b', '.join(unknown)!r}")
        folder = store.begin_version()
        try:
            version = StoreVersion(folder, map_size=LMDB_FACTOR_MAX * path.stat().st_size)
            try:
                _fill(version, reader, on_progress)
            finally:
                version.close()
        except (lmdb.Error, OSError) as error:
            failure = explain_failure(StorageError(f"cannot take over {path}: {error}"), store.directory)
            store.remove(folder)
            raise failure from error
        except BaseException:
            store.remove(folder)
            raise
    return folder


def _fill(version: StoreVersion, reader: BoltReader, on_progress: Callable[[int], None] | None) -> None:
    items_done = bytes_waiting = 0
    txn = version.env.begin(write=True)
    try:
        writer = BackendWriter(version, txn)
        for bucket in buckets.ALL:
            records = chain.from_iterable(reader.iterate(buckets.NAMES[bucket]))
            while items := take_chunk(records, CHUNK_ITEMS):
                _check_items(bucket, items)
                writer.write(bucket, items)
                items_done += len(items)
                bytes_waiting += sum([len(value) for _, value in items])
                if bytes_waiting >= COMMIT_BYTES:
                    bytes_waiting = 0
                    _check_room_for_commit(version, txn)
                    writer.commit()
                    # With few addresses, the map is smaller than was asked for.
                    if size := version.find_larger_map((version.path / "data.mdb").stat().st_size):
                        version.resize_map(size)
                    txn = version.env.begin(write=True)
                    writer = BackendWriter(version, txn)
                    if on_progress is not None:
                        on_progress(items_done)
        _check_room_for_commit(version, txn)
    except BaseException:
        txn.abort()
        raise
    writer.commit()


def _check_room_for_commit(version: StoreVersion, txn: Any) -> None:
    """Raise OSError. The size of the bbolt file does not tell how large the store will be."""
    size = version.used_bytes(txn)
    check_room(version.path.parent, max(0, size - version.file_bytes()), reserve_bytes=reserve_for(size))


def _check_items(bucket: Bucket, items: list[tuple[bytes, bytes]]) -> None:
    """Check the form of keys and values, because bbolt pages have no checksums."""
    if bucket == buckets.KEY:
        for key, _ in items:
            if not is_revision(key):
                raise BoltError(f"the bucket key holds {key[:64]!r}, which is not a revision")
    elif bucket == buckets.META:
        for key, value in items:
            if key in (meta.CONSISTENT_INDEX, meta.TERM) and len(value) != 8:
                raise BoltError(f"{key!r} of the bucket meta has {len(value)} bytes instead of 8")
    elif bucket == buckets.LEASE:
        for key, _ in items:
            if len(key) != 8:
                raise BoltError(f"the bucket lease holds {key[:64]!r}, which is not a lease id")
