"""A compact copy takes every healthy store, and carries no corruption along."""

import mmap
import os
import random
import struct
from contextlib import closing, nullcontext

import lmdb
import pytest

from etcdkit.storage.backend.backend import Backend
from etcdkit.storage.backend.compact_copy import CompactCopy, CopyUnavailable, verify_store
from etcdkit.storage.backend.damage import StoreDamaged
from etcdkit.storage.backend.jobs.runner import JobError
from etcdkit.storage.backend.offline import defragment_store
from etcdkit.storage.backend.pages.file_format import OWN_FORMAT
from etcdkit.storage.backend.pages.page_file import BRANCH, LEAF, NO_PAGE, kind_of
from etcdkit.storage.backend.reader import BackendReader
from etcdkit.storage.backend.store_version import StoreVersion
from etcdkit.storage.backend.trial_read import read_in_child
from etcdkit.storage.bolt.reader import BoltReader
from etcdkit.storage.native_format import NATIVE_FORMAT
from etcdkit.storage.schema import buckets
from etcdkit.storage.schema.buckets import LEASE
from tests.support.exports import export_to_file

pytestmark = pytest.mark.slow(order=5)


def copy_of(backend):
    with closing(BackendReader(backend.version)) as reader, closing(CompactCopy(reader)) as copy:
        content = b"".join(copy)
        assert len(content) == copy.size == backend.version.used_bytes(reader.txn)
    return content


def test_the_name_of_the_format_changes_with_the_format():
    assert (NATIVE_FORMAT.split("-")[:2], OWN_FORMAT, buckets.COUNT) == (["lmdb1", "schema2"], 1, 10)


def test_an_aging_store_is_copied_after_each_commit(tmp_path):
    rng = random.Random(1)
    with closing(Backend.open(tmp_path)) as backend:
        for index in range(1, 30):
            copy_of(backend)
            deleted_share = rng.choice([0.1, 0.5, 1])
            for number in rng.sample(range(400), 300):
                key = b"%d." % number * (1 + number % 50)
                if rng.random() < deleted_share:
                    backend.delete(LEASE, key)
                else:
                    backend.put(LEASE, key, rng.randbytes(rng.choice([0, 7, 100, 1900, 5000, 20_000])))
            backend.end_entry(index, 1)
            backend.flush()


def change_branch_key(page, by):
    at = page.index(b"name")
    page[at : at + 9] = b"name%05d" % (int(page[at + 4 : at + 9]) + by)


def widen_free_space(page):
    struct.pack_into("<H", page, 14, struct.unpack_from("<H", page, 14)[0] + 2)


def mark_loose(page):
    page[11] |= 0x40


def change_value(page):
    page[page.rindex(b"value")] ^= 1


FAULTS = {
    "value": (LEAF, change_value, "does not match its checksum"),
    "higher branch key": (BRANCH, lambda page: change_branch_key(page, 1), "lookups find"),
    "lower branch key": (BRANCH, lambda page: change_branch_key(page, -1), "lookups find"),
    "free space": (LEAF, widen_free_space, "head of a page"),
    "flag": (LEAF, mark_loose, "head of a page"),
}


def corrupt(backend, kind, change):
    for number in range(1000):
        backend.put(LEASE, b"name%05d" % number, b"value" * 50)
    backend.end_entry(1, 1)
    backend.flush()
    with backend.version.path.open("r+b") as file:
        while page := bytearray(file.read(mmap.PAGESIZE)):
            if kind_of(page) == kind and b"name0" in page and b"lease" not in page:
                change(page)
                os.pwrite(file.fileno(), page, file.tell() - len(page))


@pytest.mark.parametrize("fault", FAULTS)
def test_a_corrupt_store_is_not_copied(tmp_path, fault):
    kind, change, said = FAULTS[fault]
    with closing(Backend.open(tmp_path)) as backend:
        corrupt(backend, kind, change)
        with pytest.raises(StoreDamaged, match=said):
            copy_of(backend)


@pytest.mark.parametrize("seed", range(12))
def test_a_wrong_branch_key_is_counted_as_by_a_lookup_of_every_key(tmp_path, seed):
    rng = random.Random(seed)
    keys = [b"name%05d" % number + bytes(200) for number in range(0, 3000, 2)]  # three levels of pages
    with closing(Backend.open(tmp_path)) as backend:
        for key in keys:
            backend.put(LEASE, key, bytes(rng.choice([0, 0, 0, 300, 5000])))
        backend.end_entry(1, 1)
    path, size = backend.version.path, mmap.PAGESIZE
    content = bytearray(path.read_bytes())
    starts = [at for at in range(0, len(content), size) if b"name0" in content[at : at + size]]
    starts = [at for at in starts if b"lease" not in content[at : at + size]]
    if seed % 3 == 0:  # LMDB reads a page with a wrong number all the same
        content[rng.choice(starts)] ^= 1
    start = rng.choice([at for at in starts if kind_of(content[at : at + size]) == BRANCH])
    at = content.index(b"name0", start + size - 500) + 4
    content[at : at + 5] = b"%05d" % max(0, int(content[at : at + 5]) + [-500, -2, 1, 500][seed % 4])
    path.write_bytes(content)

    with closing(StoreVersion(path, readonly=True)) as version, closing(BackendReader(version)) as reader:
        found = sum(reader.txn.get(key, None, version.dbs[LEASE]) is not None for key in keys)
        with pytest.raises(StoreDamaged, match=f"find {found} of 1500") if found < len(keys) else nullcontext():
            verify_store(reader)


def test_corruption_that_a_native_export_finds_stops_the_sender(tmp_path):
    with closing(Backend.open(tmp_path)) as backend:
        corrupt(backend, LEAF, change_value)
        with pytest.raises(JobError, match="does not match its checksum"):
            export_to_file(backend, tmp_path / "sent", is_native=True)
        with pytest.raises(StoreDamaged):
            backend.poll(0.0)


@pytest.mark.parametrize("value_bytes", [10, 6 << 20])  # LMDB reports the leak before its first write, or after
def test_a_store_with_leaked_pages_is_sent_as_bbolt_and_repacked(tmp_path, value_bytes):
    with closing(Backend.open(tmp_path)) as backend:
        backend.put(LEASE, b"name", bytes(value_bytes))
        backend.end_entry(1, 1)
    path = backend.version.path
    with path.open("r+b") as file:
        for meta in (0, mmap.PAGESIZE):  # its tree of free pages becomes empty
            os.pwrite(file.fileno(), struct.pack("<H5Q", 0, 0, 0, 0, 0, NO_PAGE), meta + 46)

    read_in_child(path)
    with closing(Backend.open(tmp_path)) as backend:
        with BoltReader(export_to_file(backend, tmp_path / "sent", is_native=True)) as sent:
            assert list(sent.iterate(b"lease")) == [[(b"name", bytes(value_bytes))]]
        backend.poll(0.0)
    defragment_store(path, print)
    with closing(Backend.open(tmp_path)) as backend:
        assert len(copy_of(backend)) > value_bytes


def test_an_unpatched_lmdb_is_not_asked_for_a_copy(tmp_path, monkeypatch):
    with closing(Backend.open(tmp_path)) as backend:
        monkeypatch.setattr(lmdb, "version", lambda subpatch: (0, 9, 36, 0))
        with pytest.raises(CopyUnavailable, match="patches"):
            copy_of(backend)
