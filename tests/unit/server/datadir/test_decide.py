"""The rows of the table that test_states.py does not reach, and the commands that show or copy a directory."""

import json
import logging
import os
import re
import shutil
import subprocess
from contextlib import closing

import pytest

from etcdkit.admin.advice import report_of
from etcdkit.cli.common.exits import Exit
from etcdkit.server.datadir.act import prepare_store
from etcdkit.server.datadir.decide import decide
from etcdkit.server.datadir.layout import DataDir
from etcdkit.server.datadir.refusal import Reason
from etcdkit.server.repair.rescue import rescue
from etcdkit.server.upgrade.recognise import inspect
from etcdkit.storage.backend.backend import Backend
from tests.support.server.members import SAME_MEMBER, follow, read_keys, serve, utl
from tests.support.storage.stored import change_in_place, open_migrated, write_schema

pytestmark = pytest.mark.slow(order=4)

KEYS = ["first", "second", "third"]


@pytest.fixture
def data_dir(tmp_path):
    serve(tmp_path, *KEYS, snapshot_count=1)
    return DataDir(tmp_path / "data")


def restore(folder, *keys, flags=SAME_MEMBER):
    serve(folder / "source", *keys)
    utl("snapshot", "restore", folder / "source/data", f"--data-dir={folder}/data", *flags)
    return DataDir(folder / "data")


@pytest.mark.parametrize(
    ("fault", "reason"),
    [
        (lambda each: each.db.unlink(), Reason.STORE_MISSING),
        (lambda each: os.truncate(each.db, 9000), Reason.STORE_CORRUPT),
        (lambda each: each.db.write_bytes(b"noise" * 9000), Reason.STORE_CORRUPT),
        (lambda each: change_in_place(each.db, b"of first", b"of FIRST"), Reason.STORE_CORRUPT),
        (lambda each: write_schema(each.db, 3), Reason.TOO_NEW),
        (lambda each: change_in_place(next(each.wal.glob("*.wal")), b"of first", b"of FIRST"), Reason.LOG_CORRUPT),
        (lambda each: shutil.rmtree(each.wal), Reason.LOG_MISSING),
    ],
)
def test_each_fault_has_its_own_reason(data_dir, fault, reason):
    fault(data_dir)
    assert decide(inspect(data_dir, verify=True)).reason == reason


def test_a_locked_store_is_not_called_corrupt(data_dir):
    with closing(Backend.open(data_dir.member)):
        assert decide(inspect(data_dir)).reason == Reason.LOCKED


def test_a_corrupt_store_beside_another_log_is_a_mismatch(data_dir, tmp_path):
    serve(tmp_path / "other", *KEYS)
    change_in_place(data_dir.db, b"of third", b"of THIRD")
    assert decide(inspect(DataDir(data_dir.path, tmp_path / "other/data/member/wal"))).reason == Reason.MISMATCH


def test_a_lost_id_file_is_repaired_as_advised(data_dir, tmp_path):
    serve(tmp_path, "last", snapshot_count=1)
    with closing(Backend.open(data_dir.member)) as backend:
        index = backend.consistent_index
    while inspect(data_dir).log.snapshot.index < index:  # until the log no longer has the last write
        serve(tmp_path, snapshot_count=1)
    data_dir.id_file.write_bytes(bytes(32))
    subprocess.run(re.search("`(.*)`", str(decide(inspect(data_dir))))[1], shell=True, check=True)
    assert serve(tmp_path) == [*KEYS, "last"]


def test_a_bbolt_file_of_a_cluster_with_the_same_flags_is_refused(tmp_path):
    serve(tmp_path, *KEYS)
    serve(tmp_path / "other", "foreign")
    utl("export-data-dir", tmp_path / "export", f"--data-dir={tmp_path}/other/data")
    shutil.copy(tmp_path / "export/member/snap/db", tmp_path / "data/member/snap")
    assert "the log lacks its last write" in str(decide(inspect(DataDir(tmp_path / "data"))))


