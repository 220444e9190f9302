"""The archiver on a bad day: an emptied cluster, an upload that fails, a folder of an older version."""

import os
import shutil
import signal
import tarfile
import time
from pathlib import Path

import pytest

from etcdkit.admin.archive.folder import archive_name, is_pending, list_archives
from etcdkit.admin.archive.lineage import read_histories
from etcdkit.admin.archive.timeline import format_time
from etcdkit.admin.backup.saver import METRICS_NAME
from etcdkit.cli.common.exits import Exit
from etcdkit.cli.etcdutl.main import run
from etcdkit.client.rpc.client import RpcClient
from etcdkit.testing import EtcdCluster, EtcdServer
from tests.e2e.archives.archiver import Archiver
from tests.e2e.archives.model import now_ms
from tests.e2e.archives.reading import metrics, restore
from tests.support.patience import PATIENCE_SECONDS, wait_until

pytestmark = pytest.mark.slow(order=4)

# Folders that the release wrote with `snapshot save --incremental`:
#   empty      two archives of a cluster without any write
#   plain      config=good; then config=bad and lock=x
#   restored   the same; then a restore to revision 2 and new0 to new4, which it noticed; then last=x
#   mixed      the same with lock deleted before the restore, which it did not notice, and without last
RELEASED = Path(__file__).parent / "etcdkit-0.1.0.tar.xz"


@pytest.fixture
def server(tmp_path):
    with EtcdServer(flags=[f"--data-dir={tmp_path}/etcd.etcd"]) as server:
        yield server


@pytest.fixture
def released(tmp_path):
    with tarfile.open(RELEASED) as folders:
        folders.extractall(tmp_path, filter="tar")
    return tmp_path


@pytest.fixture
def start(server):
    """Starts archivers that stay, and ends them after the test."""
    started = []

    def start_one(folder, *flags):
        started.append(Archiver(server.endpoint, folder, flags))
        return started[-1]

    yield start_one
    for archiver in started:
        archiver.process.kill()
        archiver.process.join()


def put(server, *pairs):
    with server.client(timeout=PATIENCE_SECONDS) as client:
        return [client.put(*pair.split("=")) for pair in pairs][-1]


def save(server, folder, *flags, code=0):
    archiver = Archiver(server.endpoint, folder, flags)
    assert archiver.wait() == code, archiver.printed
    return archiver.printed


def empty(server, tmp_path):
    server.kill()
    shutil.rmtree(tmp_path / "etcd.etcd")
    server.start()


@pytest.mark.parametrize("flags", [[], ["--incremental"]], ids=["full", "incremental"])
def test_an_emptied_cluster_pushes_nothing_out(flags, server, tmp_path, capfd):
    folder = tmp_path / "archives"
    for value in "12":
        put(server, f"key=old{value}")
        save(server, folder, "--keep=2", *flags)
    old = list_archives(folder)
    empty(server, tmp_path)

    printed = [save(server, folder, "--keep=2", *flags) for _ in range(3)]
    put(server, "key=new")
    save(server, folder, "--keep=2", *flags)

    assert ["timeline 1 has ended" in text for text in printed] == [True, False, False]
    assert list_archives(folder)[:2] == old and metrics(folder)["history"] == 2
    run(["snapshot", "ls", str(folder)])
    first, second = capfd.readouterr().out.splitlines()
    assert first.startswith("history 1 (ended): revisions 2 to 3, ") and second.startswith("history 2 (newest): ")
    with pytest.raises(Exit, match=r"can mean 2 timelines; choose with --history:\n  history 1 .*\n  history 2 "):
        restore(folder, "--revision=2")
    assert restore(folder, "--revision=2", "--history=1") == {"key": "old1"}
    assert restore(folder, "--history=2") == {"key": "new"}
    assert restore(folder, "--revision=3") == {"key": "old2"}


