"""Files that are whole, or nearly so, and yet do not prove that nothing is missing."""

import json
from contextlib import closing

import pytest

from etcdkit.admin.advice import report_of
from etcdkit.cli.etcdutl.main import run
from etcdkit.pb import auth_pb2, etcdserver_pb2, rpc_pb2
from etcdkit.pb.raft_values import HardState
from etcdkit.server.datadir.layout import DataDir
from etcdkit.server.datadir.snap_files import find_snapshot
from etcdkit.server.datadir.store_id import IdFile, make_id
from etcdkit.server.repair.log_replay import OfflineApplier
from etcdkit.server.repair.rescue import rescue
from etcdkit.state.apply.past_learners import find_past_learners
from etcdkit.state.members.roster import Roster
from etcdkit.storage.backend.backend import Backend
from etcdkit.storage.wal import Wal
from tests.support.server.short_log import entry
from tests.support.storage.stored import change_in_place, open_migrated, open_without_checksums
from tests.unit.server.repair.log_entries import add_member, v2

LEARNERS = [
    add_member(1, 1),
    add_member(2, 2, is_learner=True),
    add_member(3, 3, is_learner=True),
    v2(4, "POST", "/1/queue"),
]


def write_member(data_dir, entries, *, own_id=1, accepted_ids=(), open_store=Backend.open):
    member = data_dir / "member"
    (member / "snap").mkdir(parents=True)
    metadata = etcdserver_pb2.Metadata(NodeID=own_id, ClusterID=2).SerializeToString()
    with closing(Wal.create(str(member / "wal"), metadata, segment_bytes=1 << 16)) as wal:
        wal.persist(wal.encode(entries, HardState(1, 1, len(entries))))
    with closing(open_store(member)) as backend:
        replay = OfflineApplier(backend)
        replay.membership.past_learners = find_past_learners(LEARNERS[:3], Roster(ids=frozenset(accepted_ids)))
        for each in entries:
            replay.apply(each)


def look(data_dir):
    with rescue(DataDir(data_dir), data_dir / "scratch") as rescued:
        return rescued


@pytest.mark.parametrize(("voters", "own_id", "is_named"), [(1, 1, False), (2, 1, False), (3, 1, True), (1, 9, True)])
def test_the_others_may_have_gone_on_without_this_member(voters, own_id, is_named, tmp_path):
    entries = [add_member(number, number) for number in range(1, voters + 1)]
    write_member(tmp_path, [*entries, add_member(voters + 1, 9, is_learner=True)], own_id=own_id)
    assert [text.split(":")[0] for text in look(tmp_path).uncertain] == ["later writes of the cluster"] * is_named


@pytest.mark.parametrize("alarm", [rpc_pb2.NOSPACE, rpc_pb2.CORRUPT])
def test_a_member_that_was_found_corrupt_is_named(alarm, tmp_path):
    request = rpc_pb2.AlarmRequest(action=rpc_pb2.AlarmRequest.ACTIVATE, memberID=1, alarm=alarm)
    write_member(tmp_path, [add_member(1, 1), entry(2, alarm=request)])
    assert ["CORRUPT" in text for text in look(tmp_path).uncertain] == [True] * (alarm == rpc_pb2.CORRUPT)


@pytest.mark.parametrize("accepted_ids", [(), (3,)])
def test_only_the_store_knows_whether_a_second_learner_was_accepted(accepted_ids, tmp_path, capfd):
    write_member(tmp_path / "data", LEARNERS, accepted_ids=accepted_ids)
    item = f"{3 + len(accepted_ids):020}"
    backup = ["backup", "--with-v3=false", f"--data-dir={tmp_path / 'data'}"]
    rescued = look(tmp_path / "data")
    assert (rescued.v2store.list_children("/1/queue"), rescued.uncertain) == ([f"/1/queue/{item}"], [])
    with closing(Backend.open(tmp_path / "data/member")):
        assert run([*backup, f"--backup-dir={tmp_path / 'copy'}"]) == 0
    root = json.loads(find_snapshot(DataDir(tmp_path / "copy"), None).data)["Root"]
    assert list(root["Children"]["1"]["Children"]["queue"]["Children"]) == [item]
    assert "--max-learners" not in capfd.readouterr().err

    (tmp_path / "data/member/snap/db").unlink()
    assert "--max-learners" in look(tmp_path / "data").uncertain[0]
    assert run([*backup, f"--backup-dir={tmp_path / 'second'}"]) == 0
    assert "--max-learners" in capfd.readouterr().err


def test_the_log_of_a_rescued_member_does_not_have_its_v2_keys(tmp_path):
    write_member(tmp_path / "data", [add_member(1, 1), v2(2, "PUT", "/1/x", "v")])
    assert run(["snapshot", "restore", str(tmp_path / "data"), f"--data-dir={tmp_path / 'new'}"]) == 0
    rescued = look(tmp_path / "new")
    assert (rescued.v2store.find_value("/1/x"), rescued.missing) == ("v", [])
    [snapshot] = tmp_path.glob("new/member/snap/*.snap")
    snapshot.write_bytes(b"damaged")
    assert look(tmp_path / "new").missing[0].startswith("the keys of the v2 API with which this member was restored")


@pytest.mark.parametrize("name", [b"reader", b"reader" * 200], ids=["short", "long"])
def test_a_damaged_role_is_taken_from_the_log(name, tmp_path):
    write_member(tmp_path, [add_member(1, 1), entry(2, auth_role_add=rpc_pb2.AuthRoleAddRequest(name=name))])
    assert look(tmp_path).notes == ["the database is whole, up to raft index 2"]
    stored = auth_pb2.Role(name=name).SerializeToString()
    path = tmp_path / "member/snap/db"
    path.write_bytes(path.read_bytes().replace(stored, b"\xff" + stored[1:]))
    with rescue(DataDir(tmp_path), tmp_path / "scratch") as rescued:
        assert list(rescued.database.iterate(b"authRoles")) == [[(name, stored)]]
        assert not rescued.missing


@pytest.mark.parametrize("is_migrated", [False, True])
def test_a_role_that_had_no_checksum_is_not_called_complete(is_migrated, tmp_path):
    entries = [add_member(1, 1), entry(2, auth_role_add=rpc_pb2.AuthRoleAddRequest(name=b"reader"))]
    write_member(tmp_path / "new", entries)
    assert "Nothing is missing" in report_of(look(tmp_path / "new"))

    write_member(tmp_path / "old", entries, open_store=open_without_checksums)
    change_in_place(tmp_path / "old/member/snap/db", b"reader", b"leader")
    if is_migrated:
        open_migrated(tmp_path / "old/member").close()
    report = report_of(look(tmp_path / "old"))
    assert "users, roles and leases" in report and "Nothing is missing" not in report


@pytest.mark.slow(order=5)
@pytest.mark.parametrize("began_empty", [False, True])
def test_a_log_alone_is_complete_only_if_it_began_without_keys(began_empty, tmp_path):
    write_member(tmp_path, [add_member(1, 1), entry(2, put=rpc_pb2.PutRequest(key=b"key"))])
    DataDir(tmp_path).db.unlink()
    DataDir(tmp_path).id_file.write_bytes(IdFile(make_id(), began_empty=began_empty).encode())
    report = report_of(look(tmp_path))
    assert ("Nothing is missing" in report) == began_empty
    assert ("a loss of restored keys is not noticed" in report) != began_empty
