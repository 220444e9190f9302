"""Ranges with options on a real store: their answers, and what they read and keep."""

import random
import tracemalloc
from operator import attrgetter

import pytest

from etcdkit.base.behavior import V3_5, V3_7
from etcdkit.pb.rpc_pb2 import DeleteRangeRequest, PutRequest, RangeRequest, RangeResponse
from etcdkit.state.mvcc.answer import SLICE_BYTES
from etcdkit.state.mvcc.range_chunks import chunk_steps
from etcdkit.storage.backend.cache import VERSION_BYTES_MAX
from tests.support.storage.store_on_disk import Leases, finish_compaction, open_store

ALL = dict(key=b"\0", range_end=b"\0")
FIELDS = ["key", "version", "create_revision", "mod_revision", "value"]  # by sort target
KEYS = 200
VALUE_BYTES = 250_000


def finish(steps, between=lambda: None):
    while True:
        try:
            next(steps)
        except StopIteration as stop:
            return stop.value
        between()


def expect(store, request, behavior):
    """Apply the options as upstream does, to all stored KeyValues of the range."""
    plain = RangeRequest(key=request.key, range_end=request.range_end, revision=request.revision)
    kvs = list(RangeResponse.FromString(store.range(plain).body).kvs)
    count = len(kvs)
    if request.limit and not (request.sort_order or request.min_mod_revision or request.max_create_revision):
        kvs = kvs[: request.limit + 1]
    kvs = [kv for kv in kvs if kv.mod_revision >= request.min_mod_revision]
    kvs = [kv for kv in kvs if not 0 < request.max_create_revision < kv.create_revision]
    kvs.sort(key=attrgetter(FIELDS[request.sort_target]), reverse=request.sort_order == RangeRequest.DESCEND)
    for kv in kvs if request.keys_only else []:
        kv.value = b""
        if behavior is V3_7 and request.sort_target != RangeRequest.VALUE:
            kv.lease = 0
    return RangeResponse(kvs=kvs[: request.limit or None], more=0 < request.limit < len(kvs), count=count)


@pytest.mark.slow(order=5)
@pytest.mark.parametrize("behavior", [V3_5, V3_7], ids=["3.5", "3.7"])
def test_random_options_while_keys_change_between_slices(tmp_path, behavior):
    rng = random.Random(1)

    def write():
        key = b"%d" % rng.randrange(15)
        if rng.random() < 0.2:
            store.apply_delete_range(DeleteRangeRequest(key=key))
        else:
            store.apply_put(PutRequest(key=key, value=b"ab"[: rng.randrange(3)], lease=rng.choice([0, 7, -8])))

    with open_store(tmp_path, Leases(7, -8), behavior=behavior) as store:
        for number in range(1000):
            if number % 50 == 0:
                oldest = store.put(b"z", b"").revision
                store.compact(oldest)
                finish_compaction(store)
            recent = range(max(oldest, store.current_revision - 30), store.current_revision + 1)
            request = RangeRequest(
                **rng.choice([ALL, ALL, dict(key=b"3")]),
                revision=rng.choice([0, rng.choice(recent)]),
                min_mod_revision=rng.choice([0, 0, rng.choice(recent)]),
                max_create_revision=rng.choice([0, 0, rng.choice(recent)]),
                limit=rng.choice([0, 1, 3, 12]),
                sort_order=rng.randrange(3),
                sort_target=rng.choice([0, rng.randrange(5)]),
                keys_only=rng.random() < 0.5,
            )
            expected = expect(store, request, behavior).SerializeToString()

            assert finish(store.range_steps(request, rng.choice([1, 4, 100])), write).body == expected, request


@pytest.fixture(scope="module")
def large_directory(tmp_path_factory):
    """Large values up to the revision KEYS + 1. The keys below `b` have changed since."""
    directory = tmp_path_factory.mktemp("large")
    keys = [b"%s%03d" % (b"a" if number < KEYS - 20 else b"b", number) for number in range(KEYS)]
    with open_store(directory) as store:
        for key in keys:
            store.put(key, key + bytes(VALUE_BYTES))
        for key in keys[:-20]:
            store.put(key, b"")
    return directory


def measure(steps):
    """Return the response, the peak of memory, and the number of slices."""
    slices = []
    tracemalloc.start()
    try:
        answer = finish(steps, lambda: slices.append(None))
        peak = tracemalloc.get_traced_memory()[1]
    finally:
        tracemalloc.stop()
    return RangeResponse.FromString(answer.body), peak, len(slices)


SKIPPING = [
    dict(keys_only=True),
    dict(min_mod_revision=KEYS + 1),
    dict(min_create_revision=KEYS + 1),
    dict(limit=1, sort_order="DESCEND", sort_target="MOD"),
]


@pytest.mark.parametrize("fields", [*SKIPPING, dict(limit=1, sort_order="DESCEND")], ids=str)
def test_current_keys_are_selected_without_reading_values(large_directory, fields):
    with open_store(large_directory) as store:
        response, peak, _ = measure(store.range_steps(RangeRequest(key=b"b", range_end=b"c", **fields)))

    assert response.kvs[-1].key == b"b199" and response.count == 20
    assert peak < response.ByteSize() + VALUE_BYTES


def test_a_stream_of_keys_reads_no_values(large_directory):
    with open_store(large_directory) as store:
        response, peak, _ = measure(chunk_steps(store, RangeRequest(**ALL, keys_only=True)))

    assert len(response.kvs) == KEYS and peak < VALUE_BYTES


@pytest.mark.parametrize("fields", [*SKIPPING, dict(limit=1, sort_order="DESCEND", sort_target="VALUE")], ids=str)
def test_values_that_must_be_read_are_dropped_slice_by_slice(large_directory, fields):
    with open_store(large_directory) as store:
        response, peak, slices = measure(store.range_steps(RangeRequest(**ALL, revision=KEYS + 1, **fields)))

    assert response.kvs[-1].key == b"b199" and response.count == KEYS
    assert peak < 2 * VERSION_BYTES_MAX + 8 * SLICE_BYTES < KEYS * VALUE_BYTES / 2
    assert slices > KEYS * VALUE_BYTES / (2 * SLICE_BYTES)


@pytest.mark.parametrize("fields", [dict(), dict(sort_order="DESCEND"), dict(min_mod_revision=1), dict(limit=2)])
def test_responses_share_large_values(large_directory, fields):
    with open_store(large_directory) as store:
        first = store.range(RangeRequest(key=b"b", range_end=b"c"))
        second = store.range(RangeRequest(key=b"b", range_end=b"c", **fields))

    large = {id(piece) for piece in second.content if len(piece) > VALUE_BYTES}
    assert len(large) == fields.get("limit", 20) and large <= {id(piece) for piece in first.content}
