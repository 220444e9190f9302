"""The newest snapshot that the log knows; unreadable ones are passed over, and keep their names."""

from pathlib import Path

from etcdkit.pb.raft_values import ConfState, Snapshot
from etcdkit.server.datadir.layout import DataDir
from etcdkit.server.datadir.snap_files import find_snapshot
from etcdkit.storage.snap import Snapshotter


def test_which_snapshot_counts(tmp_path: Path) -> None:
    data_dir = DataDir(tmp_path)
    assert find_snapshot(data_dir, None).is_empty()
    data_dir.snap.mkdir(parents=True)
    for index in (1, 2, 3, 4):
        Snapshotter(str(data_dir.snap)).save(Snapshot(b"{}", index, 1, ConfState([1])))
    newest, *_ = names = sorted(data_dir.snap.glob("*.snap*"), reverse=True)
    newest.write_bytes(b"damaged")

    assert find_snapshot(data_dir, None).index == 3
    assert find_snapshot(data_dir, [(1, 4), (1, 2), (1, 1)]).index == 2
    assert find_snapshot(data_dir, [(1, 4)]).is_empty()
    assert sorted(data_dir.snap.glob("*.snap*"), reverse=True) == names
