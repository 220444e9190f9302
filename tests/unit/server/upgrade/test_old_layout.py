"""Directories that earlier releases wrote: the move is complete, or has not begun."""

import errno
import os
import shutil
import sys
from itertools import product
from pathlib import Path

import pytest

from etcdkit.admin.advice import check_not_left_behind
from etcdkit.base.host import system
from etcdkit.base.invariant import StorageError
from etcdkit.base.log import silent_logger
from etcdkit.cli.etcdutl.command.defrag import defragment
from etcdkit.cli.etcdutl.command.hashkv import hash_file
from etcdkit.pb.raft_values import Snapshot
from etcdkit.server.datadir.act import prepare_store
from etcdkit.server.datadir.decide import decide
from etcdkit.server.datadir.layout import DataDir
from etcdkit.server.datadir.offline import plan_start
from etcdkit.server.datadir.refusal import Reason
from etcdkit.server.datadir.store_id import digest_of_file
from etcdkit.server.repair.rescue import rescue
from etcdkit.server.upgrade.recognise import inspect
from etcdkit.server.upgrade.steps import upgrade
from etcdkit.storage.snap import Snapshotter
from tests.support.server.members import files_of, follow, read_keys, serve, utl
from tests.support.small_disk import MIB, small_disk
from tests.unit.server.upgrade.old_directories import assert_upgrades, stored_keys

pytestmark = pytest.mark.slow(order=4)

only_0_4 = pytest.mark.parametrize("old", ["0.4.0"], indirect=True)


def test_the_file_is_renamed_not_copied(old):
    inode = plan_start(old).source.path.stat().st_ino
    assert_upgrades(old, stored_keys(old))
    assert old.db.stat().st_ino == inode and sorted(os.listdir(old.member)) == ["snap", "wal"]


def test_a_directory_that_is_refused_stays_as_it_is(old, tmp_path):
    """Otherwise the store would move to a `snap` whose volume is not mounted yet."""
    for path in old.snap.glob("*.snap"):
        path.unlink()
    old.wal.rename(tmp_path / "wal")
    before = files_of(old.path)
    with pytest.raises(StorageError, match="has no log"):
        serve(tmp_path)
    assert files_of(old.path) == before


@pytest.mark.parametrize("words", [["defrag"], ["migrate", "--target-version=3.6"]], ids=["defrag", "migrate"])
def test_offline_commands_that_write_upgrade_first_also_without_the_log(old, tmp_path, words):
    keys, store_id = stored_keys(old), inspect(old).database.store_id
    old.wal.rename(tmp_path / "wal")

    utl(*words, f"--data-dir={old.path}")

    facts = inspect(old)
    assert facts.database.is_intact and not facts.needs_upgrade and facts.database.store_id == store_id
    (tmp_path / "wal").rename(old.wal)
    utl("migrate", "--target-version=3.5", f"--data-dir={old.path}")
    assert_upgrades(old, keys)


def test_offline_commands_that_read_change_nothing(old, tmp_path, capfd):
    before = files_of(old.path)
    utl("snapshot", "save", f"--data-dir={old.path}", tmp_path / "saved")
    utl("inspect", old.path)
    assert "upgrade the files of an earlier release" in capfd.readouterr().out
    assert hash_file(str(tmp_path / "saved"), 0) == hash_file(str(old.path), 0) and files_of(old.path) == before


def test_later_snap_files_do_not_get_the_second_start_refused(old, tmp_path):
    keys = stored_keys(old)
    log = inspect(old).log
    Snapshotter(str(old.snap)).save(Snapshot(log.snapshot.data, log.last_index + 30, 9, log.snapshot.conf_state))
    later = max(old.snap.glob("*.snap"))

    assert serve(tmp_path) == serve(tmp_path) == keys
    assert os.path.exists(f"{later}.unused")

    os.rename(f"{later}.unused", later)  # in today's layout, it is the sign of an old log
    assert decide(inspect(old)).reason == Reason.LOG_BEHIND


