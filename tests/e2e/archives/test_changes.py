"""Backups that keep running while their folder, their disk, their certificates or the cluster's alarms change."""

import os
import pty
import subprocess
from contextlib import contextmanager
from types import SimpleNamespace

import pytest
from cryptography.hazmat.primitives import serialization

from etcdkit import Client
from etcdkit.admin import AdminError, BackupSettings, save_archives
from etcdkit.admin.access import ClientAccess
from etcdkit.admin.archive.folder import archive_name, list_archives
from etcdkit.admin.archive.lineage import read_histories
from etcdkit.admin.backup.folder import BackupFolder
from etcdkit.admin.backup.saver import METRICS_NAME
from etcdkit.client.rpc import method
from etcdkit.pb import rpc_pb2 as rpc
from tests.e2e.archives.archiver import Archiver
from tests.e2e.archives.model import now_ms
from tests.e2e.archives.reading import metrics, restore
from tests.support.certificates import Authority
from tests.support.harness import clean_environment, free_port
from tests.support.harness_cluster import start_etcd_cluster
from tests.support.ours import ours_binary
from tests.support.patience import PATIENCE_SECONDS, wait_until
from tests.support.reference import reference_binary
from tests.support.small_disk import MIB, small_disk

pytestmark = pytest.mark.slow(order=4)

both_kinds = pytest.mark.parametrize("kind", [[], ["--incremental"]], ids=["full", "incremental"])
OFTEN = "--every=300ms"
HASTY = "--dial-timeout=2s", "--command-timeout=2s"

on_both = pytest.mark.parametrize("binary", [reference_binary("etcd"), ours_binary("etcd")], ids=["upstream", "ours"])


@pytest.fixture(scope="module")
def cluster(tmp_path_factory):
    folder = tmp_path_factory.mktemp("cluster")
    with start_etcd_cluster(folder, 1, binaries=[ours_binary("etcd")], tls=True, password="secret") as cluster:
        yield cluster


@contextmanager
def service(cluster, folder, *flags, endpoints=None):
    archiver = Archiver(endpoints or cluster.endpoints, folder, [*cluster.ctl_flags, *flags])
    try:
        yield archiver
    finally:
        archiver.process.kill()
        archiver.wait()


def wait_for(archiver, text, count=1):
    wait_until(lambda: archiver.printed.count(text) >= count, lambda: f"{text!r} in {archiver.printed}")


def wait_for_health(folder, value):
    wait_until(lambda: metrics(folder)["last_attempt_successful"] == value, ignoring=(FileNotFoundError, KeyError))


def put_and_wait(cluster, folder, value):
    with cluster.client() as client:
        revision = client.kv.put(b"key", value).header.revision
    wait_until(lambda: any(it.revision == revision for it in list_archives(folder)), ignoring=FileNotFoundError)


@both_kinds
def test_a_folder_that_is_gone_is_made_and_locked_again(kind, cluster, tmp_path):
    folder = tmp_path / "share/archives"
    with service(cluster, folder, OFTEN, *kind) as archiver:
        wait_for(archiver, "saved", 2)
        assert "lost mount" not in archiver.printed

        folder.parent.rename(tmp_path / "aside")
        put_and_wait(cluster, folder, b"new")

        wait_for_health(folder, 1)
        with pytest.raises(AdminError, match="another backup"):
            BackupFolder(folder)
        BackupFolder(tmp_path / "aside/archives").close()
    assert archiver.printed.count("may be a lost mount") == 1
    assert restore(folder, "--revision=0") == {"key": "new"}


@both_kinds
def test_a_folder_that_returns_is_continued(kind, cluster, tmp_path):
    mount = tmp_path / "mount"

    def switch(name):
        (tmp_path / name).mkdir(exist_ok=True)
        (tmp_path / "next").symlink_to(name)
        os.replace(tmp_path / "next", mount)

    switch("volume")
    with service(cluster, mount, OFTEN, *kind):
        for number, name in enumerate(("volume", "below", "volume")):
            switch(name)
            put_and_wait(cluster, mount, b"%d" % number)
    assert len(read_histories(mount)) == 1
    assert restore(mount, "--revision=0") == {"key": "2"}


@both_kinds
def test_the_metrics_show_a_full_disk_and_its_end(kind, cluster, tmp_path):
    with small_disk(tmp_path / "disk", 32 * MIB) as disk:
        folder = disk.path / "archives"
        with service(cluster, folder, OFTEN, *kind) as archiver:
            wait_for_health(folder, 1)
        BackupFolder(folder).close()  # Unfinished files would make room.
        disk.leave_free(0)
        with service(cluster, folder, OFTEN, *kind) as archiver:
            wait_for(archiver, "space left on device")
            wait_for_health(folder, 0)
            disk.leave_free(16 * MIB)
            wait_for_health(folder, 1)


