"""A store whose file is not in the page cache: what each kind of read takes from the disk, and in which steps."""

import ctypes
import mmap
import os
import random
import re
import resource
import shutil
import time
from contextlib import closing, contextmanager
from pathlib import Path
from types import SimpleNamespace

import pytest

from etcdkit.base.host import memory_limit, system
from etcdkit.pb.rpc_pb2 import RangeRequest
from etcdkit.state.mvcc.answer import run_steps
from etcdkit.state.mvcc.hash_kv import hash_steps
from etcdkit.state.mvcc.history import read_changes
from etcdkit.state.mvcc.range_chunks import chunk_steps
from etcdkit.state.mvcc.store import Store
from etcdkit.storage.backend.backend import Backend
from etcdkit.storage.backend.layers import DISK_READS_MAX
from etcdkit.storage.backend.prefetch import AHEAD_WINDOWS, COLD_ROUNDS, DISK_CHECK_SECONDS
from etcdkit.storage.schema.buckets import KEY
from etcdkit.storage.schema.revisions import encode_revision
from tests.support.patience import wait_until

pytestmark = [
    pytest.mark.medium,
    pytest.mark.skipif(not system.IS_LINUX, reason="only Linux maps the store for random access"),
]

PAGE = mmap.PAGESIZE
COUNT = 1500  # values of two pages each
RECORDS = [encode_revision(2 + number, 0) for number in range(COUNT)]
LARGE = bytes(200 * PAGE)


@pytest.fixture(scope="module")
def filled(tmp_path_factory):
    folder = tmp_path_factory.mktemp("filled")
    with closing(Backend.open(folder)) as backend:
        store = Store(backend)
        for number in random.Random(1).sample(range(COUNT), COUNT):
            store.put(b"%04d" % number, bytes(PAGE))
        store.put(b"large", LARGE)
        backend.end_batch()
    return folder


@pytest.fixture
def store(filled, tmp_path, monkeypatch):
    """Its machine seems to have no memory for the page cache."""
    monkeypatch.setattr(memory_limit, "find_memory_limit", lambda process: 1)
    with closing(Backend.open(shutil.copytree(filled, tmp_path / "member"))) as backend:
        store = Store(backend)
        store.restore()
        yield store


@pytest.fixture
def hints(store, monkeypatch):
    """The size of each range that is prefetched after the store's start."""
    sizes, advise = [], os.posix_fadvise

    def record(fd, offset, size, advice):
        if advice == os.POSIX_FADV_WILLNEED:
            sizes.append(size)
        advise(fd, offset, size, advice)

    monkeypatch.setattr(os, "posix_fadvise", record)
    return sizes


@contextmanager
def cold(store, pages=range(0)):
    """Evict the file, or `pages` of it. Afterwards, the result has the pages that were read, and the waits for them."""
    path = store.backend.version.path.resolve()
    for line in Path("/proc/self/maps").read_text().splitlines():
        if line.endswith(str(path)):  # the kernel keeps pages that are mapped
            start, end = (int(address, 16) for address in line.split()[0].split("-"))
            ctypes.CDLL(None).madvise(ctypes.c_void_p(start), ctypes.c_size_t(end - start), mmap.MADV_DONTNEED)
    with path.open("rb") as file:
        os.fsync(file.fileno())
        os.posix_fadvise(file.fileno(), pages.start * PAGE, len(pages) * PAGE, os.POSIX_FADV_DONTNEED)
    disk, before = SimpleNamespace(), resource.getrusage(resource.RUSAGE_SELF)
    yield disk
    after = resource.getrusage(resource.RUSAGE_SELF)
    disk.pages, disk.waits = (after.ru_inblock - before.ru_inblock) * 512 // PAGE, after.ru_majflt - before.ru_majflt
    if not disk.pages:
        pytest.skip("the temporary directory is not on a disk")


def defragment(backend):
    job = backend.start_defragment()
    while not job.poll():
        backend.poll(0)
        time.sleep(0.01)