class PowerCuts:
    """Before each sync, collects what a power cut can leave: any names that changed since their directory's sync.

    The rename of the store is atomic, so its file keeps at least one name. test_add_checksums.py cuts LMDB's commits.
    """

    def __init__(self, root):
        self.root, self.images = root, set()
        self.durable = self.read()

    def read(self):
        paths = [path for path in self.root.rglob("*") if not path.is_dir() and "lock" not in path.name]
        return {path: path.readlink() if path.is_symlink() else path.read_bytes() for path in paths}

    def sync(self, descriptor):
        now = self.read()
        names = sorted({*now, *self.durable})
        choices = [
            [now[name]] if name in now and name in self.durable else [None, (self.durable | now)[name]]
            for name in names
        ]
        for contents in product(*choices):
            image = {name: content for name, content in zip(names, contents, strict=True) if content is not None}
            stores = [name for name in image if name.name in ("db", "data.mdb") and isinstance(image[name], bytes)]
            if len(stores) == 1:
                self.images.add(tuple(image.items()))
        synced = {
            name
            for name in names
            if name.parent.exists() and os.path.samestat(name.parent.stat(), os.fstat(descriptor))
        }
        self.durable = {name: content for name, content in self.durable.items() if name not in synced}
        self.durable |= {name: content for name, content in now.items() if name in synced}

    def write(self, image, target):
        for name, content in image:
            path = target / name.relative_to(self.root)
            path.parent.mkdir(parents=True, exist_ok=True)
            path.symlink_to(content) if isinstance(content, Path) else path.write_bytes(content)
        return DataDir(target)


@pytest.mark.parametrize("is_other_file_system", [False, True])
def test_a_power_cut_at_each_step(old, tmp_path, monkeypatch, is_other_file_system):
    keys, cuts, rename = stored_keys(old), PowerCuts(old.path), Path.rename

    def rename_within(source, target):
        if is_other_file_system and ("store" in source.parts) != ("store" in target.parts):
            raise OSError(errno.EXDEV, "Invalid cross-device link")
        return rename(source, target)

    monkeypatch.setattr(Path, "rename", rename_within)
    with monkeypatch.context() as patch:
        patch.setattr(system, "fsync", cuts.sync)
        assert_upgrades(old, keys)
        cuts.sync(sys.__stdout__.fileno())

    assert len(cuts.images) > 4
    for number, image in enumerate(cuts.images):
        assert_upgrades(cuts.write(image, tmp_path / str(number)), keys)


def test_a_store_on_another_file_system_stays_there(old, tmp_path):
    keys, store = stored_keys(old), old.member / "store"
    with small_disk(tmp_path / "disk", 32 * MIB) as disk:
        store.symlink_to(shutil.move(store, disk.path))
        assert_upgrades(old, keys)
        utl("defrag", f"--data-dir={old.path}")
        assert serve(tmp_path) == keys and old.db.samefile(disk.path / "store/db")
    refusal = decide(inspect(old))
    assert refusal.reason == Reason.UNREADABLE and "Mount that volume" in str(refusal)


@pytest.mark.parametrize("content", [None, "", "[1]", '{"schema": 1}', '{"schema": 2, "generation": 9}'])
def test_a_corrupt_pointer_is_refused_and_the_rescue_helps(old, tmp_path, content):
    expected, pointer = hash_file(str(old.path), 0), old.member / "store/current"
    pointer.unlink() if content is None else pointer.write_text(content)
    refusal = decide(inspect(old))
    assert refusal.reason == Reason.STORE_CORRUPT and str(pointer) in str(refusal)
    follow(f"{refusal} --bump-revision=0")
    assert hash_file(f"{old.path}.restored", 0) == expected


@only_0_4
@pytest.mark.parametrize("mark", ["store/marked", "snap/keys-are-in-store", "wal/store-id"])
@pytest.mark.parametrize("bit", [0, 7])
def test_a_flipped_bit_in_an_id_file_is_harmless(old, mark, bit):
    keys, content = stored_keys(old), bytearray((old.member / mark).read_bytes())
    content[5] ^= 1 << bit
    (old.member / mark).write_bytes(content)
    assert_upgrades(old, keys)


def test_a_scripted_restore_replaces_the_old_store_which_stays_readable(old, tmp_path):
    keys = stored_keys(old)
    serve(tmp_path / "source", "restored")
    utl("snapshot", "restore", tmp_path / "source/data", f"--data-dir={tmp_path}/new")
    for name in ("snap", "wal"):
        shutil.rmtree(old.member / name)
        (tmp_path / "new/member" / name).rename(old.member / name)

    check_not_left_behind(str(old.db))
    assert stored_keys(old) == serve(tmp_path) == ["restored"]
    [aside] = old.member.glob("replaced-*")
    with rescue(DataDir(aside), tmp_path / "scratch") as rescued:
        assert read_keys(rescued.database) == keys


@pytest.mark.parametrize("old", ["0.3.0"], indirect=True)
def test_without_the_log_no_offline_command_chooses_between_a_restore_and_the_old_store(old, tmp_path):
    serve(tmp_path / "source", "restored")
    utl("snapshot", "restore", tmp_path / "source/data", f"--data-dir={tmp_path}/new")
    for name in ("snap", "wal"):
        shutil.rmtree(old.member / name)
    (tmp_path / "new/member/snap").rename(old.member / "snap")
    restored = old.db.read_bytes()

    with pytest.raises(StorageError):
        defragment(str(old.path))

    assert old.db.read_bytes() == restored
    (tmp_path / "new/member/wal").rename(old.member / "wal")
    assert serve(tmp_path) == ["restored"]


