"""Generations and their pointer: a crash at any moment leaves the old or the new one."""

import os
import shutil
from contextlib import closing
from pathlib import Path

import pytest

from etcdkit.base.invariant import InUse, StorageError, TooNew
from etcdkit.storage.backend.backend import Backend
from etcdkit.storage.backend.checksums.blocks import ID_KEY
from etcdkit.storage.backend.salvage.walk import read_notes
from etcdkit.storage.backend.store_version import StoreFolder, StoreVersion
from etcdkit.storage.backend.writer import BackendWriter
from etcdkit.storage.schema import buckets
from tests.support.storage.stored import change_in_place, write_schema


def make_store(tmp_path: Path, value: bytes) -> Path:
    backend = Backend.open(tmp_path)
    backend.put(buckets.LEASE, b"k", value)
    backend.end_entry(1, 1)
    backend.close()
    return tmp_path / "snap/db"


def value_in(tmp_path: Path) -> bytes | None:
    backend = Backend.open(tmp_path)
    value = backend.get(buckets.LEASE, b"k")
    backend.close()
    return value


def build_next(tmp_path, value):
    """Build a version as a defragmentation does, up to the moment before the rename."""
    store = StoreFolder(tmp_path / "snap/db")
    version = StoreVersion(store.begin_version())
    writer = BackendWriter(version, version.env.begin(write=True))
    writer.write(buckets.LEASE, [(b"k", value)])
    writer.commit()
    return store, version


@pytest.mark.parametrize("old", [b"old", None])
@pytest.mark.parametrize("is_lock_renamed", [False, True])
def test_a_crash_before_the_rename_leaves_the_old_one(tmp_path, old, is_lock_renamed):
    if old:
        make_store(tmp_path, old)
    store, version = build_next(tmp_path, b"new")
    version.close()
    store.close()
    if is_lock_renamed:
        os.rename(f"{version.path}-lock", tmp_path / "snap/db-lock")

    assert value_in(tmp_path) == old
    assert sorted(os.listdir(tmp_path / "snap")) == ["db", "db-lock"]


@pytest.mark.parametrize("is_linked", [False, True])
def test_the_new_version_takes_over_the_place_the_lock_and_the_id(tmp_path, is_linked):
    db = make_store(tmp_path, b"old")
    if is_linked:
        db.symlink_to(db.rename(tmp_path / "elsewhere"))
    with closing(StoreVersion(db.resolve())) as old:
        old.write_id(b"own")
    store, version = build_next(tmp_path, b"new")
    with closing(store), closing(store.open_current(0)), closing(version):
        version.write_id(b"of the leader")
        store.finish_version(version)
        with pytest.raises(InUse):
            StoreFolder(db, readonly=True)

    assert (value_in(tmp_path), read_notes(db)[ID_KEY], db.is_symlink()) == (b"new", b"own", is_linked)


def test_an_operators_copy_in_the_folder_stays(tmp_path):
    copy = shutil.copy(make_store(tmp_path, b"v"), tmp_path / "snap/db.20250101")
    assert value_in(tmp_path) == b"v" and copy.exists()


def test_a_newer_schema_is_refused(tmp_path):
    write_schema(make_store(tmp_path, b"v"), 3)
    with pytest.raises(TooNew, match="schema version 3, this program knows 2"):
        Backend.open(tmp_path)


def test_corruption_does_not_turn_the_verification_off(tmp_path):
    change_in_place(make_store(tmp_path, b"v"), b"checksums", b"checksumz")
    with pytest.raises(StorageError, match="is corrupt"):
        Backend.open(tmp_path)


def test_a_store_opens_once(tmp_path: Path) -> None:
    backend = Backend.open(tmp_path)
    with pytest.raises(StorageError, match="in use by another process"):
        Backend.open(tmp_path)
    backend.close()
    Backend.open(tmp_path).close()


def test_a_data_file_that_is_none_is_refused(tmp_path: Path) -> None:
    make_store(tmp_path, b"v").write_bytes(b"garbage" * 2000)
    with pytest.raises(StorageError, match="is corrupt: page 0 cannot be read"):
        Backend.open(tmp_path)
