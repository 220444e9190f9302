"""Pages of a store are damaged one after the other: what is left is given, and what is missing is counted and named."""

import os
from pathlib import Path

import pytest

from etcdkit.state.mvcc.store import Store
from etcdkit.storage.backend.pages.page_file import BRANCH, LEAF, OVERFLOW, PageFile, kind_of, read_free_pages
from etcdkit.storage.backend.salvage.walk import Gap, Salvage, read_pages
from etcdkit.storage.schema import buckets
from etcdkit.storage.schema.revisions import encode_revision
from tests.support.storage.stored import open_without_checksums, rewrite_as_old

Found = dict[bytes, bytes]


@pytest.fixture
def data(tmp_path: Path) -> Path:
    """The data file of a store of schema 1 with several hundred pages."""
    backend = open_without_checksums(tmp_path)
    store = Store(backend)
    store.restore()
    for number in range(1, 8001):
        store.put(b"key/%d" % (number % 3000), b"v" * (9000 if number % 1000 == 0 else 20))
        backend.end_entry(number, 1)
        if number % 1000 == 0:
            backend.flush()
    backend.close()
    rewrite_as_old(tmp_path / "snap/db")
    return tmp_path / "snap/db"


def read(path: Path) -> tuple[Found, Salvage]:
    found: Found = {}

    def take(bucket: buckets.Bucket, key: bytes, value: bytes) -> None:
        if bucket == buckets.KEY:
            found[key] = value

    file = PageFile(path)
    try:
        return found, read_pages(file, file.roots[0], take)
    finally:
        file.close()


def pages_of(path: Path, kind: int) -> list[int]:
    file = PageFile(path)
    free = read_free_pages(file, file.roots[0])
    assert free is not None
    pages = [number for number in range(2, file.roots[0].last_page + 1) if number not in free]
    found = [number for number in pages if kind_of(file.read_page(number)) == kind]
    file.close()
    return found


def test_a_whole_store_has_no_gap(data: Path) -> None:
    found, salvage = read(data)
    assert salvage.is_whole and len(found) == 8000


@pytest.mark.slow
@pytest.mark.parametrize("content", [bytes(4096), bytes(512), os.urandom(4096)], ids=["zeros", "no head", "noise"])
@pytest.mark.parametrize("kind", [BRANCH, LEAF, OVERFLOW], ids=["branch", "leaf", "large value"])
def test_one_damaged_page(kind: int, content: bytes, data: Path) -> None:
    whole, _ = read(data)
    original = data.read_bytes()
    pages = pages_of(data, kind)
    for number in pages[:: max(1, len(pages) // 5)]:
        data.write_bytes(original[: number * 4096] + content + original[number * 4096 + len(content) :])
        found, salvage = read(data)
        assert found.items() <= whole.items()
        lost = whole.keys() - found.keys()
        # The page may be one of another bucket, or of the list of free pages.
        assert salvage.missing_records in (len(lost), None)
        assert all(any(gap.covers(buckets.KEY, key) for gap in salvage.gaps) for key in lost)
        if kind == BRANCH:
            assert not lost
        assert not salvage.is_whole


def test_gaps_are_named_by_revisions() -> None:
    gap = Gap(buckets.KEY, encode_revision(7, 0), encode_revision(9, 0))
    assert str(gap) == "keys written between revision 7 and 9"
    assert str(Gap(buckets.KEY, None, None)) == "keys written between revision 1 and the newest"
    assert str(Gap(buckets.LEASE, None, None)) == "some of the bucket lease"
    assert gap.covers(buckets.KEY, encode_revision(8, 0)) and not gap.covers(buckets.KEY, encode_revision(9, 0))


def test_an_old_copy_in_a_damaged_leaf_does_not_stand_for_a_lost_record(data: Path) -> None:
    """The unused part of a page may hold records of another page."""
    whole, _ = read(data)
    content = bytearray(data.read_bytes())
    leaves = [number for number in pages_of(data, LEAF) if content[number * 4096 :][:4096].count(b"key/") > 20]
    damaged, intact = leaves[5] * 4096, leaves[50] * 4096
    content[damaged : damaged + 4096] = bytes(16) + content[intact + 16 : intact + 4096]
    data.write_bytes(content)
    found, salvage = read(data)
    assert salvage.gaps and salvage.missing_records == len(whole) - len(found) > 0
