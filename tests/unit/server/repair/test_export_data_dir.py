"""An exported directory has the database as a bbolt file, and the same log. Real members on it: tests/compat."""

from pathlib import Path

import pytest

from etcdkit.base.invariant import StorageError
from etcdkit.server.datadir.layout import DataDir
from etcdkit.server.repair.export_data_dir import export_data_dir
from etcdkit.state.alarm import NOSPACE, AlarmStore
from etcdkit.storage.backend.backend import Backend
from etcdkit.storage.backend.offline import StoreReader
from etcdkit.storage.bolt.reader import BoltReader
from etcdkit.storage.wal import WalSnapshot, read_contents
from tests.unit.cli.etcdutl.member_files import write_member


def test_keys_alarms_and_log_are_there(tmp_path: Path) -> None:
    source = DataDir(tmp_path / "data")
    write_member(source.path)
    backend = Backend.open(source.member)
    AlarmStore(backend).activate(7, NOSPACE)
    backend.end_batch()
    backend.close()

    export_data_dir(source, tmp_path / "new")

    target = DataDir(tmp_path / "new")
    with pytest.raises(StorageError, match="upstream starts on this directory as it is"):
        export_data_dir(target, tmp_path / "again")
    with StoreReader(source.db) as ours, BoltReader(target.db) as theirs:
        for bucket in ours.bucket_names():
            assert list(theirs.iterate(bucket)) == list(ours.iterate(bucket))
        assert list(theirs.iterate(b"alarm"))
    logs = [read_contents(str(each.wal), WalSnapshot()) for each in (source, target)]
    assert logs[0].entries == logs[1].entries and logs[0].metadata == logs[1].metadata


def test_what_is_refused_leaves_nothing(tmp_path: Path) -> None:
    with pytest.raises(StorageError, match="has no member/snap/db"):
        export_data_dir(DataDir(tmp_path / "data"), tmp_path / "new")
    source = DataDir(tmp_path / "data")
    write_member(source.path)
    (tmp_path / "full/x").mkdir(parents=True)
    with pytest.raises(StorageError, match="not an empty directory"):
        export_data_dir(source, tmp_path / "full")
    backend = Backend.open(source.member)
    with pytest.raises(StorageError, match="in use by a running member"):
        export_data_dir(source, tmp_path / "new")
    backend.end_entry(99, 1)
    backend.close()
    with pytest.raises(StorageError, match="the store has applied index 99, but the log ends at index 4"):
        export_data_dir(source, tmp_path / "new")
    assert not (tmp_path / "new").exists()
