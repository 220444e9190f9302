"""Clients of the v2 API see the same in the real etcd 3.4.23 and in ours."""

from pathlib import Path

import pytest

from benchmarks.environments import python_environment
from tests.clients.running import PROGRAMS, node_with, run_program, run_program_on_both
from tests.support.compat.etcd34 import find_etcd34
from tests.support.machine import need
from tests.support.ours import ours_binary

pytestmark = pytest.mark.slow(order=4)

FLAGS = ("--enable-v2",)


@pytest.fixture(scope="module")
def real() -> Path:
    return need("etcd34", find_etcd34)


@pytest.fixture(scope="module")
def python() -> Path:
    """An interpreter with python-etcd, which is of 2017: the newest of each that it still works with."""
    return python_environment("python-etcd", "python-etcd==0.4.5", "urllib3==2.8.1", "dnspython==2.9.2") / "bin/python"


def test_python_etcd(tmp_path: Path, real: Path, python: Path) -> None:
    seen = run_program_on_both(tmp_path, [str(python)], "use_python_etcd.py", flags=FLAGS, real=real)
    assert seen.ours == seen.theirs


def test_workers_meet_through_a_member_of_their_launcher(tmp_path: Path, real: Path, python: Path) -> None:
    def run(binary: Path, folder: str) -> list[str]:
        command = [str(python), str(PROGRAMS / "use_rendezvous.py"), str(tmp_path / folder)]
        return run_program(command, TORCHELASTIC_ETCD_BINARY_PATH=str(binary))

    assert run(ours_binary("etcd"), "ours") == run(real, "real")


def test_node_etcd(tmp_path: Path, real: Path) -> None:
    node, modules = node_with("node-etcd", "node-etcd@7.0.0")
    # It uses a package that uses what Node no longer recommends.
    command = [str(node), "--no-deprecation"]
    seen = run_program_on_both(tmp_path, command, "use_node_etcd.js", flags=FLAGS, real=real, NODE_PATH=str(modules))
    assert seen.ours == seen.theirs
