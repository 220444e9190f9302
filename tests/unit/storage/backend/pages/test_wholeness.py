"""A data file that ends too early is refused; one that only lacks free pages is not."""

import os
import random
from collections.abc import Iterator
from pathlib import Path

import lmdb
import pytest

from etcdkit.base.invariant import StorageError
from etcdkit.storage.backend.backend import Backend
from etcdkit.storage.backend.pages.wholeness import check_whole
from etcdkit.storage.schema import buckets

PAGE_BYTES = os.sysconf("SC_PAGE_SIZE")


@pytest.fixture
def env(tmp_path: Path) -> Iterator[lmdb.Environment]:
    with lmdb.open(str(tmp_path), map_size=1 << 30, max_dbs=1) as env:
        yield env


@pytest.mark.parametrize(("seed", "key_count", "value_bytes"), [(0, 200, 30), (1, 500, 400), (3, 500, 30)])
def test_pages_that_were_never_written_are_not_missed(
    env: lmdb.Environment, tmp_path: Path, seed: int, key_count: int, value_bytes: int
) -> None:
    """Deleting copies pages to the end of the file, and sometimes frees a copy before it was written."""
    data, chance, holes = tmp_path / "data.mdb", random.Random(seed), 0
    db = env.open_db(b"x")
    keys = [chance.randbytes(8) for _ in range(key_count)]
    with env.begin(write=True) as txn:
        for key in keys:
            txn.put(key, bytes(value_bytes), db=db)
    chance.shuffle(keys)
    while keys:
        half = len(keys) // 2
        with env.begin(write=True) as txn:
            for key in keys[half:]:
                txn.delete(key, db=db)
        del keys[half:]
        holes += data.stat().st_size < (env.info()["last_pgno"] + 1) * PAGE_BYTES
        check_whole(data)

    assert holes, "this is what the test is about"


@pytest.mark.parametrize("kept_pages", [0, 2, 20, -1])
def test_a_store_whose_end_is_missing_is_refused(tmp_path: Path, kept_pages: int) -> None:
    """LMDB would read beyond the end, which is SIGBUS, or take an empty file for a new store."""
    backend = Backend.open(tmp_path)
    for number in range(1000):
        backend.put(buckets.KEY, b"%017d" % number, bytes(500))
    backend.end_batch()
    backend.flush()
    data = backend.version.path
    backend.close()
    size = data.stat().st_size
    os.truncate(data, kept_pages * PAGE_BYTES if kept_pages >= 0 else size - 1)

    with pytest.raises(StorageError, match=r"db is corrupt: it is truncated to \d+ bytes of \d+\. .*etcdutl"):
        Backend.open(tmp_path)


def test_what_is_no_file_of_lmdb_is_left_to_lmdb(tmp_path: Path) -> None:
    (tmp_path / "data.mdb").write_bytes(b"noise" * 100)
    check_whole(tmp_path / "data.mdb")