def test_an_offline_command_says_that_it_has_upgraded_the_directory(old, capfd):
    for count in (1, 0):
        defragment(str(old.path))
        assert capfd.readouterr().err.count("to the format of this release") == count


@only_0_4
def test_the_store_that_was_moved_aside_before_a_late_mount_is_taken(old):
    keys = stored_keys(old)
    shutil.copytree(old.member / "store", old.member / "replaced-1/member/store")
    (old.member / "store/marked").write_text("0" * 32)
    assert_upgrades(old, keys)


def test_an_old_copy_over_a_moved_directory_is_refused(old, tmp_path):
    shutil.copytree(old.path, tmp_path / "copy")
    serve(tmp_path)
    shutil.copytree(tmp_path / "copy", old.path, dirs_exist_ok=True)
    before = files_of(old.path)
    with pytest.raises(StorageError, match="there are two databases"):
        serve(tmp_path)
    with pytest.raises(StorageError, match="there are two databases"):
        defragment(str(old.path))
    assert files_of(old.path) == before
    assert "snapshot restore" not in str(decide(inspect(old)))  # it would restore the outdated one
    old.db.rename(tmp_path / "db")
    assert_upgrades(old, stored_keys(DataDir(tmp_path / "copy")))


def test_the_rescue_reads_the_version_that_the_pointer_names(old, tmp_path):
    keys = stored_keys(old)
    serve(tmp_path / "other", "abandoned")
    (old.member / "store/00000099").mkdir()
    (tmp_path / "other/data/member/snap/db").rename(old.member / "store/00000099/data.mdb")
    with rescue(old, tmp_path / "scratch") as rescued:
        assert read_keys(rescued.database) == keys
    assert serve(tmp_path) == keys and (old.member / "store/00000099/data.mdb").exists()


def test_a_volume_that_arrives_during_a_start_keeps_its_store(old, tmp_path):
    before, plan = files_of(old.path), plan_start(DataDir(tmp_path / "point"))
    (tmp_path / "point").symlink_to(old.path)
    with pytest.raises(StorageError, match="as after a late mount"):
        prepare_store(plan, silent_logger())
    assert files_of(old.path) == before


@pytest.mark.parametrize("old", ["0.3.0"], indirect=True)
def test_a_leftover_bbolt_file_is_kept_unless_it_is_newer_than_the_store(old, tmp_path):
    keys = stored_keys(old)
    shutil.copytree(old.path, tmp_path / "later/data")
    serve(tmp_path / "later")
    utl("export-data-dir", tmp_path / "newer", f"--data-dir={tmp_path}/later/data")
    utl("export-data-dir", tmp_path / "same", f"--data-dir={old.path}")

    shutil.copy(tmp_path / "newer/member/snap/db", old.db)
    assert "there are two databases" in str(decide(inspect(old)))
    shutil.copy(tmp_path / "same/member/snap/db", old.db)
    assert_upgrades(old, keys)
    assert inspect(old).log.id_file.import_digest == digest_of_file(old.imported_db)


def test_an_earlier_store_is_not_rebuilt_from_a_log_that_may_lack_its_first_keys(old):
    """If only `db` was restored, earlier releases left no sign of that but a snapshot."""
    assert inspect(old, damage=StorageError("corrupt")).repair.rebuild_index is None
    upgrade(old, silent_logger())
    prepare_store(plan_start(old), silent_logger())
    facts = inspect(old, damage=StorageError("corrupt"))
    assert facts.log.snapshot.index and facts.repair.rebuild_index is None


def test_a_replaced_store_on_a_mount_point_is_refused_with_advice(
    old: DataDir, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    serve(tmp_path / "source", "restored")
    utl("snapshot", "restore", tmp_path / "source/data", f"--data-dir={tmp_path}/new")
    for name in ("snap", "wal"):
        shutil.rmtree(old.member / name)
        (tmp_path / "new/member" / name).rename(old.member / name)
    store, rename = old.member / "store", Path.rename

    def rename_unless_mounted(source: Path, target: Path) -> Path:
        if source == store:
            raise OSError(errno.EBUSY, "Device or resource busy")
        return rename(source, target)

    monkeypatch.setattr(Path, "rename", rename_unless_mounted)
    with pytest.raises(StorageError, match="Unmount it, or move its files elsewhere"):
        serve(tmp_path)
    assert not list(old.member.glob("replaced-*"))
    for path in list(store.iterdir()):
        shutil.move(path, tmp_path)
    assert serve(tmp_path) == ["restored"]