def test_a_look_into_an_incremental_archive_says_that_it_lacks_keys(server, tmp_path, capfd):
    folder = tmp_path / "archives"
    for pair in ("old=1", "new=2"):
        put(server, pair)
        save(server, folder, "--incremental")
    full, incremental = (str(archive.path) for archive in list_archives(folder))

    for words, warnings in ((["ls", full], 0), (["get", incremental, "new"], 1)):
        run(["snapshot", *words])
        assert capfd.readouterr().err.count("is incremental") == warnings
    for pair in ((full, incremental), (incremental, full)):
        with pytest.raises(Exit, match="is incremental"):
            run(["snapshot", "diff", *pair])
    with pytest.raises(Exit, match="this is a directory"):
        run(["snapshot", "get", str(folder), "old"])


def test_the_service_saves_the_last_writes_and_makes_no_hasty_archive(server, start, tmp_path):
    folder = tmp_path / "archives"
    service = start(folder, "--incremental", "--every=1h", "--keep=1")
    wait_until(lambda: "saved" in service.printed)
    revision = put(server, "key=precious")
    journal = folder / "times.journal"
    wait_until(lambda: journal.exists() and f" {revision}\n" in journal.read_text())
    moment = format_time(now_ms())
    with pytest.raises(Exit, match=r"(?s)do not cover .*timeline 1 covers .*when it is stopped"):
        restore(folder, f"--at={moment}")

    empty(server, tmp_path)
    wait_until(lambda: "The next archive is full: revision 2" in service.printed)
    service.signal(signal.SIGTERM)

    assert service.wait() == 1 and "may be in no archive" in service.printed
    assert [archive.is_full for archive in list_archives(folder)] == [True, False]
    assert restore(folder, "--history=1") == {"key": "precious"}


def test_a_stopped_service_covers_all_before_the_signal(server, start, tmp_path, capfd):
    folder = tmp_path / "archives"
    service = start(folder, "--incremental", "--every=1h")
    revision = put(server, "key=precious")
    journal = folder / "times.journal"
    wait_until(lambda: journal.exists() and journal.read_text().count(f" {revision}\n") > 1)
    moment = format_time(now_ms())
    service.signal(signal.SIGTERM)
    assert service.wait() == 0

    assert restore(folder, f"--at={moment}") == {"key": "precious"}
    assert "Warning" not in capfd.readouterr().err


def test_a_service_that_is_stopped_without_a_member_fails(server, start, tmp_path):
    # A read that is under way when the member dies is repeated until its time is over.
    hasty = "--dial-timeout=200ms", "--command-timeout=3s"
    service = start(tmp_path / "archives", "--incremental", "--every=1h", *hasty)
    wait_until(lambda: "saved" in service.printed)
    server.kill()
    service.signal(signal.SIGTERM)
    assert service.wait() == 1 and "may be in no archive" in service.printed


def test_an_offline_stop_can_be_allowed(server, start, tmp_path):
    folder = tmp_path / "archives"
    service = start(folder, "--incremental", "--every=1h", "--allow-offline-stop")
    wait_until(lambda: "saved" in service.printed)
    revision = put(server, "key=precious")
    wait_until(lambda: f" {revision}\n" in (folder / "times.journal").read_text(), ignoring=FileNotFoundError)
    server.kill()
    service.signal(signal.SIGTERM)

    assert service.wait() == 0 and f"stopped at revision {revision}," in service.printed
    assert restore(folder, "--revision=0") == {"key": "precious"}


def test_the_archiver_waits_for_the_limits_of_a_member(tmp_path):
    """The second page of its comparison is refused for longer than its timeout."""
    with EtcdServer(flags=["--client-limit-bytes=300000"]) as server:
        with server.target.rpc_client(command_timeout=PATIENCE_SECONDS) as client:
            client.kv.put(b"large", b"x" * 1_100_000)
            client.kv.put(b"next page", b"")
        save(server, tmp_path, "--incremental")
        revision = put(server, "key=value")
        save(server, tmp_path, "--incremental", "--command-timeout=2s")
    assert list_archives(tmp_path)[-1][1:3] == (3, revision)