def set_page_cache(store, monkeypatch, *, stores):
    size = int(stores * store.backend.version.path.stat().st_size)
    monkeypatch.setattr(memory_limit, "find_memory_limit", lambda process: None)
    monkeypatch.setattr(memory_limit, "_read_size", lambda path, field: size)


def is_mapped_for_random_access(store):
    following = Path("/proc/self/smaps").read_text().partition(f"{store.backend.version.path.resolve()}\n")[2]
    return "rr" in re.search("VmFlags:.*", following)[0].split()


def look_up_until(store, *, is_random):
    def has_changed():
        with cold(store):
            assert store.backend.get(KEY, RECORDS[0])
            store.backend.poll(time.monotonic())
        return is_mapped_for_random_access(store) == is_random

    wait_until(has_changed, "the map to change")


@pytest.mark.slow
def test_the_map_follows_the_memory(store, monkeypatch):
    assert is_mapped_for_random_access(store)
    set_page_cache(store, monkeypatch, stores=3)
    look_up_until(store, is_random=False)
    set_page_cache(store, monkeypatch, stores=1.5)
    look_up_until(store, is_random=True)


def test_random_access_outlasts_a_new_map(store):
    defragment(store.backend)
    assert is_mapped_for_random_access(store)

    store.backend._reader.close()
    store.backend.version.resize_map(1 << 30)
    store.backend._renew_reader()
    assert is_mapped_for_random_access(store)


def test_with_read_ahead_a_step_ends_at_the_disk_and_nothing_is_prefetched(store, monkeypatch, hints):
    def read_slowly(*arguments):
        time.sleep(2 * DISK_CHECK_SECONDS)  # a fast disk may be done before the next check
        return store.backend._reader.get_stored(*arguments)

    set_page_cache(store, monkeypatch, stores=3)
    look_up_until(store, is_random=False)
    hints.clear()
    store.backend._get_stored = read_slowly
    with cold(store):
        assert len(store.backend.get_records(RECORDS[:6])) == 1
        store.backend.scan(KEY, b"", None)

    assert not hints


def test_scattered_records_cost_only_their_own_pages(store):
    records = RECORDS[::-30]
    with cold(store) as disk:
        for record in records:
            assert store.backend.get(KEY, record)

    assert disk.pages < 5 * len(records)


def test_a_read_of_many_records_ends_after_a_few_from_the_disk(store):
    with cold(store):
        values = store.backend.get_records(RECORDS[::-30])

    assert len(values) == DISK_READS_MAX


def test_cached_records_are_read_in_one_step(store):
    assert len(store.backend.get_records(RECORDS[:6])) == 6


def test_a_streamed_range_pauses_inside_a_cold_chunk(store):
    with cold(store):
        steps = list(chunk_steps(store, RangeRequest(key=b"0000", range_end=b"0040")))

    assert steps.count(None) >= 4


@pytest.mark.parametrize("reason", ["fits into memory", "in order"])
def test_neighbours_are_prefetched(store, monkeypatch, reason):
    records = RECORDS
    if reason == "fits into memory":
        set_page_cache(store, monkeypatch, stores=1.5)
        store.backend.version.prefetcher.on_new_map()
        records = RECORDS[::-1]
    with cold(store) as disk:
        for record in records:
            assert store.backend.get(KEY, record)

    assert disk.waits < COUNT / 2


@pytest.mark.parametrize("after", ["start", "put", "defragmentation"])
def test_a_large_value_is_not_read_page_by_page(store, after):
    if after == "put":
        store.put(b"large", LARGE)
        store.backend.end_batch()
        store.backend.flush()
    elif after == "defragmentation":
        store.range(RangeRequest(key=b"large"))
        defragment(store.backend)
    with cold(store) as disk:
        assert LARGE in store.range(RangeRequest(key=b"large")).body

    assert disk.waits < 100
    assert disk.pages < 250


