"""Clients from PyPI see the same in the real etcd and in ours: each one's program runs against both."""

import subprocess
from pathlib import Path

import pytest

from benchmarks.environments import python_with_client
from tests.clients.running import PROGRAMS, run_program, run_program_on_both
from tests.support.compat.both import run_on_both
from tests.support.harness import EtcdProcess, clean_environment
from tests.support.reference import reference_binary

pytestmark = pytest.mark.slow(order=4)


def test_etcd3(tmp_path: Path) -> None:
    python = python_with_client("etcd3")
    seen = run_program_on_both(tmp_path, [python], "use_etcd3.py")
    assert seen.ours == seen.theirs


def test_aetcd(tmp_path: Path) -> None:
    python = python_with_client("aetcd")
    seen = run_program_on_both(tmp_path, [python], "use_aetcd.py")
    assert seen.ours == seen.theirs


def test_etcd3gw(tmp_path: Path) -> None:
    python = python_with_client("etcd3gw")
    seen = run_program_on_both(tmp_path, [python], "use_etcd3gw.py")
    assert seen.ours == seen.theirs


def test_aetcd_as_a_user(tmp_path: Path) -> None:
    python = python_with_client("aetcd")

    def script(server: EtcdProcess) -> list[str]:
        for command in (
            "role add root",
            "user add root:rootpw",
            "user grant-role root root",
            "role add some",
            "role grant-permission some --prefix=true readwrite u/",
            "user add user:pw",
            "user grant-role user some",
            "auth enable",
        ):
            ctl = [str(reference_binary("etcdctl")), f"--endpoints={server.endpoint}", *command.split()]
            subprocess.run(ctl, check=True, capture_output=True, env=clean_environment())
        program = [python, str(PROGRAMS / "use_aetcd.py")]
        return run_program([*program, *server.endpoint.split(":"), "users"])

    seen = run_on_both(tmp_path, script)
    assert seen.ours == seen.theirs