def test_missing_files_are_noticed(server, tmp_path, capfd):
    folder = tmp_path / "archives"
    for number in range(4):
        put(server, f"key={number}")
        save(server, folder, "--incremental")
    names = [archive.path.name for archive in list_archives(folder)]

    for at, text in ((0, "full archive of timeline 1 is"), (1, "revisions 3 to 3 are"), (3, f"{names[3]} is")):
        copy = shutil.copytree(folder, tmp_path / f"without-{at}", ignore=shutil.ignore_patterns(names[at]))
        with pytest.raises(Exit, match=f"{text} missing"):
            run(["snapshot", "verify", str(copy)])
        run(["snapshot", "ls", str(copy)])
        assert f"{text} missing" in capfd.readouterr().err
    with pytest.raises(Exit, match=f"{names[3]} is missing.* pass --revision=4"):
        restore(copy, "--revision=0")
    assert restore(copy, "--revision=4") == {"key": "2"}

    save(server, folder, "--keep=2")
    (folder / names[0]).unlink()  # as if retention was interrupted
    assert run(["snapshot", "verify", str(folder)]) == 0
    save(server, folder, "--keep=1")
    assert run(["snapshot", "verify", str(folder)]) == 0


def test_the_service_replaces_a_full_archive_that_was_deleted(server, start, tmp_path):
    service = start(tmp_path, "--incremental", "--every=100ms")
    wait_until(lambda: service.printed.count("saved") >= 2)
    list_archives(tmp_path)[0].path.unlink()
    wait_until(lambda: any(archive.is_full for archive in list_archives(tmp_path)))


def test_a_metrics_file_that_fails_makes_no_more_archives(server, start, tmp_path):
    service = start(tmp_path, "--every=300ms", f"--metrics-file={tmp_path}/missing/x.prom")
    wait_until(lambda: service.printed.count("cannot write") >= 2)
    first, second = list_archives(tmp_path)[:2]
    assert second.time_ms - first.time_ms >= 300


def test_full_archives_go_on_after_the_clock_was_set_back(server, tmp_path):
    folder = tmp_path / "archives"
    save(server, folder, "--incremental")
    future = time.time() + 365 * 86400
    moved = list_archives(folder)[0].path.rename(folder / archive_name(int(future * 1000), None, 1))
    os.utime(moved, (future, future))

    for _ in range(2):
        save(server, folder, "--incremental")

    assert [archive.is_full for archive in list_archives(folder)] == [True, False, True, False]
    assert metrics(folder)["newest_timestamp_seconds"] < future - 86400, "or no alert on its age could fire"


def write_uploader(folder):
    """Return a program that copies archives into `remote`, if that folder exists."""
    program = folder / "up load; true"
    program.write_text(f'#!/bin/sh\n[ $# = 1 ] && cp "$1" "{folder}/remote/"\n')
    program.chmod(0o755)
    return f"--after-save={program}"


def test_an_archive_stays_until_it_is_uploaded(server, tmp_path):
    folder, flags = tmp_path / "my $archives", ["--keep=1", write_uploader(tmp_path)]
    for value in "12":
        put(server, f"key={value}")
        assert "exit status 1; the archive is kept" in save(server, folder, *flags, code=1)
    assert (metrics(folder)["last_attempt_successful"], metrics(folder)["archives_pending"]) == (0, 2)
    assert "no such file" in save(server, folder, "--keep=1", f"--after-save={tmp_path}/missing", code=1)
    save(server, folder, "--keep=1")
    assert [is_pending(archive) for archive in list_archives(folder)] == [True, True, True, False]

    (tmp_path / "remote").mkdir()
    save(server, folder, *flags)

    assert len(list_archives(tmp_path / "remote")) == 4 and len(list_archives(folder)) == 1
    assert (metrics(folder)["last_attempt_successful"], metrics(folder)["archives_pending"]) == (1, 0)
    assert restore(tmp_path / "remote", "--revision=2") == {"key": "1"}


