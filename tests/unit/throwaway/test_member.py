"""A member that cannot start says why, and is not taken for another one."""

import shlex
from pathlib import Path

import pytest

from etcdkit import EtcdError
from etcdkit.testing import EtcdServer
from etcdkit.throwaway.member import PORT_TAKEN, EtcdMember, NotStarted, describe
from etcdkit.throwaway.program import Program
from tests.support.patience import PATIENCE_SECONDS
from tests.support.reference import reference_binary


def test_a_member_that_ends_shows_its_log(tmp_path: Path) -> None:
    member = EtcdMember(Program(flags=["--max-txn-ops=many"]), tmp_path, "a")
    assert member.pid == 0 and not member.is_running

    member.launch(describe([member]))
    with pytest.raises(NotStarted, match=r"exit code 2; its log ends:\n(.|\n)*max-txn-ops"):
        member.wait_ready()


@pytest.mark.medium
def test_an_answer_of_another_member_does_not_count(tmp_path: Path, etcd_server: EtcdServer) -> None:
    """Two test runs may find the same free port at the same time."""
    member = EtcdMember(Program(), tmp_path, "a")
    member.endpoint = etcd_server.endpoint

    member.launch(describe([member]))
    with pytest.raises(NotStarted, match=PORT_TAKEN):
        member.wait_ready()


def test_a_script_may_run_etcd_as_its_child(tmp_path):
    etcd, script = reference_binary("etcd"), tmp_path / "etcd"
    script.write_text(f'#!/bin/sh\n{shlex.quote(str(etcd))} "$@"\necho ended\n')
    script.chmod(0o755)

    with EtcdServer(executable=str(script)) as server:
        with server.client(timeout=PATIENCE_SECONDS) as client:
            client.put("a", "1")
        server.kill()
        with server.client(timeout=0.2) as client, pytest.raises(EtcdError):
            client.get("a")
        server.start()
        with server.client(timeout=PATIENCE_SECONDS) as client:
            assert client.get("a").text == "1"
