"""A new log is made inside its directory."""

import os
from contextlib import closing

import pytest

from etcdkit.base.invariant import StorageError
from etcdkit.pb.etcdserver_pb2 import Metadata
from etcdkit.server.bootstrap.new_cluster import plan_new_cluster
from etcdkit.storage import files
from etcdkit.storage.wal import Wal, WalSnapshot
from etcdkit.storage.wal.directory import FIRST_SEGMENT, create_directory
from etcdkit.storage.wal.reader import read_contents

ENTRIES = plan_new_cluster({"a": ("http://a:1",)}, "a", "").entries()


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


@pytest.mark.parametrize(("entries", "ids"), [([], 2**64 - 1), (ENTRIES, 1)], ids=["longest head", "shortest log"])
def test_the_temporary_folder_of_an_older_release_is_removed_only_if_it_has_no_entries(tmp_path, entries, ids):
    old = Wal.create(f"{tmp_path}/wal.tmp", Metadata(NodeID=ids, ClusterID=ids).SerializeToString(), segment_bytes=4096)
    old.persist(old.encode(entries, None))
    old.close()

    create(tmp_path / "wal")

    kept = [read_contents(str(path), WalSnapshot()).entries for path in tmp_path.glob("wal.tmp*")]
    assert kept == ([entries] if entries else [])


@pytest.mark.parametrize("names", [[], [FIRST_SEGMENT.file_name()], ["notes"]], ids=str)
def test_an_older_release_may_have_been_killed_before_it_wrote_the_head(tmp_path, names):
    (tmp_path / "wal.tmp").mkdir()
    for name in names:
        (tmp_path / "wal.tmp" / name).touch()
    create(tmp_path / "wal")
    assert (tmp_path / "wal.tmp").exists() == (names == ["notes"])


def test_a_temporary_folder_that_is_in_use_stays(tmp_path):
    with closing(Wal.create(f"{tmp_path}/wal.tmp", b"other", segment_bytes=4096)):
        create(tmp_path / "wal")
    assert metadata_in(tmp_path / "wal.tmp") == b"other"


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
