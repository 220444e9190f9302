"""What a rescue begins with, and what it reports. Twenty-nine kinds of damage: tests/e2e/recovery/test_first_aid.py."""

import shutil
from pathlib import Path

import pytest

from etcdkit.base.invariant import StorageError
from etcdkit.server.datadir.layout import DataDir
from etcdkit.server.repair.rescue import rescue
from etcdkit.storage.backend.backend import Backend
from tests.unit.cli.etcdutl.member_files import write_member


def look(data_dir: Path) -> tuple[int, bool, list[str], list[str]]:
    """Return the number of records, whether there is a v2 key, and the report."""
    scratch = data_dir.with_name("scratch")
    with rescue(DataDir(data_dir), scratch) as rescued:
        count = sum(len(items) for items in rescued.database.iterate(b"key"))
        found = count, rescued.v2store.find_value("/1/x") == "v", rescued.notes, rescued.missing
    assert not list(scratch.parent.glob("scratch.*"))
    return found


def test_a_whole_member_is_read_as_it_is(tmp_path: Path) -> None:
    write_member(tmp_path / "data", with_v2=True)
    assert look(tmp_path / "data") == (3, True, ["the database is whole, up to raft index 3"], [])


def test_the_log_replaces_the_store(tmp_path: Path) -> None:
    write_member(tmp_path / "data", with_v2=True)
    (tmp_path / "data/member/snap/db").unlink()
    count, has_v2, _, missing = look(tmp_path / "data")
    assert (count, has_v2, missing) == (3, True, [])


def test_a_lost_log_is_named(tmp_path: Path) -> None:
    write_member(tmp_path / "data", with_v2=True)
    shutil.rmtree(tmp_path / "data/member/wal")
    count, has_v2, notes, missing = look(tmp_path / "data")
    assert (count, has_v2) == (3, False)
    assert "If the member has a --wal-dir" in notes[0]
    assert missing == [
        "what was written after raft index 3, if anything: the log is corrupt or lost",
        "writes of the v2 API after raft index 0, if there were any",
    ]


def test_a_folder_with_the_name_of_the_scratch_is_neither_used_nor_removed(tmp_path: Path) -> None:
    write_member(tmp_path / "data")
    shutil.move(tmp_path / "data/member/snap", tmp_path / "scratch/snap")
    assert look(tmp_path / "data")[0] == 3
    assert (tmp_path / "scratch/snap/db").exists()


def test_refusals(tmp_path: Path) -> None:
    with pytest.raises(StorageError, match="has neither keys nor a log"):
        look(tmp_path)
    write_member(tmp_path / "data")
    backend = Backend.open(tmp_path / "data/member")
    with pytest.raises(StorageError, match="in use by a running member"):
        look(tmp_path / "data")
    backend.close()


def test_a_store_whose_link_is_lost_is_named(tmp_path: Path) -> None:
    data_dir = DataDir(tmp_path / "data")
    write_member(data_dir.path)
    (data_dir.member / "store").mkdir()
    data_dir.db.rename(data_dir.member / "store/db")
    assert f"ln -s ../store/db {data_dir.db}" in look(data_dir.path)[2][0]
    shutil.rmtree(data_dir.wal)
    with pytest.raises(StorageError, match=r"ln -s \.\./store/db"):
        look(data_dir.path)
