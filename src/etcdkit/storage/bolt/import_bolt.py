"""Imports a bbolt file into a new version of our store: the `db` of a member that ran Go's etcd, or a snapshot.

Rules
  * The new version becomes current only when it is complete and synced. A crash before that changes nothing, and the
    next start repeats the import.
  * The bbolt file is only read.
  * An unknown bucket is refused: dropping it would lose data and change the result of Hash.
"""

from collections.abc import Callable
from itertools import chain, filterfalse
from operator import itemgetter
from pathlib import Path
from typing import Any

import lmdb

from etcdkit.base.disk.file_digest import has_digest, matches_digest
from etcdkit.base.invariant import StorageError, TooNew
from etcdkit.storage.backend.chunks import take_chunk
from etcdkit.storage.backend.full_disk import explain_failure
from etcdkit.storage.backend.pages.file_format import is_lmdb
from etcdkit.storage.backend.reader import CHUNK_ITEMS
from etcdkit.storage.backend.store_version import StoreFolder, StoreVersion
from etcdkit.storage.backend.writer import BackendWriter
from etcdkit.storage.bolt.pages import BoltError
from etcdkit.storage.bolt.reader import BoltReader
from etcdkit.storage.maintenance_rules import check_copy
from etcdkit.storage.rescue_command import rescue_hint
from etcdkit.storage.schema import buckets, meta
from etcdkit.storage.schema.buckets import Bucket
from etcdkit.storage.schema.revisions import is_revision

# LMDB keeps the changed pages of a transaction in memory, so commit after this many bytes. So few fit into the memory
# that the last transaction has freed: to get new memory from the system costs more than the commits.
COMMIT_BYTES = 8 * 1024 * 1024
# LMDB needs about twice the room of bbolt if values are a little over half a page; this leaves a margin.
LMDB_FACTOR_MAX = 4


def build_version(store: StoreFolder, path: Path, *, on_progress: Callable[[int], None] | None = None) -> Path:
    """Build a store version from a file of either format, without making it current. On failure it is removed."""
    if is_lmdb(path):
        return store.link_version(path)
    with BoltReader(path) as reader:
        # Only a received file: upstream may have written to any other since it got its digest.
        if path.name.endswith(".snap.db") and has_digest(path) and not matches_digest(path):
            raise BoltError(f"{path} is corrupt: it does not match its SHA-256. {rescue_hint(store.path)}")
        unknown = [name for name in reader.bucket_names() if name not in buckets.BY_NAME]
        if unknown:
            raise TooNew(f"{path} has buckets that this version does not know: {b', '.join(unknown)!r}")
        new = store.begin_version()
        try:
            version = StoreVersion(new, map_size=LMDB_FACTOR_MAX * path.stat().st_size)
            try:
                _fill(version, reader, on_progress)
            finally:
                version.close()
        except (lmdb.Error, OSError) as error:
            failure = explain_failure(StorageError(f"cannot take over {path}: {error}"), store.directory)
            store.remove(new)
            raise failure from error
        except BaseException:
            store.remove(new)
            raise
    return new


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
                bytes_waiting += sum(map(len, map(itemgetter(1), items)))
                if bytes_waiting >= COMMIT_BYTES:
                    bytes_waiting = 0
                    _check_room_for_commit(version, txn)
                    writer.commit()
                    # With few addresses, the map is smaller than was asked for.
                    if size := version.find_larger_map(version.path.stat().st_size):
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
    check_copy(version.path.parent, store_bytes=size, missing_bytes=size - version.file_bytes())


def _check_items(bucket: Bucket, items: list[tuple[bytes, bytes]]) -> None:
    """Check the form of keys and values, because bbolt pages have no checksums."""
    if bucket == buckets.KEY:
        for key in filterfalse(is_revision, map(itemgetter(0), items)):
            raise BoltError(f"the bucket key holds {key[:64]!r}, which is not a revision")
    elif bucket == buckets.META:
        for key, value in items:
            if key in (meta.CONSISTENT_INDEX, meta.TERM) and len(value) != 8:
                raise BoltError(f"{key!r} of the bucket meta has {len(value)} bytes instead of 8")
    elif bucket == buckets.LEASE:
        for key, _ in items:
            if len(key) != 8:
                raise BoltError(f"the bucket lease holds {key[:64]!r}, which is not a lease id")
