"""A write transaction of LMDB that takes buckets and real keys, and keeps the checksums up to date."""

from operator import itemgetter
from time import perf_counter
from typing import Any

from etcdkit.storage.backend.checksums.checksum_writer import ChecksumWriter
from etcdkit.storage.backend.chunks import note_large_records
from etcdkit.storage.backend.long_keys import stored_item, stored_key
from etcdkit.storage.backend.store_version import StoreVersion
from etcdkit.storage.schema import buckets
from etcdkit.storage.schema.buckets import Bucket


class BackendWriter:
    """Fills `txn`. Its methods raise StorageError or lmdb.Error."""

    def __init__(self, version: StoreVersion, txn: Any) -> None:
        self._version = version
        self._txn = txn
        self._checksums = ChecksumWriter(version, txn)

    def write(self, bucket: Bucket, changes: list[Any]) -> None:
        """Write (key, value) pairs with distinct keys. The value None is a deletion."""
        if bucket in buckets.WITH_LONG_KEYS:
            changes = [(stored_key(key), None) if value is None else stored_item(key, value) for key, value in changes]
        changes = sorted(changes, key=itemgetter(0))
        self._checksums.update(bucket, changes)
        db, prefetcher = self._version.dbs[bucket], self._version.prefetcher
        if bucket == buckets.KEY:
            note_large_records(changes, prefetcher)
        items: list[Any] = []
        for change in changes:
            if change[1] is None:
                began = perf_counter()
                self._txn.delete(change[0], b"", db)
                if prefetcher.has_waited(began):  # LMDB reads the first page of a value to free it
                    prefetcher.load_ahead(self._txn, buckets.NAMES[bucket], change[0])
            else:
                items.append(change)
        with self._txn.cursor(db) as cursor:
            # Appending skips the search and fills pages completely instead of half.
            is_append = bool(items) and (not cursor.last() or cursor.key() < items[0][0])
            _, added = cursor.putmulti(items, append=is_append)
        if added != len(items):
            raise self._version.damaged(f"LMDB took {added} of {len(items)} items")

    def finish(self) -> None:
        """Prepare the commit. After it, call `StoreVersion.confirm_commit`."""
        self._checksums.finish()

    def commit(self) -> None:
        """Finish and commit, blocking."""
        self.finish()
        self._txn.commit()
        self._version.confirm_commit()