@pytest.mark.parametrize("is_mended", [False, True])
def test_the_service_goes_on_after_a_failed_upload(is_mended, server, start, tmp_path):
    folder = tmp_path / "archives"
    service = start(folder, "--incremental", "--every=200ms", write_uploader(tmp_path))
    wait_until(lambda: service.printed.count("the archive is kept") >= 2)
    assert metrics(folder)["last_attempt_successful"] == 0
    if is_mended:
        (tmp_path / "remote").mkdir()
        wait_until(lambda: metrics(folder)["last_attempt_successful"])
    put(server, "key=value")
    service.signal(signal.SIGTERM)

    assert service.wait() == (0 if is_mended else 1)
    assert restore(tmp_path / "remote" if is_mended else folder, "--revision=2") == {"key": "value"}


def test_a_collector_can_read_the_metrics_and_nothing_else(server, tmp_path):
    folder = tmp_path / "archives"
    assert "Warning" not in "".join(save(server, folder, "--incremental") for _ in range(2))
    assert folder.stat().st_mode & 0o777 == 0o755
    assert [path.name for path in folder.iterdir() if path.stat().st_mode & 0o077] == [METRICS_NAME]

    folder.chmod(0o700)
    assert "a collector that runs as another user cannot read" in save(server, folder, "--keep=1")
    save(server, tmp_path / "private", f"--metrics-file={tmp_path}/x.prom")
    assert folder.stat().st_mode & 0o077 == (tmp_path / "private").stat().st_mode & 0o077 == 0


def test_it_works_with_tls_and_a_password(tmp_path):
    with EtcdServer(tls=True, root_password="secret") as server:
        flags = ["--incremental", f"--cacert={server.ca}", "--user=root:secret"]
        for value in "12":
            put(server, f"key={value}")
            save(server, tmp_path / "archives", *flags)
    assert [archive.is_full for archive in list_archives(tmp_path / "archives")] == [True, False]
    assert restore(tmp_path / "archives", "--revision=0") == {"key": "2"}


def test_the_service_changes_to_a_member_that_answers(tmp_path):
    folder = tmp_path / "archives"
    with EtcdCluster() as cluster:
        endpoints = ",".join(cluster.endpoints)
        service = Archiver(endpoints, folder, ["--incremental", "--every=200ms"])
        try:
            wait_until(lambda: service.printed.count("saved") >= 2)
            cluster.members[0].kill()
            with RpcClient([cluster.leader().endpoint], command_timeout=PATIENCE_SECONDS) as client:
                revision = client.kv.put(b"key", b"value").header.revision
            wait_until(lambda: list_archives(folder)[-1].revision == revision)
        finally:
            service.signal(signal.SIGKILL)
            service.wait()
    assert sum(archive.is_full for archive in list_archives(folder)) == 1
    assert restore(folder, "--revision=0") == {"key": "value"}


def test_folders_of_the_release_are_read(released, capfd):
    assert [len(history.archives) for history in read_histories(released / "restored")] == [2, 2]
    assert run(["snapshot", "verify", *(str(released / name) for name in ("plain", "empty", "restored", "mixed"))]) == 0
    assert restore(released / "empty", "--revision=1") == {}
    assert restore(released / "restored", "--revision=4", "--history=1") == {"config": "bad", "lock": "x"}
    assert restore(released / "restored", "--revision=8")["config"] == "good"
    with pytest.raises(Exit, match="can mean 2 timelines"):
        restore(released / "restored", "--revision=4")
    capfd.readouterr()

    restore(released / "mixed", "--revision=7")
    assert "they may mix two timelines" in capfd.readouterr().err


@pytest.mark.parametrize(("name", "histories"), [("plain", 1), ("empty", 1), ("restored", 3), ("mixed", 2)])
def test_folders_of_the_release_are_continued_or_closed(name, histories, server, released):
    folder, old = released / name, list_archives(released / name)
    put(server, "config=good", "config=bad", "lock=x", *(f"more={number}" for number in range(5)))

    save(server, folder, "--incremental", "--keep=7", "--full-every=1000000h")

    assert list_archives(folder)[:-1] == old and len(read_histories(folder)) == histories
    assert list_archives(folder)[-1].is_full == (histories > 1)
    assert restore(folder, "--revision=9") == {"config": "bad", "lock": "x", "more": "4"}
