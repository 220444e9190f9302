"""A call that only tunes something, and a file of /proc, never cost a start or a backup."""

import platform
import shlex
import shutil
import subprocess
import sys
from pathlib import Path

import pytest

from etcdkit.cli.etcd.process import set_process_name
from tests.support.harness import read_page, start_etcd
from tests.support.harness_cluster import STEADY_FLAG, start_etcd_cluster
from tests.support.ours import ours_binary
from tests.support.patience import PATIENCE_SECONDS, wait_until
from tests.support.syscall_filter import CALLS, filtered

pytestmark = pytest.mark.slow

# The calls of systemd's group @resources that change a priority or a limit.
RESOURCES = "setpriority setrlimit ioprio_set sched_setaffinity sched_setattr sched_setparam sched_setscheduler".split()
# A member needs locks and shared mappings.
TUNING = [call for call in CALLS if call not in ("flock", "shared_mapping")]
HIDE_PROC = 'mount -t tmpfs none /proc && mount -t tmpfs none /sys && exec "$@"'
HOSTS = {
    "resources kill": lambda: filtered("kill", RESOURCES),
    "all tuning refused": lambda: ["env", "PYTHON_CPU_COUNT=2", *filtered("refuse", TUNING)],
    "no proc": lambda: ["unshare", "--user", "--map-root-user", "--mount", "sh", "-c", HIDE_PROC, "sh"],
}


@pytest.mark.parametrize(
    "host", ["resources kill", "all tuning refused", pytest.param("no proc", marks=pytest.mark.needs("namespaces"))]
)
def test_members_start_join_by_snapshot_and_are_backed_up(host, tmp_path):
    launcher = HOSTS[host]()
    etcd = tmp_path / "etcd"
    etcd.write_text(f'#!/bin/sh\nexec {shlex.join([*launcher, str(ours_binary("etcd"))])} "$@"\n')
    etcd.chmod(0o755)
    etcdctl = [*launcher, str(ours_binary("etcdctl")), f"--command-timeout={PATIENCE_SECONDS}s"]
    flags = ["--snapshot-count=2", "--experimental-snapshot-catchup-entries=1"]

    with start_etcd_cluster(tmp_path, 1, binaries=[etcd], flags=flags, steady=True) as cluster:
        with cluster.client() as client:
            for number in range(10):
                client.kv.put(b"key", b"%d" % number)
        wait_until(lambda: cluster.members[0].count("compacted Raft logs"), "the log is compacted")
        joined = cluster.add_member(binary=etcd, flags=[*flags, STEADY_FLAG])

        assert cluster.ctl("get", "key", ctl=etcdctl, at=joined) == "key\n9\n"
        assert "Snapshot saved" in cluster.ctl("snapshot", "save", str(tmp_path / "saved.db"), ctl=etcdctl, at=joined)
        assert read_page(f"{joined.client_url}/metrics", timeout=PATIENCE_SECONDS)[0] == 200


@pytest.mark.parametrize(
    ("action", "call", "steps"), [("kill", "reboot", 1), ("kill", "setpriority", 0), ("refuse", "setpriority", 0)]
)
def test_the_priority_is_lowered_if_the_filter_allows_it(action, call, steps, tmp_path):
    code = """
import os, resource
from etcdkit.base.host.system import lower_priority
resource.setrlimit(resource.RLIMIT_CORE, (resource.getrlimit(resource.RLIMIT_CORE)[1],) * 2)
print(os.getpriority(os.PRIO_PROCESS, 0))
lower_priority(1)
print(os.getpriority(os.PRIO_PROCESS, 0))
"""
    output = subprocess.check_output([*filtered(action, [call]), sys.executable, "-c", code], cwd=tmp_path)

    before, after = map(int, output.split())
    assert after == min(before + steps, 19)
    assert not list(tmp_path.iterdir()), "no core dump"


@pytest.mark.parametrize("stat", [b"", b"7 (python) " + b"0 " * 42, b"7 (python) " + b"? " * 50])
def test_an_emulated_stat_file_leaves_the_command_line(stat, monkeypatch):
    before = Path("/proc/self/cmdline").read_bytes()
    with monkeypatch.context() as patch:
        patch.setattr(sys, "argv", ["etcd"])
        patch.setattr(Path, "write_bytes", lambda *_: None)
        patch.setattr(Path, "read_bytes", lambda _: stat)
        set_process_name()

    assert Path("/proc/self/cmdline").read_bytes() == before


@pytest.mark.full
def test_a_member_serves_under_qemu(tmp_path):
    if not (qemu := shutil.which(f"qemu-{platform.machine()}-static")):
        pytest.skip("needs Debian's qemu-user-static")
    with start_etcd(tmp_path, binary=ours_binary("etcd"), launcher=[qemu, sys.executable]) as member:
        etcdctl = [ours_binary("etcdctl"), f"--endpoints={member.endpoint}"]
        subprocess.run([*etcdctl, "snapshot", "save", tmp_path / "saved.db"], check=True, timeout=PATIENCE_SECONDS)

        assert read_page(f"{member.client_url}/metrics", timeout=PATIENCE_SECONDS)[0] == 200
