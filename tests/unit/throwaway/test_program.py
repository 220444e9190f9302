"""The command lines of members."""

import os
from pathlib import Path

from etcdkit.throwaway.certificates import Certificates
from etcdkit.throwaway.program import Program


def test_another_etcd_gets_only_flags_that_every_etcd_knows() -> None:
    assert Program().command(["--name=a"]) == ["etcd", "--unsafe-no-fsync", "--bcrypt-cost=4", "--name=a"]
    assert Program(executable="bin/etcd").command([]) == [f"{os.getcwd()}/bin/etcd", "--bcrypt-cost=4"]


def test_the_flags_of_a_test_come_last(tmp_path: Path) -> None:
    """So they win."""
    program = Program(flags=["--max-txn-ops=9"], certificates=Certificates(tmp_path))

    command = program.command([])

    assert program.scheme == "https" and program.ca == str(tmp_path / "ca.crt")
    assert command[-1] == "--max-txn-ops=9" and f"--cert-file={tmp_path / 'server.crt'}" in command
