"""Migrations of both kinds of databases, and what a log with later requests prevents."""

from pathlib import Path

import pytest

from etcdkit.base.invariant import StorageError
from etcdkit.pb import raft_internal_pb2, rpc_pb2
from etcdkit.pb.raft_values import ENTRY_CONF_CHANGE, Entry, HardState
from etcdkit.server.datadir.layout import DataDir
from etcdkit.server.repair.storage_version import MigrationRefused, Version, detect_version, migrate
from etcdkit.server.upgrade.recognise import inspect
from etcdkit.storage.backend.backend import Backend
from etcdkit.storage.bolt.writer import BoltWriter
from etcdkit.storage.schema import buckets, meta
from etcdkit.storage.wal import Wal

APPLIED = [(meta.CONSISTENT_INDEX, meta.encode_u64(5)), (meta.TERM, meta.encode_u64(2))]
TEST_OF_3_6 = raft_internal_pb2.InternalRaftRequest(
    downgrade_version_test=rpc_pb2.DowngradeVersionTestRequest(ver="3.6.0")
)
PUT = raft_internal_pb2.InternalRaftRequest(put=rpc_pb2.PutRequest(key=b"k"))


def write_member(folder: Path, *, with_store: bool, request: raft_internal_pb2.InternalRaftRequest = PUT) -> DataDir:
    data_dir = DataDir(folder)
    data_dir.snap.mkdir(parents=True)
    if with_store:
        backend = Backend.open(data_dir.member)
        backend.end_entry(5, 2)
        backend.close()
    else:
        with open(data_dir.db, "wb") as file:
            writer = BoltWriter(file)
            writer.add_bucket(b"key", [])
            writer.add_bucket(b"meta", [APPLIED])
            writer.finish()
    wal = Wal.create(str(data_dir.wal), b"")
    entries = [Entry(1, 1, ENTRY_CONF_CHANGE, b"\x08\x01"), Entry(1, 2, data=request.SerializeToString())]
    entries += [Entry(2, index) for index in (3, 4, 5)]
    wal.persist(wal.encode(entries, HardState(2, 1, 5)))
    wal.close()
    return data_dir


def run(data_dir: DataDir, minor: int, *, is_forced: bool = False) -> list[str]:
    lines: list[str] = []
    migrate(
        data_dir,
        Version(3, minor),
        is_forced=is_forced,
        log=lambda level, text, fields: lines.append(f"{level} {text}"),
    )
    return lines


@pytest.mark.parametrize("with_store", [False, True])
def test_only_the_version_changes(with_store: bool, tmp_path: Path) -> None:
    data_dir = write_member(tmp_path, with_store=with_store)
    before = read_meta(data_dir)

    assert run(data_dir, 6) == ["info updated storage version"]
    assert read_meta(data_dir) == {**before, meta.STORAGE_VERSION: b"3.6.0"}
    assert run(data_dir, 6) == ["info storage version up-to-date"]
    assert run(data_dir, 5) == ["info updated storage version"]
    assert read_meta(data_dir) == before


def test_a_downgrade_needs_an_old_log_or_force(tmp_path: Path) -> None:
    data_dir = write_member(tmp_path, with_store=True, request=TEST_OF_3_6)
    run(data_dir, 6)
    with pytest.raises(MigrationRefused, match=r"target version \(3.5.0\) is lower than the version \(3.6.0\)"):
        run(data_dir, 5)
    assert run(data_dir, 5, is_forced=True)[1:] == ["warn forcefully cleared storage version"]
    assert meta.STORAGE_VERSION not in read_meta(data_dir)
    assert run(data_dir, 8, is_forced=True)[1:] == ["warn forcefully set storage version"]


def test_a_member_in_use_and_one_of_3_4_are_refused(tmp_path: Path) -> None:
    with pytest.raises(MigrationRefused, match="missing term information"):
        detect_version({})
    data_dir = write_member(tmp_path, with_store=True)
    backend = Backend.open(data_dir.member)
    with pytest.raises(StorageError, match="in use"):
        run(data_dir, 6)
    backend.close()


def read_meta(data_dir):
    return inspect(data_dir).database.cluster_records[buckets.META]
