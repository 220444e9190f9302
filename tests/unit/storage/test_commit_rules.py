"""When a real backend begins its commit, on a clock that the test controls."""

from contextlib import closing

import pytest

from etcdkit.storage.backend.backend import Backend
from etcdkit.storage.commit_rules import urgent_bytes
from etcdkit.storage.schema import buckets
from etcdkit.storage.schema.revisions import encode_revision

MIB = 1 << 20
KEY = encode_revision(2, 0)


@pytest.fixture
def backend(tmp_path):
    with closing(Backend.open(tmp_path)) as opened:
        yield opened


def milliseconds_until_commit(backend):
    backend.end_entry(backend.consistent_index + 1, 1)
    for milliseconds in range(0, 10_000, 10):
        backend.poll(milliseconds / 1000)
        if backend.is_committing():
            backend.flush()
            return milliseconds
    return None


@pytest.mark.parametrize("name", buckets.NAMES)
def test_only_keys_and_leases_wait_for_a_second(backend, name):
    expected = 1000 if name in (b"key", b"lease") else 100
    backend.put(buckets.BY_NAME[name], KEY, b"value")
    assert milliseconds_until_commit(backend) == expected
    backend.delete(buckets.BY_NAME[name], KEY)
    assert milliseconds_until_commit(backend) == expected
    backend.put(buckets.LEASE, b"later", b"value")
    assert milliseconds_until_commit(backend) == 1000


def test_an_entry_without_changes_waits_for_a_second(backend):
    assert milliseconds_until_commit(backend) == 1000


@pytest.mark.parametrize(
    ("size", "expected"), [(1, 1000), (MIB - 100, 1000), (MIB, 100), (15 * MIB, 100), (16 * MIB, 0)]
)
def test_a_large_buffer_is_urgent_and_a_full_one_does_not_wait(backend, size, expected):
    backend.put(buckets.KEY, KEY, bytes(size))
    assert milliseconds_until_commit(backend) == expected
    backend.put(buckets.LEASE, b"later", b"value")
    assert milliseconds_until_commit(backend) == 1000


@pytest.mark.parametrize(
    ("bucket", "count", "expected"), [(buckets.LEASE, 200, 1000), (buckets.LEASE, 256, 100), (buckets.KEY, 2000, 1000)]
)
def test_many_changed_leases_make_a_buffer_large(backend, bucket, count, expected):
    keys = [encode_revision(2, number) for number in range(count)]
    for key in keys:
        backend.put(bucket, key, b"value")
    assert milliseconds_until_commit(backend) == expected
    for key in keys:
        backend.delete(bucket, key)
    assert milliseconds_until_commit(backend) == expected
    backend.put(buckets.LEASE, b"later", b"value")
    assert milliseconds_until_commit(backend) == 1000


@pytest.mark.parametrize("interval_ms", [10, 100, 500, 5000])
def test_the_interval_is_the_longest_wait(tmp_path, interval_ms):
    with closing(Backend.open(tmp_path, batch_interval_seconds=interval_ms / 1000)) as backend:
        backend.put(buckets.KEY, KEY, b"value")
        assert milliseconds_until_commit(backend) == interval_ms
        backend.put(buckets.ALARM, b"alarm", b"")
        assert milliseconds_until_commit(backend) == min(interval_ms, 100)


@pytest.mark.parametrize(
    ("quota", "expected"), [(0, MIB), (8192, 81), (10**7, 10**5), (100 * MIB, MIB), (8 << 30, MIB)]
)
def test_under_a_small_quota_smaller_buffers_are_urgent(quota, expected):
    assert urgent_bytes(quota) == expected
