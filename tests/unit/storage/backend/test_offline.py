"""A store that nobody has open becomes smaller and keeps its content."""

from contextlib import closing
from pathlib import Path

import pytest

from etcdkit.base.invariant import StorageError
from etcdkit.storage.backend.backend import Backend
from etcdkit.storage.backend.offline import StoreReader, StoreSize, defragment_store
from etcdkit.storage.schema import buckets


def fill(tmp_path: Path) -> None:
    """Write much, and delete most of it in a later transaction, so that its pages are free."""
    backend = Backend.open(tmp_path)
    for number in range(1_000):
        backend.put(buckets.LEASE, b"%08d" % number, b"v" * 3_000)
    backend.end_entry(1, 1)
    backend.close()
    backend = Backend.open(tmp_path)
    for number in range(10, 1_000):
        backend.delete(buckets.LEASE, b"%08d" % number)
    backend.end_entry(2, 1)
    backend.close()


def test_free_pages_are_given_back_and_the_content_stays(tmp_path: Path) -> None:
    fill(tmp_path)
    before: list[StoreSize] = []

    after = defragment_store(tmp_path / "snap/db", before.append)

    assert after.total < before[0].total / 5
    assert before[0].used <= after.total <= before[0].total
    backend = Backend.open(tmp_path)
    assert backend.consistent_index == 2
    assert [backend.get(buckets.LEASE, b"%08d" % number) is not None for number in (0, 9, 10, 999)] == [1, 1, 0, 0]
    backend.close()


def test_only_the_new_generation_is_left(tmp_path: Path) -> None:
    fill(tmp_path)

    defragment_store(tmp_path / "snap/db", lambda size: None)

    assert sorted(path.name for path in (tmp_path / "snap").iterdir()) == ["db", "db-lock"]


def test_reading_a_store_changes_no_file_and_keeps_members_out(tmp_path: Path) -> None:
    fill(tmp_path)
    (tmp_path / "snap/db.tmp.7").touch()
    before = {path: path.stat().st_mtime_ns for path in tmp_path.rglob("*")}

    with StoreReader(tmp_path / "snap/db") as reader:
        leases = [key for items in reader.iterate(b"lease") for key, _ in items]
        with pytest.raises(StorageError, match="in use"):
            Backend.open(tmp_path)

    assert leases == [b"%08d" % number for number in range(10)]
    assert {path: path.stat().st_mtime_ns for path in tmp_path.rglob("*")} == before


@pytest.mark.parametrize("size", [0, 1, 511, 512, 100_000])
def test_a_name_of_any_size_is_no_corruption(tmp_path, size):
    name = b"n" * size
    with closing(Backend.open(tmp_path)) as backend:
        for bucket in buckets.WITH_LONG_KEYS:
            backend.put(bucket, name, b"value")
        backend.end_entry(1, 1)

    defragment_store(tmp_path / "snap/db", lambda size: None)

    with closing(Backend.open(tmp_path)) as backend:
        assert {backend.get(bucket, name) for bucket in buckets.WITH_LONG_KEYS} == {b"value"}


def test_a_store_in_use_and_none_at_all_are_refused(tmp_path: Path) -> None:
    with pytest.raises(StorageError, match="No such file"):
        defragment_store(tmp_path / "nothing", lambda size: None)
    fill(tmp_path)
    backend = Backend.open(tmp_path)
    with pytest.raises(StorageError, match="in use"):
        defragment_store(tmp_path / "snap/db", lambda size: None)
    with pytest.raises(StorageError, match="in use"):
        StoreReader(tmp_path / "snap/db")
    backend.close()
