"""Which database a data directory has, and that nobody reads one that a member uses."""

import os
from pathlib import Path

import pytest

from etcdkit.base.invariant import StorageError
from etcdkit.server.datadir.layout import DataDir
from etcdkit.storage.backend.backend import Backend
from etcdkit.storage.wal import Wal


def test_a_running_member_is_left_alone(tmp_path: Path) -> None:
    backend = Backend.open(tmp_path / "member")
    with pytest.raises(StorageError, match="in use by a running member"), DataDir(tmp_path).lock():
        pass
    backend.close()
    wal = Wal.create(os.fspath(tmp_path / "elsewhere"), b"")
    with (
        pytest.raises(StorageError, match="in use by a running member"),
        DataDir(tmp_path, tmp_path / "elsewhere").lock(),
    ):
        pass
    wal.close()


def test_no_member_starts_while_the_directory_is_read(tmp_path: Path) -> None:
    Backend.open(tmp_path / "member").close()
    with DataDir(tmp_path).lock(), pytest.raises(StorageError, match="in use"):
        Backend.open(tmp_path / "member")
    Backend.open(tmp_path / "member").close()
