"""The lines that end a member's start on a terminal."""

import json
import os
import pty
import select
import shlex
import subprocess

import pytest

from etcdkit.cli.etcd.greeting import greeting_text
from etcdkit.embed.settings.config import Config
from tests.support.harness import clean_environment
from tests.support.ours import ours_binary
from tests.support.patience import PATIENCE_SECONDS


def test_with_the_defaults_etcdctl_needs_no_flag():
    assert greeting_text(Config(), ["http://localhost:2379/dashboard/"]).splitlines() == [
        "etcdkit is ready at http://localhost:2379",
        "Dashboard: http://localhost:2379/dashboard/",
        "Try: etcdctl put greeting hello",
    ]


@pytest.mark.parametrize(
    ("url", "settings", "flags"),
    [
        ("http://[fd00::1]:7", {}, "'--endpoints=http://[fd00::1]:7'"),
        ("http://a:7", {"initial_root_password_file": "p"}, "--endpoints=http://a:7 --user=root"),
        ("https://a:7", {"auto_tls": True}, "--endpoints=https://a:7 --insecure-skip-tls-verify"),
        ("https://a:7", {"cert_file": "c"}, "--endpoints=https://a:7 --cacert=FILE"),
        (
            "https://a:7",
            {"cert_file": "c", "trusted_ca_file": "ca"},
            "--endpoints=https://a:7 --cacert=FILE --cert=FILE --key=FILE",
        ),
    ],
)
def test_the_commands_have_the_flags_that_the_member_requires(url, settings, flags):
    assert greeting_text(Config(advertise_client_urls=(url,), **settings), []).splitlines()[1:] == [
        f"Dashboard: run etcdctl {flags} dashboard",
        f"Try: etcdctl {flags} put greeting hello",
    ]


@pytest.mark.medium
def test_on_a_terminal_the_lines_follow_the_log_and_stay_out_of_its_file(tmp_path):
    screen, terminal = pty.openpty()
    flags = ["--listen-client-urls=http://127.0.0.1:0", "--listen-peer-urls=http://127.0.0.1:0"]
    flags += ["--advertise-client-urls=http://127.0.0.1:0", "--log-outputs=stderr,etcd.log"]
    member = subprocess.Popen([ours_binary("etcd"), *flags], cwd=tmp_path, env=clean_environment(), stderr=terminal)
    os.close(terminal)
    try:
        shown = b""
        while b"put greeting hello\r\n" not in shown:
            assert select.select([screen], [], [], PATIENCE_SECONDS)[0], shown
            shown += os.read(screen, 65536)
        log, _, rest = shown.decode().partition("etcdkit is ready at ")
        endpoint, dashboard, command = rest.splitlines()[:3]
        _, _, *words = shlex.split(command)
        patience = f"--command-timeout={PATIENCE_SECONDS}s", f"--dial-timeout={PATIENCE_SECONDS}s"
        assert subprocess.check_output([ours_binary("etcdctl"), *patience, *words], env=clean_environment()) == b"OK\n"
    finally:
        member.kill()
        member.wait()
        os.close(screen)

    assert "serving client traffic" in log and log.endswith("}\r\n")
    assert dashboard == f"Dashboard: {endpoint}/dashboard/"
    assert all(json.loads(line)["msg"] for line in (tmp_path / "etcd.log").read_text().splitlines())
