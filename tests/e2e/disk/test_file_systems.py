"""A member on a disk of its own for the log, and on file systems that lack what it needs."""

import os
import subprocess

import pytest

from benchmarks.member_urls import member_flags
from tests.support.harness import clean_environment, free_port
from tests.support.harness_cluster import start_etcd_cluster
from tests.support.ours import ours_binary
from tests.support.patience import PATIENCE_SECONDS
from tests.support.small_disk import MIB, small_disk
from tests.support.syscall_filter import filtered

pytestmark = pytest.mark.slow


def start_with_wal_dir(folder, wal_dir):
    return start_etcd_cluster(folder, 1, binaries=[ours_binary("etcd")], flags=[f"--wal-dir={wal_dir}"])


def test_the_wal_dir_may_be_a_mount_point(tmp_path):
    with small_disk(tmp_path / "disk", 200 * MIB) as disk:
        (disk.path / "lost+found").mkdir()
        with start_with_wal_dir(tmp_path, disk.path) as cluster:
            cluster.ctl("put", "key", "value")
            cluster.members[0].kill()
            cluster.members[0].start()
            assert cluster.ctl("get", "key") == "key\nvalue\n"
        assert list(disk.path.glob("*.wal"))


@pytest.mark.needs("namespaces")
@pytest.mark.parametrize("mount", ["mount -t tmpfs tmpfs", "mkdir source && mount --bind source"], ids=["disk", "bind"])
def test_a_restore_may_write_its_log_to_an_empty_mount_point(tmp_path, mount):
    with start_with_wal_dir(tmp_path, tmp_path / "wal") as cluster:
        cluster.ctl("snapshot", "save", str(tmp_path / "saved.db"))
    restore = f"{ours_binary('etcdutl')} snapshot restore saved.db --wal-dir=disk --data-dir"
    script = f"{mount} disk && mkdir disk/lost+found && {restore} a && ls disk && ! {restore} b"
    (tmp_path / "a disk").mkdir()
    (tmp_path / "disk").symlink_to("a disk")
    command = ["unshare", "--user", "--map-root-user", "--mount", "sh", "-c", script]
    done = subprocess.run(command, cwd=tmp_path, capture_output=True, text=True, timeout=PATIENCE_SECONDS)
    assert done.returncode == 0 and ".wal" in done.stdout and 'wal-dir "disk" exists' in done.stderr


@pytest.mark.parametrize("is_new", [True, False])
@pytest.mark.parametrize(("call", "cause"), [("flock", "supports file locks"), ("shared_mapping", "(mmap)")])
def test_what_the_file_system_lacks_is_named(tmp_path, call, cause, is_new):
    data_dir = tmp_path / "data"
    if not is_new:
        with start_with_wal_dir(tmp_path, "") as cluster:
            data_dir = cluster.members[0].data_dir
    client_url, peer_url = (f"http://127.0.0.1:{free_port()}" for _ in range(2))
    flags = member_flags("a", data_dir, client_url, peer_url, f"a={peer_url}")
    command = [*filtered("lack", [call]), os.fspath(ours_binary("etcd")), *flags]

    done = subprocess.run(command, env=clean_environment(), capture_output=True, text=True, timeout=PATIENCE_SECONDS)

    assert done.returncode != 0 and cause in done.stderr and "in use" not in done.stderr
