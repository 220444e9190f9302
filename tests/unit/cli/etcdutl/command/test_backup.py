"""`backup` of our own data directory. The words against the real one: test_etcdutl_directories_real.py."""

from pathlib import Path

import pytest

from etcdkit.cli.common.exits import Exit
from etcdkit.cli.etcdutl.main import run
from etcdkit.storage.backend.backend import Backend
from etcdkit.storage.bolt.reader import BoltReader
from tests.unit.cli.etcdutl.member_files import write_member


def test_our_store_becomes_a_bbolt_file(tmp_path: Path) -> None:
    write_member(tmp_path / "data")
    assert run(["backup", f"--data-dir={tmp_path / 'data'}", f"--backup-dir={tmp_path / 'copy'}"]) == 0
    with BoltReader(tmp_path / "copy/member/snap/db") as reader:
        assert sum(len(items) for items in reader.iterate(b"key")) == 3


def test_what_is_refused_leaves_nothing(tmp_path: Path) -> None:
    words = ["backup", f"--data-dir={tmp_path / 'data'}", f"--backup-dir={tmp_path / 'copy'}"]
    with pytest.raises(Exit, match="open .*snap: no such file or directory"):
        run(words)
    write_member(tmp_path / "data")
    backend = Backend.open(tmp_path / "data/member")
    with pytest.raises(Exit, match="in use by a running member"):
        run(words)
    backend.close()
    assert not (tmp_path / "copy").exists()
    (tmp_path / "copy/member/snap/x").mkdir(parents=True)
    with pytest.raises(Exit, match=r'to be empty, got \["x"\]'):
        run(words)
