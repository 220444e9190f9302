"""The launcher: what a process gets from it."""

import json
import os
import select
import socket
import subprocess
import sys
from pathlib import Path

from etcdkit.cli.etcd.launcher import reserve_nothing
from tests.support.patience import PATIENCE_SECONDS


def test_settings_of_the_tests_do_not_reach_a_member(tmp_path: Path) -> None:
    log = tmp_path / "log"
    ours, its = socket.socketpair()
    with ours, its:
        ours.settimeout(PATIENCE_SECONDS)
        launcher = subprocess.Popen(
            [sys.executable, "-c", f"from etcdkit.cli.etcd.launcher import main; main({its.fileno()})"],
            pass_fds=[its.fileno()],
            env={**os.environ, "ETCD_NAME": "x", "NOTIFY_SOCKET": "/x", "OTHER": "1"},
        )
        its.close()
        ours.sendall(json.dumps({"start": ["/usr/bin/env"], "log": str(log)}).encode() + b"\n")
        pid = json.loads(ours.recv(99))["pid"]
        code = None
        while code is None:
            ours.sendall(json.dumps({"poll": pid}).encode() + b"\n")
            code = json.loads(ours.recv(99))["code"]
    assert launcher.wait(PATIENCE_SECONDS) == 0, "it ends when the tests end"

    names = {line.partition("=")[0] for line in log.read_text().splitlines()}
    assert code == 0 and "OTHER" in names
    assert not {"ETCD_NAME", "NOTIFY_SOCKET"} & names


def test_members_end_if_the_tests_leave_an_answer_unread(tmp_path: Path) -> None:
    ours, its = socket.socketpair()
    with ours, its:
        ours.settimeout(PATIENCE_SECONDS)
        launcher = subprocess.Popen(
            [sys.executable, "-c", f"from etcdkit.cli.etcd.launcher import main; main({its.fileno()})"],
            pass_fds=[its.fileno()],
        )
        its.close()
        os.mkfifo(tmp_path / "log")
        command = ["/bin/sleep", str(2 * PATIENCE_SECONDS)]
        ours.sendall(json.dumps({"start": command, "log": str(tmp_path / "log")}).encode() + b"\n")
        output = (tmp_path / "log").open("rb")
        assert ours.recv(99, socket.MSG_PEEK)

    with output:
        assert launcher.wait(PATIENCE_SECONDS) == 0
        assert select.select([output], [], [], PATIENCE_SECONDS)[0] and not output.read(), "its writer has ended"


def test_the_log_of_a_member_takes_no_space_before_it_is_written(tmp_path: Path) -> None:
    with (tmp_path / "wal").open("wb") as file:
        reserve_nothing(file.fileno(), 64_000_000)
        status = os.fstat(file.fileno())

    assert status.st_size == 64_000_000 and status.st_blocks < 100
