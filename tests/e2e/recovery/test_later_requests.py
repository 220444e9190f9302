"""A restore of `member/snap/db` has the writes of the log beside it, or fails. Other commands warn of them."""

import os
import shlex
import shutil
import subprocess
from pathlib import Path

import pytest

from etcdkit import Client, admin
from etcdkit.admin.archive.contents import Contents
from etcdkit.server.datadir.layout import DataDir
from tests.e2e import damage
from tests.support.harness import start_etcd
from tests.support.ours import ours_binary
from tests.support.patience import PATIENCE_SECONDS
from tests.support.reference import reference_binary

pytestmark = pytest.mark.slow

DB = "member/snap/db"
ALL_KEYS = {b"old", b"new", b"newer"}


def make_directories(folder, binary):
    """Return the directories of a member that was stopped, and of one whose file lacks the last two requests."""
    running, stopped, behind = folder / "running", folder / "stopped", folder / "behind"

    def start():
        return start_etcd(folder, binary=binary, data_dir=running)

    with start() as member, Client(member.endpoint, timeout=PATIENCE_SECONDS) as client:
        client.put("old", "1")
        client.delete("absent")  # it is in the log, and changes no key
    shutil.copytree(running, stopped)
    with start() as member, Client(member.endpoint, timeout=PATIENCE_SECONDS) as client:
        client.put("new", "1")
        client.put("newer", "1")
        client.get("newer")  # A single member of 3.5.1 answers a put before it writes its log. A read waits for that.
        member.kill()
    shutil.copy(stopped / DB, running / DB)  # as if it was killed before its next commit
    return stopped, running.rename(behind)


@pytest.fixture(scope="module")
def ours(tmp_path_factory):
    return make_directories(tmp_path_factory.mktemp("ours"), ours_binary("etcd"))


@pytest.fixture(scope="module")
def upstream(tmp_path_factory):
    return make_directories(tmp_path_factory.mktemp("upstream"), reference_binary("etcd"))


@pytest.fixture
def behind(ours, tmp_path):
    return shutil.copytree(ours[1], tmp_path / "my data")


def restore(source, tmp_path, **settings):
    return admin.restore(source, tmp_path / "new", admin.RestoreSettings(skip_hash_check=True, **settings))


def etcdutl(*words):
    done = subprocess.run([ours_binary("etcdutl"), *words], capture_output=True, text=True)
    assert done.returncode == 0, done.stderr
    return [line for line in done.stderr.splitlines() if line.startswith("Warning:")]


def keys_in(path):
    return set(Contents(path).entries())


def restore_with_loss(source, tmp_path, **settings):
    """Check that the restore fails without the setting, and leaves nothing. Return what it lacks with it."""
    with pytest.raises(admin.AdminError, match="writes are missing: .* pass accept_loss=True"):
        restore(source, tmp_path, **settings)
    assert not (tmp_path / "new").exists()
    return restore(source, tmp_path, accept_loss=True, **settings).missing


@pytest.mark.parametrize("kind", ["ours", "upstream"])
def test_a_restore_of_the_file_has_the_writes_of_the_log(kind, request, tmp_path):
    data = request.getfixturevalue(kind)[1]

    assert etcdutl("snapshot", "restore", data / DB, "--skip-hash-check", "--data-dir", tmp_path / "new") == []

    assert keys_in(tmp_path / "new" / DB) == ALL_KEYS


@pytest.mark.parametrize("kind", ["ours", "upstream"])
def test_nothing_is_missing_after_a_clean_stop_or_a_restore(kind, request, tmp_path):
    first = restore(request.getfixturevalue(kind)[0] / DB, tmp_path)
    second = restore(tmp_path / "new" / DB, tmp_path / "again")

    assert first.is_complete and second.is_complete


