"""A new log is made inside its directory."""

import os

import pytest

from etcdkit.base.invariant import StorageError
from etcdkit.storage.wal import Wal, WalSnapshot, files
from etcdkit.storage.wal.directory import FIRST_SEGMENT, create_directory
from etcdkit.storage.wal.reader import read_contents


def create(directory, metadata=b"new"):
    Wal.create(str(directory), metadata, segment_bytes=4096).close()


def metadata_in(directory):
    return read_contents(str(directory), WalSnapshot()).metadata


def test_what_an_earlier_log_has_left_is_removed_or_kept(tmp_path):
    (tmp_path / "lost+found").mkdir()
    for name in ("0.tmp", "1.tmp", "store-id", "old.wal.broken"):
        (tmp_path / name).write_bytes(b"\xff" * 10_000)

    create(tmp_path)

    assert sorted(os.listdir(tmp_path)) == [FIRST_SEGMENT.file_name(), "lost+found", "old.wal.broken"]
    assert metadata_in(tmp_path) == b"new"
    assert (tmp_path / FIRST_SEGMENT.file_name()).read_bytes()[128:] == bytes(4096 - 128)


def test_the_directory_may_be_a_link(tmp_path):
    (tmp_path / "disk").mkdir()
    (tmp_path / "wal").symlink_to("disk")
    create(tmp_path / "wal")
    assert metadata_in(tmp_path / "disk") == b"new"


def test_two_processes_do_not_create_one_log(tmp_path, monkeypatch):
    def let_the_other_one_finish(fd):
        monkeypatch.undo()
        create(tmp_path / "wal", b"other")
        return True

    monkeypatch.setattr(files, "try_lock", let_the_other_one_finish)
    with pytest.raises(StorageError, match="not empty"):
        create(tmp_path / "wal")
    assert metadata_in(tmp_path / "wal") == b"other"


def test_a_volume_that_is_mounted_meanwhile_keeps_its_log(tmp_path, monkeypatch):
    def mount(fd, size_bytes):
        (tmp_path / "wal").rename(tmp_path / "hidden")
        (tmp_path / "volume").rename(tmp_path / "wal")

    create(tmp_path / "volume", b"real")
    for name in ("0.tmp", "store-id"):
        (tmp_path / "volume" / name).touch()
    monkeypatch.setattr(files, "preallocate", mount)

    os.close(create_directory(str(tmp_path / "wal"), b"head", 4096))

    assert metadata_in(tmp_path / "wal") == b"real" and (tmp_path / "wal/store-id").exists()