def test_a_scan_does_not_read_its_first_cold_value_page_by_page(store):
    backend, record = store.backend, encode_revision(store.current_revision, 0)
    with cold(store):
        backend.get(KEY, record)
    for _ in range(2 * COLD_ROUNDS):
        backend.scan(KEY, record, None)
    with cold(store, backend.version.prefetcher.large_records[record]) as disk:
        ((_, value),) = backend.scan(KEY, record, None)

    assert LARGE in value
    assert disk.waits < 100


def test_a_scan_does_not_read_the_other_values_of_its_checksum_block(store):
    for _ in range(60):
        store.put(b"large", bytes(50 * PAGE))
    store.backend.end_batch()
    store.backend.flush()
    with cold(store) as disk:
        assert len(store.backend.scan(KEY, encode_revision(store.current_revision, 0), None)) == 1

    assert disk.pages < 200


def test_values_of_a_few_pages_are_prefetched_only_while_they_are_cold(store, hints):
    keys = [b"medium %d" % number for number in range(60)]
    for key in keys:
        store.put(key, bytes(5 * PAGE))
    store.backend.end_batch()
    store.backend.flush()
    with cold(store) as disk:
        for key in reversed(keys):
            assert bytes(5 * PAGE) in store.range(RangeRequest(key=key)).body
    assert disk.waits < 3 * len(keys)

    hints.clear()
    for _ in range(100):
        assert store.backend.get(KEY, RECORDS[0])
    assert len(hints) < 50


def test_a_scan_asks_for_as_much_at_once_as_the_default_read_ahead(store, hints):
    with cold(store):
        store.backend.scan(KEY, b"", None)

    assert min(hints) >= 128 * 1024


def test_a_scrub_does_not_search_again_in_each_step(store, hints):
    with cold(store):
        store.backend.scan(KEY, b"", None)
    of_one_scan = len(hints)
    hints.clear()
    with cold(store):
        assert sum(store.backend.start_scrub()) > COUNT * PAGE

    assert len(hints) < 1.3 * of_one_scan


def test_a_scan_in_file_order_is_one_round_ahead(store, hints):
    with cold(store):
        store.backend.get(KEY, RECORDS[0])
        store.backend.scan(KEY, b"", None, limit=1)

    assert AHEAD_WINDOWS * 2.5 < len(hints)


@pytest.mark.parametrize("has_fadvise", [True, False])
def test_a_cold_hash_prefetches_and_has_the_same_result(store, monkeypatch, has_fadvise):
    expected = run_steps(hash_steps(store._keyspace, 0, 1000))
    with cold(store) as disk:
        if not has_fadvise:
            monkeypatch.delattr(os, "posix_fadvise")
        assert run_steps(hash_steps(store._keyspace, 0, 1000)) == expected

    assert disk.waits < COUNT / 2


def test_a_scan_of_small_values_prefetches_their_leaves(tmp_path, monkeypatch):
    monkeypatch.setattr(memory_limit, "find_memory_limit", lambda process: 1)
    with closing(Backend.open(tmp_path)) as backend:
        store = Store(backend)
        for number in range(COUNT):
            store.put(b"%04d" % number, bytes(PAGE // 3))
        backend.end_batch()
        backend.flush()
        with cold(store) as disk:
            assert [record for record, _ in backend.scan(KEY, b"", None)] == RECORDS

    assert disk.waits < disk.pages / 3


def test_cold_history_comes_in_steps_without_a_gap(store):
    revision, end, counts = 2, 2 + COUNT, []
    with cold(store):
        while revision < end:
            changes, following = read_changes(store.backend, revision, end, COUNT, 1 << 30)
            assert len(changes) == following - revision
            revision = following
            counts.append(len(changes))

    assert max(counts) < COUNT / 4


def test_deletions_prefetch_and_forget_large_records(store):
    backend = store.backend
    with cold(store) as disk:
        for record in [*RECORDS, encode_revision(store.current_revision, 0)]:
            backend.delete(KEY, record)
        backend.end_batch()
        backend.flush()

    assert disk.waits < COUNT / 4
    assert not backend.version.prefetcher.large_records
