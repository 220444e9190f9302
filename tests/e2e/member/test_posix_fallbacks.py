"""The fixtures and a member work without the Linux-only calls. This is no test on macOS: see like_macos/."""

import os
import subprocess
import sys
from pathlib import Path

import pytest

from tests.support.harness import read_page
from tests.support.harness_cluster import start_etcd_cluster
from tests.support.ours import ours_binary
from tests.support.patience import PATIENCE_SECONDS
from tests.support.reference import REPOSITORY

pytestmark = pytest.mark.slow(order=5)

LIKE_MACOS = {"PYTHONPATH": str(Path(__file__).parent / "like_macos")}
MINIMAL_PYTHON = {"PYTHONPATH": str(Path(__file__).parent / "minimal_python")}


def run_like_macos(*command):
    return subprocess.run(command, cwd=REPOSITORY, env=os.environ | LIKE_MACOS, capture_output=True, text=True)


def test_the_fallbacks_are_forced():
    code = "from etcdkit.base.host import system; print(system.IS_LINUX, system.IS_MACOS); open('/proc/self/stat')"

    done = run_like_macos(sys.executable, "-c", code)

    assert done.stdout == "False True\n" and "FileNotFoundError" in done.stderr


@pytest.mark.needs("lsof", "ps")
def test_the_tests_of_the_fixtures_pass(tmp_path):
    """Those that start, pause, kill and cut off members."""
    files = [f"tests/unit/throwaway/test_{name}.py" for name in ("cluster", "member", "process", "server")]

    done = run_like_macos(sys.executable, "-m", "pytest", "--assert=plain", f"--basetemp={tmp_path}", *files)

    assert done.returncode == 0, done.stdout + done.stderr


@pytest.mark.parametrize("environment", [LIKE_MACOS, MINIMAL_PYTHON], ids=["macos", "minimal python"])
def test_a_member_syncs_recovers_and_exports(tmp_path, environment):
    etcd = ours_binary("etcd")
    with start_etcd_cluster(tmp_path, 1, binaries=[etcd], environment=environment, tls=True) as cluster:
        member = cluster.members[0]
        cluster.ctl("put", "key", "value")
        member.kill()
        member.start()

        assert cluster.ctl("get", "key") == "key\nvalue\n"
        assert "Snapshot saved" in cluster.ctl("snapshot", "save", str(tmp_path / "saved.db"))
        _, metrics = read_page(f"{member.client_url}/metrics", cluster.tls.context(), timeout=PATIENCE_SECONDS)
        assert b"\nos_fd_used " in metrics
