"""What a full disk is called."""

import os
from pathlib import Path
from types import SimpleNamespace

import pytest

from etcdkit.base.invariant import StorageError
from etcdkit.storage.backend.backend import Backend
from etcdkit.storage.backend.full_disk import explain_failure
from etcdkit.storage.backend.offline import defragment_store
from tests.support.small_disk import MIB, small_disk


def test_a_full_disk_is_named_and_another_failure_stays(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    failure = StorageError("backend: mdb_txn_commit: Input/output error")

    monkeypatch.setattr(os, "statvfs", lambda path: SimpleNamespace(f_frsize=4096, f_blocks=1 << 19, f_bavail=1 << 18))
    assert explain_failure(failure, tmp_path) is failure
    monkeypatch.setattr(os, "statvfs", lambda path: SimpleNamespace(f_frsize=4096, f_blocks=1 << 19, f_bavail=1))
    explained = str(explain_failure(failure, tmp_path))

    assert explained.startswith(f"{failure}: no space left on device below {tmp_path}: ")


def test_a_store_without_room_for_its_lock_file_is_an_error_and_no_sigbus(tmp_path):
    with small_disk(tmp_path / "disk", MIB) as disk:
        backend = Backend.open(disk.path)
        backend.close()
        backend.version.path.with_name("db-lock").unlink()
        disk.leave_free(0)
        with pytest.raises(StorageError, match="No space left on device"):
            Backend.open(disk.path)


def test_an_offline_defragmentation_without_room_changes_nothing(tmp_path):
    with small_disk(tmp_path / "disk", 8 * MIB) as disk:
        Backend.open(disk.path).close()
        before = sorted(disk.path.glob("snap/*"))
        disk.leave_free(MIB // 2)
        with pytest.raises(StorageError, match="no space left on device"):
            defragment_store(disk.path / "snap/db", lambda size: None)
        assert sorted(disk.path.glob("snap/*")) == before
