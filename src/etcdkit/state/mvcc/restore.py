"""Builds the key index from the backend, after a restart or a snapshot.

Records are in the order of revisions, so each one is added at the end of its key's history. The first record of a key
need not be its creation, because compaction may have removed that: its KeyValue has the creation revision and the
version.

The current revision is that of the newest record, but at least that of the last requested compaction: it may have
removed the newest records, if all of them were tombstones (etcd issue 17780).

Upstream: mvcc/kvstore.go, restore.
"""

import gc
from collections.abc import Callable, Iterable
from dataclasses import dataclass

from etcdkit.base.invariant import StorageError
from etcdkit.state.mvcc import key_history
from etcdkit.state.mvcc.index import Index, Shard, make_shards, shard_of
from etcdkit.state.mvcc.key_history import main_of
from etcdkit.state.mvcc.key_value import describe, key_of
from etcdkit.storage.backend.reader import BackendReader
from etcdkit.storage.schema.buckets import KEY, META, Bucket
from etcdkit.storage.schema.meta import FINISHED_COMPACT_REVISION, SCHEDULED_COMPACT_REVISION
from etcdkit.storage.schema.revisions import TOMBSTONE_BYTES, decode_revision, is_revision

type Get = Callable[[Bucket, bytes], bytes | None]
type Records = Iterable[list[tuple[bytes, bytes]]]
type LeaseOf = list[dict[bytes, int]]  # the lease of each key that has one, in shards


@dataclass(frozen=True, slots=True, kw_only=True, eq=False, repr=False)
class Restored:
    """What the backend holds."""

    index: Index
    current_revision: int
    compact_revision: int
    is_compaction_unfinished: bool
    lease_of: LeaseOf


def read_store(reader: BackendReader) -> Restored:
    """Read a whole store, also on another thread. Raise StorageError."""
    return read(reader.get, reader.iterate_chunks(KEY, b"", None))


def read(get: Get, records: Records) -> Restored:
    """Read everything: `records` are those of the bucket `key`, in order.

    Raise StorageError if they cannot be a history.
    """
    index = Index()
    lease_of: LeaseOf = make_shards()
    was_collecting = gc.isenabled()
    # Millions of short-lived pairs: the collector would traverse them again and again for nothing.
    gc.disable()
    try:
        newest = _read_records(records, index, lease_of)
    finally:
        if was_collecting:
            gc.enable()
    scheduled = _read_revision(get, SCHEDULED_COMPACT_REVISION)
    finished = _read_revision(get, FINISHED_COMPACT_REVISION)
    return Restored(
        index=index,
        current_revision=max(1, newest, scheduled, finished),
        compact_revision=max(scheduled, finished),
        is_compaction_unfinished=scheduled > finished,
        lease_of=lease_of,
    )


def _read_revision(get: Get, name: bytes) -> int:
    stored = get(META, name)
    if stored is None:
        return -1
    try:
        return decode_revision(stored)[0]
    except ValueError as error:
        raise StorageError(f"{name.decode()} in the bucket meta: {error}") from error


def _read_records(records: Records, index: Index, lease_of: LeaseOf) -> int:
    """Fill the index; return the newest main revision."""
    histories: list[Shard] = make_shards()
    newest = 0
    for items in records:
        for record, stored in items:
            _take(histories, lease_of, record, stored)
        if items:
            newest = main_of(items[-1][0])
    index.load(histories, newest)
    return newest


def _take(shards: list[Shard], lease_of: LeaseOf, record: bytes, stored: bytes) -> None:
    """Add one record to its key's history."""
    if not is_revision(record):
        raise StorageError(f"the bucket key holds {record!r}, which is no revision")
    if len(record) == TOMBSTONE_BYTES:
        key = key_of(stored)
        _take_tombstone(shard_of(shards, key), lease_of, record, key)
        return
    try:
        key, created, version, lease_id = describe(stored)
    except ValueError as error:
        raise StorageError(f"the value at {record!r} is no KeyValue: {error}") from error
    histories = shard_of(shards, key)
    history = histories.get(key)
    if history is None:
        histories[key] = key_history.begin(record, created, version)
    else:
        histories[key] = key_history.extend(history, record, created, version)
    if lease_id:
        shard_of(lease_of, key)[key] = lease_id
    elif history is not None:
        shard_of(lease_of, key).pop(key, None)


def _take_tombstone(histories: Shard, lease_of: LeaseOf, record: bytes, key: bytes) -> None:
    mark = record[:8] + b"t" + record[9:17]
    history = histories.get(key)
    if history is None:
        histories[key] = key_history.begin_deleted(mark)
    elif not key_history.is_deleted(history):
        if type(history) is bytes:
            histories[key] = key_history.widen(history, mark)
        else:
            history += mark  # in place: it is a bytearray
    shard_of(lease_of, key).pop(key, None)