def test_a_metrics_file_elsewhere_shows_a_restart_and_a_lost_folder(cluster, tmp_path):
    folder, elsewhere = tmp_path / "archives", f"--metrics-file={tmp_path / METRICS_NAME}"
    with service(cluster, folder, "--every=1h"):
        wait_for_health(folder, 1)
    labelled = tmp_path / METRICS_NAME
    with service(cluster, folder, "--every=2h", elsewhere):
        wait_for_health(tmp_path, 1)
    assert (metrics(tmp_path)["archives"], metrics(tmp_path)["period_seconds"]) == (1, 7200)
    assert f'etcd_backup_archives{{directory="{folder}"}} 1' in labelled.read_text()

    folder.rename(tmp_path / "aside")
    with service(cluster, folder, elsewhere) as once:
        wait_for(once, "may be a lost mount")

    (tmp_path / "file").touch()
    with service(cluster, tmp_path / "file/archives", elsewhere) as once:
        assert once.wait() == 6 and metrics(tmp_path)["last_attempt_successful"] == 0
    assert f'{{directory="{tmp_path}/file/archives"}}' in labelled.read_text()


def test_a_name_from_the_future_is_reported_and_delays_no_backup(cluster, tmp_path):
    with service(cluster, tmp_path, "--every=1h") as archiver:
        wait_for_health(tmp_path, 1)
    assert "clock" not in archiver.printed
    (first,), future_ms = list_archives(tmp_path), now_ms() + 86_400_000
    os.utime(first.path, (future_ms / 1000, future_ms / 1000))
    first.path.rename(tmp_path / archive_name(future_ms, None, first.revision))

    with service(cluster, tmp_path, "--every=1h") as archiver:
        wait_for(archiver, "is named ahead of the clock")


@both_kinds
def test_an_error_names_its_cause(kind, cluster, tmp_path):
    with service(cluster, tmp_path, OFTEN) as archiver:
        wait_for(archiver, "saved")
    stranger = f"--cacert={Authority(tmp_path, 'stranger').cert}"
    # The member that is down comes last, and must not hide the cause.
    endpoints = f"{cluster.endpoints},https://127.0.0.1:{free_port()}"
    for flags, cause in (
        ([stranger], "certificate"),
        ([stranger, "--user="], "certificate"),
        ([f"--cacert={tmp_path}/missing"], "missing: no such file"),
        (["--user=root:wrong"], "invalid user ID or password"),
    ):
        with service(cluster, tmp_path, OFTEN, *kind, *HASTY, *flags, endpoints=endpoints) as archiver:
            wait_for(archiver, cause)
        assert "quorum" not in next(line for line in archiver.printed.splitlines() if cause in line)


@on_both
@pytest.mark.parametrize("password", ["", "secret"])
def test_the_hint_about_the_quorum_needs_a_member_that_answers(binary, password, tmp_path):
    with start_etcd_cluster(tmp_path, 2, binaries=[binary] * 2, password=password) as cluster:
        last, lost = cluster.members
        lost.kill()
        with service(cluster, tmp_path / "a", OFTEN, *HASTY, endpoints=last.endpoint) as archiver:
            wait_for(archiver, "without a quorum")
        with last.running.paused(), service(cluster, tmp_path / "a", OFTEN, *HASTY) as archiver:
            wait_for(archiver, "connection refused")
        assert "quorum" not in archiver.printed
        last.kill()


def test_a_passphrase_is_asked_for_once_and_a_pipe_is_read_once(cluster, tmp_path):
    pair = cluster.tls.authority.issue("client")
    key = serialization.load_pem_private_key(pair.key.read_bytes(), None)
    protection = serialization.BestAvailableEncryption(b"phrase")
    pair.key.write_bytes(key.private_bytes(serialization.Encoding.PEM, serialization.PrivateFormat.PKCS8, protection))
    ctl = [ours_binary("etcdctl"), f"--endpoints={cluster.endpoints}", *cluster.ctl_flags, "snapshot", "save", OFTEN]
    keyboard, terminal = pty.openpty()
    pipe, writing = os.pipe()
    os.write(writing, cluster.tls.authority.cert.read_bytes())
    os.close(writing)
    log = tmp_path / "log"
    for flags in ([f"--cert={pair.cert}", f"--key={pair.key}"], [f"--cacert=/dev/fd/{pipe}"]):
        with log.open("w") as output:
            files = {"stdin": terminal, "stdout": output, "stderr": output, "pass_fds": [pipe]}
            process = subprocess.Popen(
                [*ctl, *flags, tmp_path], env=clean_environment(), start_new_session=True, **files
            )

        def has_saved():
            os.write(keyboard, b"phrase\n")  # A prompt discards earlier input.
            return log.read_text().count("Snapshot saved") >= 3

        try:
            wait_until(has_saved, log.read_text, needs=process, pause_seconds=0.5)
        finally:
            process.kill()
            process.wait()
        assert log.read_text().count("Password of") == (f"--key={pair.key}" in flags)
    for descriptor in (keyboard, terminal, pipe):
        os.close(descriptor)


