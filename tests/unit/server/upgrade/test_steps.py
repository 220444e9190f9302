"""All steps together: kills, the room that they need, locks, and corrupt stores."""

import fcntl
import os
import re
import shutil
import signal
import subprocess
import sys
from contextlib import contextmanager
from itertools import count

import pytest

from etcdkit.base.invariant import InUse, StorageError
from etcdkit.base.log import silent_logger
from etcdkit.server.datadir.act import prepare_store
from etcdkit.server.datadir.decide import decide
from etcdkit.server.datadir.layout import DataDir
from etcdkit.server.datadir.offline import plan_start
from etcdkit.server.datadir.refusal import Reason
from etcdkit.server.upgrade.old_layout import find_store_file, has_checksums, mark_without_checksums
from etcdkit.server.upgrade.recognise import inspect
from etcdkit.server.upgrade.steps import upgrade
from etcdkit.storage.backend.pages.file_format import read_format
from tests.support.server.members import files_of, serve, utl
from tests.support.small_disk import MIB, small_disk
from tests.support.storage.stored import change_in_place, rewrite_as_old
from tests.unit.server.upgrade.old_directories import assert_upgrades, stored_keys, write_split_record

pytestmark = pytest.mark.slow(order=4)

KILLED_AT_A_CHANGE = """
import logging, os, sys
from etcdkit.server.datadir.layout import DataDir
from etcdkit.server.upgrade.steps import upgrade
changes = iter(range(1000))
def kill(event, _):
    if event in ("os.rename", "os.remove", "os.rmdir", "os.chmod") and next(changes) == int(sys.argv[2]):
        os.kill(os.getpid(), 9)
sys.addaudithook(kill)
upgrade(DataDir.from_flags(sys.argv[1]), logging.getLogger())
"""
only_0_3 = pytest.mark.parametrize("old", ["0.3.0"], indirect=True)


def give_work_to_each_step(old):
    store = find_store_file(old)
    rewrite_as_old(store, lmdb_version=1)
    assert read_format(store) == 3
    write_split_record(old, {"origin_id": 7})


@contextmanager
def on_small_disk(data_dir, folder):
    with small_disk(folder / "disk", 32 * MIB) as disk:
        yield disk, DataDir(shutil.copytree(data_dir.path, disk.path / "data"))


@only_0_3
def test_a_kill_before_each_change(old, tmp_path):
    keys = stored_keys(old)
    give_work_to_each_step(old)
    for change in count():
        copy = DataDir(shutil.copytree(old.path, tmp_path / str(change)))
        code = subprocess.run([sys.executable, "-c", KILLED_AT_A_CHANGE, copy.path, str(change)]).returncode
        assert_upgrades(copy, keys)
        assert read_format(copy.db) == 1 and copy.record.load().origin_id == 7
        assert not [*copy.snap.glob("db.tmp.*"), *copy.member.glob("self-repair-details.json")]
        if code != -signal.SIGKILL:
            break
    assert code == 0 and change > 12


@only_0_3
@pytest.mark.parametrize("has_all_steps", [False, True])
def test_without_room_nothing_changes_and_the_named_bytes_suffice(old, tmp_path, has_all_steps):
    keys = stored_keys(old)
    if has_all_steps:
        give_work_to_each_step(old)
    with on_small_disk(old, tmp_path) as (disk, data_dir):
        disk.leave_free(MIB // 2)
        before = files_of(data_dir.path)

        with pytest.raises(StorageError, match="no space left on device") as refusal:
            serve(disk.path)

        assert files_of(data_dir.path) == before
        needed = int(re.search(r"(\d+) bytes are needed", str(refusal.value))[1])
        assert MIB < needed < MIB + find_store_file(data_dir).stat().st_size
        disk.leave_free(needed + 4096)
        assert_upgrades(data_dir, keys)


@pytest.mark.parametrize("old", ["0.4.0"], indirect=True)
def test_a_store_with_checksums_needs_no_room(old, tmp_path):
    with on_small_disk(old, tmp_path) as (disk, data_dir):
        disk.leave_free(0)
        for _ in ("the move", "today's format"):
            upgrade(data_dir, silent_logger())
            assert plan_start(data_dir).source.path == data_dir.db


@pytest.mark.parametrize("old", ["0.4.0"], indirect=True)
def test_the_room_for_the_record_is_checked_before_the_move(old, tmp_path):
    write_split_record(old, {"origin_id": 7})
    with on_small_disk(old, tmp_path) as (disk, data_dir):
        disk.leave_free(0)
        before = files_of(data_dir.path)
        with pytest.raises(StorageError, match="4096 bytes are needed"):
            upgrade(data_dir, silent_logger())
        assert files_of(data_dir.path) == before


@pytest.mark.parametrize("locked", ["store/lock", "."], ids=["an old member", "another upgrade"])
def test_a_directory_in_use_is_left_alone(old, locked):
    keys, before = stored_keys(old), files_of(old.path)
    descriptor = os.open(old.member / locked, os.O_RDONLY)
    try:
        fcntl.flock(descriptor, fcntl.LOCK_EX)
        with pytest.raises(InUse):
            upgrade(old, silent_logger(), is_log_known=False)
    finally:
        os.close(descriptor)
    assert files_of(old.path) == before
    assert_upgrades(old, keys)


def test_no_member_opens_a_store_that_was_not_upgraded(old):
    with pytest.raises(StorageError, match="start again"):
        prepare_store(plan_start(old), silent_logger())


@only_0_3
@pytest.mark.parametrize("has_crashed", [False, True])
def test_a_corrupt_store_gets_no_checksums(old, has_crashed):
    if has_crashed:
        old.crash_mark.touch()
    assert inspect(old).database.is_intact
    change_in_place(find_store_file(old), b"\n\x07/leased", b"\x0e\x07/leased")
    before = files_of(old.path)

    upgrade(old, silent_logger())

    assert files_of(old.path) == before and decide(inspect(old)).reason == Reason.STORE_CORRUPT


def test_the_marker_does_not_outlast_its_store(tmp_path):
    data_dir = DataDir(tmp_path / "data")
    serve(tmp_path, "key")
    mark_without_checksums(data_dir.db)
    data_dir.db.unlink()

    assert serve(tmp_path) == ["key"] and has_checksums(data_dir.db)


@pytest.mark.skipif(os.geteuid() != 0, reason="only root can change owners")
@only_0_3
def test_root_leaves_no_file_of_its_own(old):
    give_work_to_each_step(old)
    for path in (old.path, *old.path.rglob("*")):
        os.chown(path, 1234, 1234)

    utl("migrate", "--target-version=3.5", f"--data-dir={old.path}")

    assert {path.stat().st_uid for path in old.path.rglob("*")} == {1234}