def test_a_snap_file_of_other_members_is_refused(tmp_path):
    own, other = restore(tmp_path, "own"), restore(tmp_path / "other", "foreign", flags=())
    shutil.copy(next(other.snap.glob("*.snap")), own.snap)
    assert decide(inspect(own)).reason == Reason.MISMATCH


@pytest.mark.parametrize("was_upstreams", [False, True])
def test_a_second_restore_is_not_undone_by_the_log_of_the_first(tmp_path, was_upstreams):
    first, second = restore(tmp_path / "1", "good"), restore(tmp_path / "2", "good")
    serve(tmp_path / "1", "mistake")
    if was_upstreams:
        first.id_file.unlink()
    assert "would undo the restore" in str(decide(inspect(DataDir(second.path, first.wal))))
    shutil.rmtree(first.wal)
    second.wal.rename(first.wal)
    assert serve(tmp_path / "2", wal_dir=str(first.wal)) == ["good"]


def test_the_imported_file_rebuilds_only_the_store_of_its_own_log(tmp_path):
    own, other = restore(tmp_path, "own"), restore(tmp_path / "other", "foreign")
    serve(tmp_path, "later")
    own.db.unlink()
    assert serve(tmp_path) == ["own", "later"]

    own.db.unlink()
    other.db.replace(own.imported_db)
    assert decide(inspect(own)).reason == Reason.STORE_MISSING
    with rescue(own, tmp_path / "scratch") as rescued:
        assert "UNCERTAIN: all keys: nothing proves" in report_of(rescued)
    shutil.rmtree(own.wal)
    assert decide(inspect(own)).reason == Reason.LOG_MISSING


def test_a_log_that_began_beside_restored_keys_does_not_rebuild_the_store(tmp_path):
    data_dir = restore(tmp_path, "restored")
    shutil.rmtree(data_dir.wal)
    assert serve(tmp_path, "later") == ["restored", "later"]
    shutil.rmtree(data_dir.snap)
    assert decide(inspect(data_dir)).reason == Reason.STORE_MISSING
    with rescue(data_dir, tmp_path / "scratch") as rescued:
        assert "the keys with which this member was restored" in rescued.missing


@pytest.mark.parametrize(
    ("old", "new"), [(b"x" * 1200, bytes(1200)), (b"\n\x06victim", b"\x0e\x06victim")], ids=["zeros", "malformed"]
)
def test_the_rescue_doubts_records_that_are_older_than_their_checksums(tmp_path, old, new):
    keys = ["victim", "x" * 1200]
    data_dir = restore(tmp_path, *keys)
    serve(tmp_path, "later")
    change_in_place(data_dir.db, old, new)
    (data_dir.snap / "db.no-checksums").touch()
    open_migrated(data_dir.member).close()
    with rescue(data_dir, tmp_path / "scratch") as rescued:
        assert read_keys(rescued.database) == [*keys, "later"]
    data_dir.imported_db.unlink()
    with rescue(data_dir, tmp_path / "scratch") as rescued:
        assert "Nothing is missing" not in report_of(rescued)
        assert rescued.missing or rescued.uncertain


@pytest.mark.parametrize(("restored", "later"), [("\0" * 1200, "later"), ("restored", "\0" * 1200)], ids=["db", "log"])
def test_binary_data_does_not_make_the_rescue_prefer_a_leftover_file(tmp_path, restored, later):
    data_dir = restore(tmp_path, "victim", restored)
    serve(tmp_path, later)
    (data_dir.snap / "db.no-checksums").touch()
    open_migrated(data_dir.member).close()
    change_in_place(data_dir.imported_db, b"victim", b"broken")
    with rescue(data_dir, tmp_path / "scratch") as rescued:
        assert read_keys(rescued.database) == ["victim", restored, later]
        assert not rescued.uncertain