@both_kinds
def test_backups_go_on_with_the_last_good_tls_file(kind, cluster, tmp_path):
    trusted, folder = tmp_path / "ca.crt", tmp_path / "archives"
    trusted.write_bytes(cluster.tls.authority.cert.read_bytes())
    with service(cluster, folder, OFTEN, "--full-every=300ms", f"--cacert={trusted}", *kind) as archiver:
        wait_for(archiver, "saved")

        trusted.unlink()

        wait_for(archiver, str(trusted))
        assert "the last good one stays in use" in archiver.printed
        put_and_wait(cluster, folder, b"without the file")


def test_a_program_may_bring_its_own_access(cluster, tmp_path):
    access = SimpleNamespace(
        endpoints=[cluster.endpoints],
        dial_seconds=PATIENCE_SECONDS,
        command_seconds=PATIENCE_SECONDS,
        new_client=lambda endpoints: cluster.client(),
        make_async_client=pytest.fail,
        ssl_context=lambda: None,
    )
    for _ in range(2):
        archives = save_archives(access, tmp_path, BackupSettings(incremental=True))
    assert [archive.is_full for archive in archives] == [True, False]


def test_a_backup_needs_no_connection_that_was_idle_during_its_download(cluster, tmp_path):
    """A firewall or a load balancer may drop such a connection silently."""

    def new_client(endpoints):
        for idle in clients:
            idle.interrupt()
        clients.append(cluster.client())
        return clients[-1]

    clients = []
    access = ClientAccess(Client(cluster.endpoints))
    access.new_client = new_client
    assert len(save_archives(access, tmp_path)) == 1


def test_a_backup_writes_nothing_to_the_cluster(tmp_path):
    """A write would end a member whose disk is full."""
    with start_etcd_cluster(tmp_path, 1, binaries=[ours_binary("etcd")]) as cluster, cluster.client() as client:

        def count_entries(folder):
            before = client.maintenance.status().raftIndex
            for _ in ("full", "incremental"):
                assert Archiver(cluster.endpoints, folder, ["--incremental"]).wait() == 0
            return client.maintenance.status().raftIndex - before

        # A new member writes a few entries itself.
        assert any(count_entries(tmp_path / name) == 0 for name in "abcd")


def set_alarm(cluster, member_id, alarm=rpc.CORRUPT):
    with cluster.client() as client:
        request = rpc.AlarmRequest(action=rpc.AlarmRequest.ACTIVATE, memberID=member_id, alarm=alarm)
        client.call(method.MAINTENANCE_ALARM, request)


@on_both
@both_kinds
def test_a_corrupt_alarm_keeps_the_archives_until_it_is_disarmed(kind, binary, tmp_path):
    folder, flags = tmp_path / "archives", [OFTEN, "--full-every=300ms", "--keep=1", *kind]
    with start_etcd_cluster(tmp_path, 1, binaries=[binary]) as cluster:
        set_alarm(cluster, 0xBAD, rpc.NOSPACE)  # This one stops no backup.
        with service(cluster, folder, OFTEN) as archiver:
            wait_for(archiver, "saved", 2)
        good = list_archives(folder)
        cluster.ctl("alarm", "disarm")
        cluster.ctl("put", "key", "last before the alarm")
        set_alarm(cluster, 0xBAD)

        with service(cluster, folder, *flags) as archiver:
            wait_for(archiver, "CORRUPT alarm for member bad", 3)
            assert [archive for archive in list_archives(folder) if archive.is_full] == good
            wait_for_health(folder, 0)
            if kind:
                assert restore(folder, "--revision=0") == {"key": "last before the alarm"}

            cluster.ctl("alarm", "disarm")
            put_and_wait(cluster, folder, b"after")
            wait_until(lambda: not good[-1].path.exists())
            wait_for_health(folder, 1)
    assert [history.number for history in read_histories(folder)] == [1]


@on_both
def test_the_archiver_does_not_follow_a_member_that_an_alarm_names(binary, tmp_path):
    folder = tmp_path / "archives"
    with start_etcd_cluster(tmp_path, 1, binaries=[binary]) as cluster:
        assert Archiver(cluster.endpoints, folder, ["--incremental"]).wait() == 0
        cluster.ctl("put", "key", "doubtful")
        set_alarm(cluster, cluster.member_ids()["m0"])
        once = Archiver(cluster.endpoints, folder, ["--incremental"])
        assert once.wait() == 1 and "CORRUPT alarm" in once.printed
    assert len(list_archives(folder)) == 1
