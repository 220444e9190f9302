"""Stores have LMDB's format 1, whatever py-lmdb prefers. Another format is no damage."""

import os
import subprocess
import sys

import pytest

from etcdkit.base.invariant import StorageError
from etcdkit.storage.backend.backend import Backend
from etcdkit.storage.backend.pages.file_format import read_format


def data_file(folder):
    return folder / "snap/db"


def test_the_default_of_the_library_does_not_count(tmp_path):
    program = "import sys; from etcdkit.storage.backend.backend import Backend; Backend.open(sys.argv[1]).close()"
    environment = {**os.environ, "LMDB_DEFAULT_LIB_VERSION": "1"}
    subprocess.run([sys.executable, "-c", program, str(tmp_path)], env=environment, check=True)

    assert read_format(data_file(tmp_path)) == 1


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
