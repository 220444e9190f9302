"""The newest snapshot of a stopped member's log. No file is changed: a member's start would rename unreadable ones."""

from collections.abc import Collection
from pathlib import Path

from etcdkit.base.disk.presence import list_matching
from etcdkit.base.invariant import StorageError
from etcdkit.pb.raft_values import Snapshot
from etcdkit.server.datadir.layout import DataDir
from etcdkit.storage.files import storage_errors
from etcdkit.storage.snap.snapshotter import BrokenSnapshot, decode_snapshot_file, parse_snap_name


def find_snapshot(data_dir: DataDir, recorded: Collection[tuple[int, int]] | None) -> Snapshot:
    """Return the newest readable snapshot that the log records as (term, index); an empty one if there is none.

    `recorded` None accepts all: the log may be damaged.
    """
    for path in reversed(_list_files(data_dir)):
        name = parse_snap_name(path.name)
        if name is None or (recorded is not None and name not in recorded):
            continue
        try:
            snapshot = decode_snapshot_file(path.read_bytes())
        except BrokenSnapshot:
            continue
        except OSError as error:
            raise StorageError(f"cannot read {path}: {error}") from error
        if (snapshot.term, snapshot.index) == name:
            return snapshot
    return Snapshot()


def list_snapshot_indexes(data_dir: DataDir) -> list[int]:
    """Return the indexes of all snapshot files, readable or not."""
    names = [parse_snap_name(path.name) for path in _list_files(data_dir)]
    return [name[1] for name in names if name is not None]


def _list_files(data_dir: DataDir) -> list[Path]:
    with storage_errors(f"cannot read {data_dir.snap}"):
        return list_matching(data_dir.snap, "*.snap")
