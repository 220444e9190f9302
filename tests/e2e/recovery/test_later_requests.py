"""A command that gets `member/snap/db` says if the log beside it has writes that the file lacks."""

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
from tests.harness import start_etcd
from tests.ours import ours_binary
from tests.patience import PATIENCE_SECONDS
from tests.reference import reference_binary

DB = "member/snap/db"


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


def follow_advice(warning):
    """Run the command of a warning, and return the keys of its result."""
    words = shlex.split(warning.partition(": etcdutl ")[2])
    etcdutl(*words)
    return set(Contents(Path(words[-1], DB)).entries())


@pytest.mark.parametrize("kind", ["ours", "upstream"])
def test_the_command_of_the_warning_keeps_the_writes(kind, request, tmp_path):
    data = shutil.copytree(request.getfixturevalue(kind)[1], tmp_path / "my data")

    [warning] = etcdutl("snapshot", "restore", data / DB, "--skip-hash-check", "--data-dir", tmp_path / "new")

    assert "lacks the last 2 requests" in warning
    assert set(Contents(tmp_path / "new" / DB).entries()) == {b"old"}
    assert follow_advice(warning) == {b"old", b"new", b"newer"}


@pytest.mark.parametrize("kind", ["ours", "upstream"])
def test_no_warning_after_a_clean_stop_or_a_restore(kind, request, tmp_path, caplog):
    first = restore(request.getfixturevalue(kind)[0] / DB, tmp_path)
    second = restore(tmp_path / "new" / DB, tmp_path / "again")

    assert (first.missing, second.missing, caplog.messages) == ([], [], [])
    assert first.is_complete or kind == "upstream"  # whose file has no hash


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

    [warning] = restore(name, tmp_path).missing

    assert f"restore '{behind}' " in warning


def test_a_separate_log(behind, tmp_path, caplog):
    wal = DataDir(behind).wal.rename(tmp_path / "wal")

    unnamed = restore(behind / DB, tmp_path / "unnamed")
    named = restore(behind / DB, tmp_path / "named", from_wal_dir=str(wal))

    assert caplog.messages == unnamed.uncertain + named.missing
    assert "has no log" in unnamed.uncertain[0] and "--from-wal-dir" in unnamed.uncertain[0]
    assert follow_advice(named.missing[0]) == {b"old", b"new", b"newer"}


def log_unreadable(member):
    """File permissions would not stop root."""
    [segment] = (member / "wal").glob("*.wal")
    segment.unlink()
    os.mkdir(segment)


@pytest.mark.parametrize("inflict", [damage.log_lost, damage.log_begins_with_noise, log_unreadable])
def test_a_log_that_cannot_be_read(behind, tmp_path, inflict):
    inflict(behind / "member")

    report = restore(behind / DB, tmp_path)

    [warning] = report.uncertain
    assert warning.startswith("cannot tell whether") and not report.missing


def test_a_log_that_ends_before_the_file(ours, behind, tmp_path):
    start_etcd(tmp_path, binary=ours_binary("etcd"), data_dir=behind).stop()
    old_wal = DataDir(ours[0]).wal

    [warning] = restore(behind / DB, tmp_path, from_wal_dir=str(old_wal)).uncertain

    assert "is older than the file" in warning


def test_the_log_of_another_member_gets_no_advice(behind, upstream, tmp_path):
    shutil.copy(upstream[0] / DB, behind / DB)

    report = restore(behind / DB, tmp_path)

    assert "does not belong to the log" in report.uncertain[0] and "etcdutl" not in report.uncertain[0]
    assert not report.missing


def test_the_file_of_a_running_member_is_refused(tmp_path):
    with (
        start_etcd(tmp_path, binary=ours_binary("etcd"), data_dir=tmp_path / "data"),
        pytest.raises(admin.AdminError, match="in use|locked"),
    ):
        restore(tmp_path / "data" / DB, tmp_path)


@pytest.mark.parametrize("command", ["snapshot status", "snapshot usage", "hashkv"])
def test_commands_that_describe_the_file(ours, command):
    stopped, behind = ours
    assert etcdutl(*command.split(), stopped / DB) == []
    [warning] = etcdutl(*command.split(), behind / DB)
    assert "lacks the last 2 requests" in warning
