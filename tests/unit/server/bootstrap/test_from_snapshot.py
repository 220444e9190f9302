"""Restores: what is refused leaves nothing; what is made is what a member's start expects.

That real members start from it, and that it equals what etcd's own tool makes: test_restore_real.py.
"""

import hashlib
from pathlib import Path

import pytest

from etcdkit.base.invariant import StorageError
from etcdkit.pb.raft_values import ConfState, HardState
from etcdkit.server.bootstrap.from_snapshot import ArchiveRefused, check_digest, plan_restore, write_restore
from etcdkit.server.bootstrap.new_cluster import NewCluster, plan_new_cluster
from etcdkit.server.bootstrap.recover import Identity, check_backend, recover
from etcdkit.server.datadir.layout import DataDir
from etcdkit.server.datadir.offline import plan_start
from etcdkit.state.v2store import V2Store
from etcdkit.storage.backend.backend import Backend
from etcdkit.storage.bolt.reader import BoltReader
from etcdkit.storage.bolt.writer import BoltWriter
from etcdkit.storage.schema import buckets, meta, records
from tests.support.storage.stored import newest_snapshot, open_or_import
from tests.unit.cli.etcdutl.member_files import write_member

URLS = {"b": ("http://b:1",), "a": ("http://a:1", "http://a:2"), "c": ("http://c:1",)}


def new_cluster() -> NewCluster:
    return plan_new_cluster(URLS, "a", "token")


def write_snapshot(path: Path, *, digest: bytes | None = None) -> None:
    old = [(b"1234", b'{"id":4660,"peerURLs":["http://old:1"],"name":"old"}')]
    content = {
        b"auth": [(b"authRevision", meta.encode_u64(1))],
        b"members": old,
        b"members_removed": [(b"99", b"removed")],
        b"meta": [(meta.CONSISTENT_INDEX, meta.encode_u64(500)), (b"finishedCompactRev", b"r")],
    }
    with open(path, "wb") as file:
        writer = BoltWriter(file)
        for name, items in content.items():
            writer.add_bucket(name, [items])
        writer.finish()
    data = path.read_bytes()
    path.write_bytes(data + (hashlib.sha256(data).digest() if digest is None else digest))


def run(tmp_path: Path, *, check_hash: bool = True) -> None:
    with plan_restore(tmp_path / "saved", DataDir(tmp_path / "data"), check_hash=check_hash) as plan:
        write_restore(plan, new_cluster())


def test_a_member_of_ours_starts_from_it(tmp_path: Path) -> None:
    write_snapshot(tmp_path / "saved")
    run(tmp_path)

    folders = DataDir(tmp_path / "data", tmp_path / "data/member/wal")
    identity = Identity(name="a", initial_advertise_peer_urls=URLS["a"], initial_cluster_token="ignored")
    recovered = recover(plan_start(folders), identity)
    backend = open_or_import(folders.member)
    plan = new_cluster()
    try:
        check_backend(recovered, backend)
        assert recovered.member_id == plan.member_id and recovered.cluster_id != plan.cluster_id
        assert recovered.hard_state == HardState(term=1, vote=plan.members[0].id, commit=3)
        assert (recovered.snapshot.index, recovered.snapshot.term) == (3, 1)
        assert recovered.snapshot.conf_state == ConfState([member.id for member in plan.members])
        assert backend.consistent_index == 3
        assert backend.get(buckets.META, b"finishedCompactRev") == b"r"
        assert backend.get(buckets.MEMBERS, b"1234") is None
        assert backend.get(buckets.MEMBERS_REMOVED, b"99") is None
        assert backend.get(buckets.MEMBERS, b"%x" % plan.member_id) is not None
    finally:
        backend.close()
        recovered.wal.close()


def test_the_store_of_a_stopped_member_does_for_a_snapshot(tmp_path: Path) -> None:
    backend = Backend.open(tmp_path / "saved/member")
    granted = records.encode_lease(lease_id=7, ttl_seconds=60)
    backend.put(buckets.LEASE, records.encode_lease_id(7), granted)
    backend.end_entry(700, 3)
    with pytest.raises(StorageError, match="in use"):
        run(tmp_path)
    backend.close()

    run(tmp_path)

    with BoltReader(tmp_path / "data/member/snap/db") as reader:
        assert reader.get(b"lease", records.encode_lease_id(7)) == granted
        assert reader.get(b"meta", meta.CONSISTENT_INDEX) == meta.encode_u64(3)


def test_a_folder_without_a_member_is_refused(tmp_path: Path) -> None:
    (tmp_path / "saved").mkdir()
    with pytest.raises(StorageError, match="has neither keys nor a log"):
        run(tmp_path)
    assert not (tmp_path / "data").exists()


@pytest.mark.parametrize(
    ("digest", "text"),
    [(bytes(32), r"expected sha256 \[0 0 .* 0\], got \["), (b"", "snapshot missing hash")],
)
def test_a_snapshot_that_is_not_whole_is_refused_and_leaves_nothing(digest: bytes, text: str, tmp_path: Path) -> None:
    write_snapshot(tmp_path / "saved", digest=digest)

    with pytest.raises(ArchiveRefused, match=text):
        run(tmp_path)
    assert not (tmp_path / "data").exists()

    run(tmp_path, check_hash=False)
    assert (tmp_path / "data/member/snap/db").exists()


def test_a_failure_in_the_middle_takes_back_what_was_made(tmp_path: Path) -> None:
    write_snapshot(tmp_path / "saved")
    (tmp_path / "data").mkdir()
    target = DataDir(tmp_path / "data", tmp_path / "far/away/wal")

    with (
        pytest.raises(StorageError, match="cannot write"),
        plan_restore(tmp_path / "saved", target, check_hash=True) as plan,
    ):
        target.restore_record.mkdir()  # that file is written after the database
        write_restore(plan, new_cluster())

    assert sorted(path.name for path in tmp_path.rglob("*")) == ["data", "saved"]


def test_an_existing_member_is_never_touched(tmp_path: Path) -> None:
    write_snapshot(tmp_path / "saved")
    (tmp_path / "data/member").mkdir(parents=True)
    (tmp_path / "data/member/precious").write_bytes(b"x")

    with pytest.raises(StorageError, match="exists already"):
        run(tmp_path)

    assert [path.name for path in (tmp_path / "data/member").iterdir()] == ["precious"]


def test_a_file_that_ends_early_is_noticed_by_its_digest(tmp_path: Path) -> None:
    write_snapshot(tmp_path / "saved")
    data = (tmp_path / "saved").read_bytes()
    (tmp_path / "saved").write_bytes(data[: 512 * 3 + 32])

    with pytest.raises(ArchiveRefused, match="expected sha256"):
        check_digest(tmp_path / "saved", check_hash=True)


def test_keys_of_the_v2_api_come_along_from_a_data_directory(tmp_path: Path) -> None:
    write_member(tmp_path / "saved", with_v2=True)
    run(tmp_path)
    snapshot = newest_snapshot(tmp_path / "data/member/snap")
    store = V2Store()
    store.recovery(snapshot.data)
    assert store.find_value("/1/x") == "v"
    assert len(store.list_children("/0/members")) == len(URLS)
