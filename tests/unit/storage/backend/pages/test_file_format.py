"""Stores have LMDB's format 1, whatever py-lmdb prefers. Another format is no damage."""

import os
import subprocess
import sys

import lmdb
import pytest

from etcdkit.base.invariant import StorageError
from etcdkit.storage.backend import Backend
from etcdkit.storage.backend.offline import StoreReader
from etcdkit.storage.backend.pages.file_format import read_format
from etcdkit.storage.schema import buckets

ITEMS = [(b"%05d" % number, bytes(number)) for number in range(0, 5000, 50)]


def data_file(folder):
    return folder / "snap/db"


def test_the_default_of_the_library_does_not_count(tmp_path):
    program = "import sys; from etcdkit.storage.backend import Backend; Backend.open(sys.argv[1]).close()"
    environment = {**os.environ, "LMDB_DEFAULT_LIB_VERSION": "1"}
    subprocess.run([sys.executable, "-c", program, str(tmp_path)], env=environment, check=True)

    assert read_format(data_file(tmp_path)) == 1


def test_a_store_of_format_3_is_read_and_converted(tmp_path):
    Backend.open(tmp_path).close()
    folder = data_file(tmp_path).parent
    for file in folder.iterdir():
        file.unlink()
    (tmp_path / "snap/db.no-checksums").touch()
    with lmdb.open(str(folder / "db"), subdir=False, max_dbs=buckets.COUNT, lib_version=1) as env:
        for db in [env.open_db(name) for name in buckets.NAMES][buckets.KEY : buckets.LEASE + 1]:
            with env.begin(write=True) as txn:
                txn.cursor(db).putmulti(ITEMS)
    assert read_format(data_file(tmp_path)) == 3
    with StoreReader(tmp_path / "snap/db") as reader:
        assert list(reader.iterate(b"key")) == [ITEMS]

    for _ in range(2):
        backend = Backend.open(tmp_path)
        found = [backend.scan(bucket, b"", None) for bucket in (buckets.KEY, buckets.LEASE)]
        backend.close()
        assert found == [ITEMS, ITEMS] and read_format(data_file(tmp_path)) == 1


@pytest.mark.parametrize(("metas", "said"), [(2, "file format 9, which this program does not read$"), (1, "etcdutl")])
def test_an_unknown_format_is_damage_only_if_the_meta_pages_disagree(tmp_path, metas, said):
    backend = Backend.open(tmp_path)
    page_bytes = backend.version.env.stat()["psize"]
    backend.close()
    with data_file(tmp_path).open("r+b") as file:
        for page in range(metas):
            file.seek(page * page_bytes + 20)
            file.write(b"\x09")

    with pytest.raises(StorageError, match=said):
        Backend.open(tmp_path)
    assert data_file(tmp_path).read_bytes()[20] == 9
