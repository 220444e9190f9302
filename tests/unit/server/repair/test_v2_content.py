"""Content of the v2 API is found in the snapshot and in the log; what members write about themselves is none."""

from pathlib import Path

import pytest

from etcdkit.base.invariant import StorageError
from etcdkit.pb.raft_values import ConfState, Entry, HardState, Snapshot
from etcdkit.server.datadir.layout import DataDir
from etcdkit.server.repair.v2_content import V2Content, find_v2_content
from etcdkit.state.v2store import V2Store
from etcdkit.state.v2store.requests import RequestV2
from etcdkit.storage.snap import Snapshotter
from etcdkit.storage.wal import Wal, WalSnapshot

OF_MEMBERS = [RequestV2("PUT", "/0/members/1f/attributes", "{}"), RequestV2("PUT", "/0/version", "3.5.0")]


def write_member(folder: Path, stored: dict[str, str], logged: list[RequestV2]) -> DataDir:
    """Write a snapshot of index 1 that holds `stored`, and a log that goes on with `logged`."""
    data_dir = DataDir(folder)
    data_dir.snap.mkdir(parents=True)
    store = V2Store()
    for path, value in stored.items():
        store.create(path, value)
    Snapshotter(str(data_dir.snap)).save(Snapshot(store.dump(), 1, 1, ConfState([1])))
    wal = Wal.create(str(data_dir.wal), b"")
    wal.persist(wal.encode([Entry(1, 1)], HardState(1, 1, 1)))
    wal.persist(wal.encode_snapshot(WalSnapshot(1, 1, ConfState([1]))))
    wal.persist(wal.encode([Entry(1, 2 + at, data=each.encode(7)) for at, each in enumerate(logged)], None))
    wal.close()
    return data_dir


@pytest.mark.parametrize(
    ("stored", "logged", "expected"),
    [
        ({"/0/members/1f/attributes": "{}"}, OF_MEMBERS, V2Content(False, False)),
        ({"/1/key": "v"}, OF_MEMBERS, V2Content(True, False)),
        ({}, [*OF_MEMBERS, RequestV2("PUT", "/1/key", "v")], V2Content(False, True)),
        ({"/1/key": "v"}, [RequestV2("DELETE", "/1/key")], V2Content(True, True)),
    ],
)
def test_both_places_are_searched(
    stored: dict[str, str], logged: list[RequestV2], expected: V2Content, tmp_path: Path
) -> None:
    assert find_v2_content(write_member(tmp_path, stored, logged)) == expected


def test_an_entry_that_is_no_request_is_reported(tmp_path: Path) -> None:
    data_dir = DataDir(tmp_path)
    data_dir.snap.mkdir(parents=True)
    wal = Wal.create(str(data_dir.wal), b"")
    wal.persist(wal.encode([Entry(1, 1, data=b"\xff")], HardState(1, 1, 1)))
    wal.close()
    with pytest.raises(StorageError, match="failed to unmarshal WAL entry at index 1"):
        find_v2_content(data_dir)
