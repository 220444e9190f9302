"""What of a member's files is in their copy."""

import resource
from pathlib import Path

import pytest

from etcdkit.base.invariant import StorageError
from etcdkit.cli.etcdctl2.backup import copy_member
from etcdkit.pb import etcdserver_pb2
from etcdkit.pb.raft_values import ENTRY_NORMAL
from etcdkit.server.datadir.layout import DataDir
from etcdkit.state.v2store import V2Store
from etcdkit.storage.bolt.reader import BoltReader
from etcdkit.storage.schema.revisions import encode_revision
from etcdkit.storage.snap import Snapshotter
from etcdkit.storage.wal import WalSnapshot
from etcdkit.storage.wal.reader import read_contents, valid_snapshot_entries
from tests.unit.cli.etcdctl2.member_files import METADATA, SNAPSHOT, V3_PUT, write_member

MEMBERSHIP = ["ignoring member attribute update on /0/members/1f/attributes", "ignoring EntryConfChange raft entry"]


def copy(tmp_path: Path, *, with_v3: bool) -> tuple[DataDir, list[str]]:
    """Return the copy of a new member, and what was left out."""
    write_member(tmp_path / "data")
    target = DataDir.from_flags(str(tmp_path / "copy"), "")
    Path(target.snap).mkdir(parents=True)
    ignored: list[str] = []
    copy_member(
        DataDir.from_flags(str(tmp_path / "data"), ""),
        target,
        with_v3=with_v3,
        on_ignored=lambda entry: ignored.append(f"{entry.reason} {entry.path}".rstrip()),
    )
    return target, ignored


def items(path: str) -> dict[bytes, list[bytes]]:
    with BoltReader(path) as reader:
        return {name: [key for page in reader.iterate(name) for key, _ in page] for name in reader.bucket_names()}


@pytest.mark.parametrize("with_v3", [False, True])
def test_every_entry_keeps_its_place_and_is_committed(tmp_path: Path, with_v3: bool) -> None:
    target, ignored = copy(tmp_path, with_v3=with_v3)

    start = valid_snapshot_entries(target.wal)[-1]
    contents = read_contents(target.wal, start)

    assert start == WalSnapshot(SNAPSHOT.index, SNAPSHOT.term)
    v2store = V2Store()
    v2store.recovery(Snapshotter(target.snap).load_newest_available([start]).data)
    assert v2store.find_value("/1/x") == "v" and v2store.list_children("/0/members") == []
    assert v2store.list_children("/1/queue") == [f"/1/queue/{7:020}"]  # as the member named it
    assert ignored == [*MEMBERSHIP, *([] if with_v3 else ["ignoring v3 raft entry"])]
    assert [(entry.index, entry.type) for entry in contents.entries] == [(at, ENTRY_NORMAL) for at in range(3, 8)]
    assert [entry.data for entry in contents.entries] == [b"", b"", b"", V3_PUT if with_v3 else b"", b""]
    assert (contents.hard_state.term, contents.hard_state.commit) == (2, 7)
    metadata = etcdserver_pb2.Metadata.FromString(contents.metadata)
    assert not {metadata.NodeID, metadata.ClusterID} & {METADATA.NodeID, METADATA.ClusterID}


def test_the_keys_of_api_3_come_along_when_asked_for_but_no_members(tmp_path: Path) -> None:
    target, _ = copy(tmp_path, with_v3=True)
    assert items(target.db) == {
        b"cluster": [],
        b"key": [encode_revision(2, 0)],
        b"meta": [b"consistent_index"],
        b"members": [],
        b"members_removed": [],
    }


def test_a_copy_without_them_has_applied_everything(tmp_path: Path) -> None:
    target, _ = copy(tmp_path, with_v3=False)
    assert items(target.db) == {b"meta": [b"consistent_index", b"term"]}


def test_a_copy_without_room_leaves_no_file(tmp_path: Path) -> None:
    write_member(tmp_path / "data")
    source, target = DataDir.from_flags(str(tmp_path / "data"), ""), DataDir.from_flags(str(tmp_path / "copy"), "")
    Path(target.snap).mkdir(parents=True)
    limits = resource.getrlimit(resource.RLIMIT_FSIZE)
    with pytest.raises(StorageError, match="(?i)file too large"):
        resource.setrlimit(resource.RLIMIT_FSIZE, (1 << 20, limits[1]))  # enough for all but the log
        try:
            copy_member(source, target, with_v3=True, on_ignored=lambda entry: None)
        finally:
            resource.setrlimit(resource.RLIMIT_FSIZE, limits)

    assert [path.name for path in (tmp_path / "copy/member").rglob("*")] == ["snap"]  # empty, as it was before
