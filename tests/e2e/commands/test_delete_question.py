"""`del KEY END` asks on a terminal, and only there."""

import os
import pty
import subprocess
import sys
from contextlib import closing

import pytest

from etcdkit.cli.common.exits import Exit
from etcdkit.cli.common.flags import FlagSet
from etcdkit.cli.etcdctl.command import delete
from etcdkit.cli.etcdctl.session import Session
from etcdkit.cli.etcdctl.table import ROOT, flags_of
from etcdkit.testing import EtcdServer
from tests.support.harness import clean_environment
from tests.support.ours import ours_binary
from tests.support.patience import PATIENCE_SECONDS

QUESTION = b'Delete all keys from "a" up to, but without, "z" (count: 2)? [y/N] '


@pytest.fixture(scope="module")
def server():
    with EtcdServer() as server:
        yield server


@pytest.mark.parametrize(
    ("line", "typed", "redirected", "is_asked", "is_deleted"),
    [
        ("del a z", b"\n", None, True, False),
        ("del a z", b"\x04", None, True, False),
        ("del a z", b"y\n", None, True, True),
        ("txn", b"\ndel a z\nno\n\n\n", None, True, False),
        ("del a z --range", b"", None, False, True),
        ("del a z", b"", "stdin", False, True),
        ("del a z", b"", "stdout", False, True),
    ],
)
def test_a_range_is_deleted_only_if_it_is_meant(server, line, typed, redirected, is_asked, is_deleted):
    keyboard, terminal = pty.openpty()
    streams = {name: subprocess.DEVNULL if name == redirected else terminal for name in ("stdin", "stdout", "stderr")}
    command = [ours_binary("etcdctl"), f"--endpoints={server.endpoint}", f"--command-timeout={PATIENCE_SECONDS}s"]
    with server.client(timeout=PATIENCE_SECONDS) as client, open(keyboard, "rb", 0) as screen, open(terminal, "wb"):
        for key in "amz":
            client.put(key, "value")
        os.write(keyboard, typed)

        done = subprocess.run([*command, *line.split()], **streams, env=clean_environment(), timeout=PATIENCE_SECONDS)

        os.write(terminal, b"$")
        shown = b""
        while not shown.endswith(b"$"):
            shown += screen.read(4096)
        assert (QUESTION in shown) == is_asked
        assert (done.returncode, client.get("m") is None) == (0 if is_deleted else 1, is_deleted)


def test_a_question_without_an_answer_fails(server, monkeypatch):
    words = [f"--endpoints={server.endpoint}", f"--command-timeout={PATIENCE_SECONDS}s", "a", "z"]
    session = Session(FlagSet(flags_of([ROOT.find_child("del"), ROOT])).parse(words), {})
    keyboard, terminal = pty.openpty()
    with server.client(timeout=PATIENCE_SECONDS) as client, open(keyboard, "rb"), open(terminal, "w") as stream:
        client.put("m", "value")
        with monkeypatch.context() as patch, pytest.raises(Exit, match=r"no answer in .* --range"):
            patch.setattr(delete, "ANSWER_SECONDS", 0.01)
            for name in ("stdin", "stdout", "stderr"):
                patch.setattr(sys, name, stream)
            with closing(session.client()):
                delete.run(session)

        assert client.get("m")
