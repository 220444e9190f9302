"""Data directories that only one release leaves.

    python -m tests.released.special_cases NAME BIN

writes NAME.tar.xz with the programs in the folder BIN. Each archive has one directory, `m0.etcd`.
"""

import os
import shutil
import subprocess
import sys
import tempfile
from pathlib import Path

from tests.released.stored_data import pack
from tests.support.faults.repairs import put_keys, start_cluster, store_of
from tests.support.harness_cluster import start_etcd_cluster
from tests.support.patience import PATIENCE_SECONDS, wait_until

MIB = 1 << 20
LONG_LOG_PUTS = 200


def run_v2(member, *words):
    program = member.binary.with_name("etcdctl")
    command = [program, f"--endpoints={member.client_url}", "--timeout=60s", "--total-timeout=60s", *words]
    return subprocess.run(command, env=os.environ | {"ETCDCTL_API": "2"}, check=True, capture_output=True).stdout


def write_v2_backup(etcd, folder, later_count=0):
    """A backup of the v2 API, into which a runbook for upstream has copied the store."""
    with start_cluster(folder, 1, others=[etcd], flags=["--enable-v2"]) as cluster:
        [member], backup = cluster.members, folder / "backup"
        run_v2(member, "set", "old", "kept")
        put_keys(cluster, member, "key")
        run_v2(member, "backup", f"--data-dir={member.data_dir}", f"--backup-dir={backup}")
        put_keys(cluster, member, "later", later_count)
    shutil.copy(store_of(member), backup / "member/snap")
    return backup


def write_long_log(etcd, folder):
    """Release 0.5.0 counts only entries for its next snapshot, not their bytes."""
    with start_etcd_cluster(folder, 1, binaries=[etcd]) as cluster, cluster.client() as client:
        for number in range(LONG_LOG_PUTS):
            client.kv.put(b"key", bytes([number]) * MIB)
    return cluster.members[0].data_dir


def write_forced_learner(etcd, folder):
    """A learner whose voter is lost. Release 1.0.0 fails at --force-new-cluster there, and leaves it without voters."""
    with start_etcd_cluster(folder, 1, binaries=[etcd], password="secret") as cluster:
        cluster.ctl("put", "key", "kept")
        learner = cluster.add_member(learner=True, binary=etcd)
        wait_until(lambda: learner.count("serving client traffic"))
        cluster.members[0].kill()
        learner.restart(flags=["--force-new-cluster"], wait=False)
        assert learner.running.process.wait(PATIENCE_SECONDS) != 0
        learner.kill()
    return learner.data_dir


CASES = {
    "etcdkit-0.5.0-v2-backup": write_v2_backup,
    "etcdkit-0.5.0-long-log": write_long_log,
    "etcdkit-1.0.0-forced-learner": write_forced_learner,
}

if __name__ == "__main__":
    with tempfile.TemporaryDirectory() as work, tempfile.TemporaryDirectory() as out:
        data_dir = CASES[sys.argv[1]](Path(sys.argv[2]).absolute() / "etcd", Path(work))
        shutil.move(data_dir, Path(out, "m0.etcd"))
        pack(Path(out), sys.argv[1])
