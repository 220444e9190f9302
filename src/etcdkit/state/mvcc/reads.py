"""Range requests: finds and reads their records, in slices.

A sliced range reads at the revision at which it began, whatever is written meanwhile; if compaction passes that
revision, it fails with Compacted, unless the revision is held (holds.py). The size of the values is known only when
they have been read; so a range of few keys is tried at once, and started again in slices if it has read too much. While
its revision is the newest one, the index answers without a search in histories. It counts without a walk, unless the
revision is very old.

Upstream: mvcc/kvstore_txn.go, rangeKeys.
"""

from __future__ import annotations

from collections.abc import Generator
from typing import TYPE_CHECKING, Final

from etcdkit.base.errors import Compacted, FutureRev
from etcdkit.base.invariant import StorageError
from etcdkit.pb.rpc_pb2 import RangeRequest
from etcdkit.state.mvcc.answer import Answer, run_steps
from etcdkit.state.mvcc.key_history import bound_after
from etcdkit.state.mvcc.range_query import SLICE_KVS, RangeQuery, encode_tail

if TYPE_CHECKING:
    from etcdkit.state.mvcc.store import Store

# A range over more keys than this is read in slices: about 2 ms of work.
LARGE_RANGE_KEYS: Final = 2000


def is_large(store: Store, request: RangeRequest) -> bool:
    """Return whether a range should be read in slices."""
    return bool(request.range_end) and count_seen(store, request) > LARGE_RANGE_KEYS


def count_seen(store: Store, request: RangeRequest) -> int:
    """Return how many keys a range with an end has to check, at most."""
    is_newest = request.revision <= 0 and not store.is_deleting
    if is_newest and request.count_only:
        return 0
    known = store.index.count_all(request.key, end_of(request.range_end))
    if is_newest:
        limit = RangeQuery(request).fetch_limit
        if 0 < limit <= LARGE_RANGE_KEYS and len(store.index.dead) <= LARGE_RANGE_KEYS:
            return min(limit, known)
    return known


def range_if_small(store: Store, request: RangeRequest, is_held: bool = False) -> Answer | None:
    """Answer a range of few keys at once; None if its values turn out to be too large for that."""
    current = store.visible_revision
    revision = begin(store, request, is_held)
    if request.count_only:
        count = run_steps(count_steps(store, request, revision, SLICE_KVS))
        return Answer(current, encode_tail(count, False))
    query = RangeQuery(request)
    records, count = run_steps(_find_records(store, request, revision, query.fetch_limit, SLICE_KVS))
    stored = read_records(store, records)
    content = query.encode_few(stored, count) if len(stored) == len(records) else None
    if content is None:
        store.counters.ranges -= 1  # it is started again, and counted then
        return None
    return Answer(current, content)


def range_steps(
    store: Store, request: RangeRequest, slice_kvs: int, is_held: bool = False
) -> Generator[None, None, Answer]:
    """Answer a range, yielding between slices."""
    current = store.visible_revision
    revision = begin(store, request, is_held)
    if request.count_only:
        count = yield from count_steps(store, request, revision, slice_kvs)
        return Answer(current, encode_tail(count, False))
    query = RangeQuery(request)
    records, count = yield from _find_records(store, request, revision, query.fetch_limit, slice_kvs)
    stored: list[bytes] = []
    while len(stored) < len(records):
        store.check_not_compacted(revision)
        stored += read_records(store, records[len(stored) : len(stored) + slice_kvs])
        yield
    content = yield from query.steps(stored, count, slice_kvs)
    return Answer(current, content)


def begin(store: Store, request: RangeRequest, is_held: bool = False) -> int:
    """Count a range and return the revision at which it reads. Raise FutureRev or Compacted.

    `is_held`: the revision in the request is not the client's, but the one that its transaction holds.
    """
    store.counters.ranges += 1
    current = store.visible_revision
    revision = request.revision
    if revision > current:
        raise FutureRev
    if revision <= 0:
        return current
    if is_held:
        store.check_not_compacted(revision)
    elif revision < store.compact_revision:
        raise Compacted
    return revision


def end_of(range_end: bytes) -> bytes | None:
    """Return the end of a range: "\\0" stands for no end."""
    return None if range_end == b"\0" else range_end


def has_options(request: RangeRequest) -> bool:
    """Return whether a range of one key has options that change the answer. Sort and limit do not, for one key."""
    return bool(
        request.keys_only
        or request.count_only
        or request.min_mod_revision
        or request.max_mod_revision
        or request.min_create_revision
        or request.max_create_revision
    )


def read_records(store: Store, records: list[bytes]) -> list[bytes]:
    """Return the KeyValues of the first of `records`, which the index knows: as many as one slice may copy."""
    stored = store.backend.get_records(records)
    if not all(stored):
        raise StorageError(f"the index knows revision {records[stored.index(None)]!r}, the backend does not")
    return stored  # type: ignore[return-value]


def bound_of(store: Store, revision: int) -> bytes | None:
    """Return the bound of a read at `revision`; None while the index has nothing newer."""
    return None if revision == store.visible_revision and not store.is_deleting else bound_after(revision)


def find_one(store: Store, key: bytes, revision: int) -> bytes | None:
    """Return the record of one key in force at `revision`."""
    bound = bound_of(store, revision)
    return store.index.get(key) if bound is None else store.index.get_before(key, bound)


def walk_records(
    store: Store, key: bytes, range_end: bytes, revision: int, step: int
) -> Generator[list[bytes], None, None]:
    """Yield the records in force at `revision`, of `step` keys at a time; a list may be empty. Raise Compacted."""
    if not range_end:
        store.check_not_compacted(revision)
        record = find_one(store, key, revision)
        yield [] if record is None else [record]
        return
    for keys in store.index.walk(key, end_of(range_end), step):
        store.check_not_compacted(revision)
        yield store.index.find_records(keys, bound_of(store, revision))
    store.check_not_compacted(revision)  # the walk also ends if compaction has removed all remaining keys


def count_steps(store: Store, request: RangeRequest, revision: int, step: int) -> Generator[None, None, int]:
    """Count a range's keys, without a walk if that is possible."""
    if not request.range_end:
        return 0 if find_one(store, request.key, revision) is None else 1
    start, end = request.key, end_of(request.range_end)
    known = _find_count(store, start, end, revision)
    if known is not None:
        return known
    count = 0
    for found in walk_records(store, start, request.range_end, revision, step):
        count += len(found)
        yield
    return count


def _find_count(store: Store, start: bytes, end: bytes | None, revision: int) -> int | None:
    """Count the keys of [start, end) at `revision`; return None if that needs a walk."""
    if bound_of(store, revision) is None:
        return store.index.count(start, end)
    return store.index.find_count_at(start, end, revision)


def _find_records(
    store: Store, request: RangeRequest, revision: int, limit: int, step: int
) -> Generator[None, None, tuple[list[bytes], int]]:
    """Return the records in force in a range, `limit` at most (0: all), and how many keys there are."""
    if not request.range_end:
        record = find_one(store, request.key, revision)
        return ([], 0) if record is None else ([record], 1)
    start, end = request.key, end_of(request.range_end)
    records: list[bytes] = []
    count = 0
    for found in walk_records(store, start, request.range_end, revision, min(limit or step, step)):
        count += len(found)
        if not limit or len(records) < limit:
            records += found
            if limit and len(records) >= limit:  # the rest is only counted
                known = _find_count(store, start, end, revision)
                if known is not None:
                    return records[:limit], known
        yield
    return (records[:limit] if limit else records), count