def test_a_copy_of_the_store_is_read_like_a_snapshot(data_dir, tmp_path, capfd):
    copy = shutil.copy(data_dir.db, tmp_path / "copy")
    utl("snapshot", "save", f"--data-dir={data_dir.path}", tmp_path / "saved")
    answers = []
    for path in (copy, tmp_path / "saved"):
        capfd.readouterr()
        utl("hashkv", path)
        utl("snapshot", "status", path)
        answers.append(capfd.readouterr().out.rpartition(",")[0])  # without the size
    assert answers[0] == answers[1] != ""
    utl("snapshot", "restore", copy, "--skip-hash-check", f"--data-dir={tmp_path}/new/data")
    assert serve(tmp_path / "new") == KEYS


def test_a_torn_copy_is_refused_and_its_rescue_works(data_dir, tmp_path):
    metas = data_dir.db.read_bytes()[: 2 * os.sysconf("SC_PAGE_SIZE")]
    serve(tmp_path, *[f"{number}" * 3000 for number in range(9)], snapshot_count=1)
    torn = tmp_path / "torn"
    torn.write_bytes(metas + data_dir.db.read_bytes()[len(metas) :])
    restore = ["snapshot", "restore", "--skip-hash-check", f"--data-dir={tmp_path}/new"]
    for command in (["hashkv"], ["snapshot", "status"], restore):
        with pytest.raises(Exit, match="copy made while the member ran") as raised:
            utl(*command, torn)
    follow(raised.value.text)
    assert serve(tmp_path, "new", data_dir=f"{torn}.etcd.restored")[-1] == "new"


def test_inspect_shows_what_only_the_log_has(tmp_path, capfd):
    data_dir = DataDir(tmp_path / "data")
    serve(tmp_path, "stored")
    stored = data_dir.db.read_bytes()
    serve(tmp_path, *KEYS)
    data_dir.db.write_bytes(stored)

    utl("inspect", data_dir.path, "-w", "json")
    log, store, start = json.loads(capfd.readouterr().out).values()
    assert (log["last_term"], store["applied_term"], store["revision"], store["format"]) == (3, 2, 2, "LMDB")
    assert (
        log["last_index"] > store["applied_index"] + len(KEYS)
        and log["id"] == store["id"]
        and start["action"] == "open"
    )

    utl("inspect", data_dir.path, f"--wal-dir={tmp_path}/none")
    assert "start action: refuse\nstart reason: log missing\n" in capfd.readouterr().out


def test_an_unused_log_stops_neither_a_start_nor_a_defragmentation(tmp_path):
    data_dir, wal_dir = restore(tmp_path, "restored"), str(tmp_path / "log")
    serve(tmp_path, "later", wal_dir=wal_dir)
    utl("defrag", f"--data-dir={data_dir.path}")
    assert serve(tmp_path, wal_dir=wal_dir) == ["restored", "later"]


@pytest.mark.parametrize("wal_dir", ["log", "data/member/wal"])
def test_a_start_warns_if_it_ignores_the_log_of_a_restore(tmp_path, caplog, wal_dir):
    data_dir = DataDir(restore(tmp_path, "restored").path, tmp_path / wal_dir)
    log = logging.Logger("member")
    log.addHandler(caplog.handler)
    prepare_store(decide(inspect(data_dir)), log)
    assert ("the log of the restore is missing" in caplog.text) == (wal_dir == "log")


def test_a_lost_link_to_the_store_is_repaired_as_advised(data_dir, tmp_path):
    os.renames(data_dir.db, data_dir.member / "store/db")
    follow(decide(inspect(data_dir)))
    assert data_dir.db.is_symlink() and serve(tmp_path) == KEYS


def test_no_empty_member_starts_beside_a_store_whose_link_is_lost(data_dir):
    os.renames(data_dir.db, data_dir.member / "store/db")
    shutil.rmtree(data_dir.snap)
    shutil.rmtree(data_dir.wal)
    assert decide(inspect(data_dir)).reason == Reason.LOG_MISSING


def test_a_mismatch_advises_a_new_cluster_only_without_a_quorum(data_dir):
    data_dir.id_file.write_text("0" * 32)
    assert "If the cluster has a quorum, replace this member. Otherwise" in str(decide(inspect(data_dir)))
