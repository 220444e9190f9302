"""What a member reads from its files: most of all the store, if the log is ahead of it by a snapshot of a leader."""

import shutil
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

import pytest

from etcdkit.base.invariant import StorageError
from etcdkit.base.log import silent_logger
from etcdkit.embed.member_files import open_backend, warn_of_other_members
from etcdkit.embed.settings.config import Config
from etcdkit.pb.raft_values import ConfState, Entry, HardState, Snapshot
from etcdkit.server.bootstrap.recover import Recovered, check_backend, recover
from etcdkit.server.datadir.layout import DataDir
from etcdkit.server.datadir.offline import plan_start
from etcdkit.state.members import Member
from etcdkit.state.v2store import V2Store
from etcdkit.storage.backend.backend import Backend
from etcdkit.storage.schema.buckets import AUTH
from etcdkit.storage.wal import WalSnapshot
from tests.support.exports import export_to_file
from tests.support.server.member_on_disk import IDENTITY
from tests.support.server.running_server import make_config
from tests.unit.log_lines import Lines, logger_with

pytestmark = pytest.mark.slow

AT = 40
KEY = b"key"


def bolt_file(path: Path, *, index: int) -> Path:
    """A database file of a leader that had applied `index`."""
    leader = Backend.open(path.with_suffix(".store"))
    leader.put(AUTH, KEY, b"of the leader")
    leader.end_entry(index, 3)
    export_to_file(leader, path)
    leader.close()
    return path


def prepare(directory: Path, *, noted: int = AT) -> DataDir:
    """A member whose store is at entry 1, and whose log notes a snapshot at `noted` as committed."""
    folders = DataDir(directory / "data", directory / "data" / "member" / "wal")
    made = recover(plan_start(folders), IDENTITY)
    store = Backend.open(folders.member)
    store.put(AUTH, KEY, b"old")
    store.end_entry(1, 1)
    store.close()
    if noted:
        conf_state = ConfState([made.member_id])
        made.snapshotter.save(Snapshot(V2Store().dump(), noted, 3, conf_state))
        made.wal.persist(made.wal.encode_snapshot(WalSnapshot(noted, 3, conf_state)))
        made.wal.persist(made.wal.encode([], HardState(3, 0, noted)))
    made.wal.close()
    return folders


@contextmanager
def started(directory: Path, folders: DataDir) -> Iterator[tuple[Recovered, Backend]]:
    plan = plan_start(folders)
    recovered = recover(plan, IDENTITY)
    try:
        backend = open_backend(make_config(directory), plan, silent_logger(), lambda: None)
        try:
            yield recovered, backend
        finally:
            backend.close()
    finally:
        recovered.wal.close()


def received(folders: DataDir, directory: Path, *, index: int = AT, named: int = AT) -> Path:
    return Path(shutil.copy(bolt_file(directory / "sent.db", index=index), folders.snap / f"{named:016x}.snap.db"))


@pytest.mark.parametrize("is_native", [False, True])
@pytest.mark.parametrize("has_store", [False, True])
def test_a_received_snapshot_is_taken_over_where_the_store_is_behind_the_log(tmp_path, is_native, has_store):
    folders = prepare(tmp_path)
    path = received(folders, tmp_path)
    if is_native:
        shutil.copy(tmp_path / "sent.store/snap/db", path)
    if not has_store:
        folders.db.unlink()
    for _ in range(2):  # and again, when there is nothing left to do
        with started(tmp_path, folders) as (recovered, backend):
            assert (backend.get(AUTH, KEY), backend.consistent_index, backend.term) == (b"of the leader", AT, 3)
            check_backend(recovered, backend)


def test_a_store_that_is_not_behind_is_left_alone(tmp_path: Path) -> None:
    """The file stays for a while after the installation; by then the store has gone on."""
    folders = prepare(tmp_path)
    received(folders, tmp_path)
    with started(tmp_path, folders) as (recovered, backend):
        recovered.wal.persist(recovered.wal.encode([Entry(3, AT + 1)], None))
        backend.put(AUTH, KEY, b"later")
        backend.end_entry(AT + 1, 3)
    with started(tmp_path, folders) as (_, backend):
        assert (backend.get(AUTH, KEY), backend.consistent_index) == (b"later", AT + 1)


def test_a_file_that_the_log_does_not_note_is_none_of_it(tmp_path: Path) -> None:
    folders = prepare(tmp_path, noted=0)
    received(folders, tmp_path)
    with started(tmp_path, folders) as (recovered, backend):
        assert (backend.get(AUTH, KEY), backend.consistent_index) == (b"old", 1)
        assert recovered.snapshot.is_empty()


def test_a_file_of_another_snapshot_does_not_help(tmp_path: Path) -> None:
    folders = prepare(tmp_path)
    received(folders, tmp_path, index=AT - 1, named=AT - 1)
    with pytest.raises(StorageError, match="a start needs the entries between"):
        plan_start(folders)


def test_a_damaged_file_is_refused_and_the_store_stays(tmp_path: Path) -> None:
    folders = prepare(tmp_path)
    path = received(folders, tmp_path)
    whole = path.read_bytes()
    path.write_bytes(b"\0" * len(whole))
    with pytest.raises(StorageError), started(tmp_path, folders):
        raise AssertionError("it was opened")
    store = Backend.open(folders.member)
    assert store.get(AUTH, KEY) == b"old"
    store.close()

    path.write_bytes(whole)
    with started(tmp_path, folders) as (_, backend):
        assert backend.get(AUTH, KEY) == b"of the leader"


@pytest.mark.parametrize(
    ("initial_cluster", "warnings"),
    [
        ("", 0),
        ("a=http://a:2380", 0),
        ("a=http://localhost:2380", 0),
        ("a=no-url", 0),
        ("a=http://a:2380,b=http://b:2380", 1),
        ("other=http://other:2380", 1),
    ],
)
def test_a_list_of_other_members_than_the_data_has_is_logged(
    tmp_path: Path, initial_cluster: str, warnings: int
) -> None:
    lines = Lines()
    settings = {"initial_cluster": initial_cluster} if initial_cluster else {}
    config = Config(name="a", data_dir=str(tmp_path), **settings)  # type: ignore[arg-type]
    warn_of_other_members(config, [Member(id=1, peer_urls=("http://a:2380",), name="a")], logger_with(lines))

    assert len(lines.lines) == warnings
    if warnings:
        assert lines.lines[0]["members"] == "a=http://a:2380" and lines.lines[0]["initial-cluster"] == initial_cluster