@pytest.mark.parametrize("name", ["db", "../snap/db", "to-file", "to-link", "to-snap/db", "to-snap/../snap/db"])
@pytest.mark.parametrize("is_elsewhere", [False, True])
def test_any_name_of_the_file(behind, tmp_path, monkeypatch, name, is_elsewhere):
    db = behind / DB
    if is_elsewhere:
        db.symlink_to(db.rename(tmp_path / "on-another-volume"))
    (tmp_path / "to-file").symlink_to(db)
    (tmp_path / "to-link").symlink_to("to-file")
    (tmp_path / "to-snap").symlink_to(db.parent)
    monkeypatch.chdir(tmp_path if name.startswith("to-") else db.parent)

    restore(name, tmp_path)

    assert keys_in(tmp_path / "new" / DB) == ALL_KEYS


@pytest.mark.parametrize("name", [DB, "."])
def test_a_separate_log_must_be_named(behind, tmp_path, name):
    wal = DataDir(behind).wal.rename(tmp_path / "wal")

    assert "the log is corrupt or lost" in restore_with_loss(behind / name, tmp_path / "unnamed")[0]
    assert restore(behind / name, tmp_path / "named", from_wal_dir=str(wal)).is_complete

    assert keys_in(tmp_path / "unnamed/new" / DB) == {b"old"}
    assert keys_in(tmp_path / "named/new" / DB) == ALL_KEYS


def test_a_snapshot_of_a_stopped_member_is_whole_or_not_written(behind, tmp_path):
    wal, saved = DataDir(behind).wal.rename(tmp_path / "wal"), tmp_path / "out/saved.db"
    saved.parent.mkdir()
    save = ["snapshot", "save", "--data-dir", behind, saved]

    failed = subprocess.run([ours_binary("etcdutl"), *save], capture_output=True, text=True)
    assert failed.returncode == 1 and "MISSING" in failed.stderr and "pass --accept-loss" in failed.stderr
    assert list(saved.parent.iterdir()) == []

    etcdutl(*save, "--accept-loss")
    assert keys_in(saved) == {b"old"}
    etcdutl(*save, "--wal-dir", wal)
    assert keys_in(saved) == ALL_KEYS


def log_unreadable(member):
    """File permissions would not stop root."""
    [segment] = (member / "wal").glob("*.wal")
    segment.unlink()
    os.mkdir(segment)


@pytest.mark.parametrize("inflict", [damage.log_lost, log_unreadable])
def test_a_log_that_cannot_be_read(behind, tmp_path, inflict):
    inflict(behind / "member")

    assert restore_with_loss(behind / DB, tmp_path)[0].startswith("what was written after")


def test_a_log_that_ends_before_the_file(ours, behind, tmp_path):
    start_etcd(tmp_path, binary=ours_binary("etcd"), data_dir=behind).stop()

    missing = restore_with_loss(behind / DB, tmp_path, from_wal_dir=str(DataDir(ours[0]).wal))

    assert any(text.startswith("what was written after") for text in missing)


def test_the_log_of_another_member_is_not_used(behind, upstream, tmp_path):
    shutil.copy(upstream[0] / DB, behind / DB)

    [missing] = restore_with_loss(behind / DB, tmp_path)

    assert "does not belong to the log" in missing
    assert keys_in(tmp_path / "new" / DB) == {b"old"}


def test_a_copy_of_the_file_needs_the_flag(behind, tmp_path):
    copy = shutil.copy(behind / DB, tmp_path / "copy")

    with pytest.raises(admin.AdminError, match="snapshot missing hash"):
        admin.restore(copy, tmp_path / "new")
    assert not restore(copy, tmp_path).is_complete


def test_the_file_of_a_running_member_is_refused(tmp_path):
    with (
        start_etcd(tmp_path, binary=ours_binary("etcd"), data_dir=tmp_path / "data"),
        pytest.raises(admin.AdminError, match="in use|locked"),
    ):
        restore(tmp_path / "data" / DB, tmp_path)


@pytest.mark.parametrize("command", ["snapshot status", "snapshot usage", "hashkv"])
def test_commands_that_describe_the_file(ours, behind, command):
    assert etcdutl(*command.split(), ours[0] / DB) == []
    [warning] = etcdutl(*command.split(), behind / DB)
    assert "lacks the last 2 requests" in warning
    words = shlex.split(warning.partition(" run: etcdutl ")[2])
    etcdutl(*words)
    assert keys_in(Path(words[-1], DB)) == ALL_KEYS
