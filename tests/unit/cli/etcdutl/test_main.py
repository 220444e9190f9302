"""etcdutl's way from words to an exit code, and what its start costs."""

import subprocess
import sys

import pytest

from etcdkit.cli.common.exits import BAD_ARGS, ERROR, Exit
from etcdkit.cli.etcdutl.main import run


def test_a_required_flag_is_asked_for_with_the_usage(capfd: pytest.CaptureFixture[str]) -> None:
    with pytest.raises(Exit) as raised:
        run(["defrag"])

    assert (raised.value.code, raised.value.text) == (ERROR, 'required flag(s) "data-dir" not set')
    printed = capfd.readouterr()
    assert printed.out == ""
    assert printed.err.startswith('Error: required flag(s) "data-dir" not set\nUsage:\n  etcdutl defrag ')


def test_help_comes_before_what_is_required(capfd: pytest.CaptureFixture[str]) -> None:
    assert run(["defrag", "--help"]) == 0
    assert capfd.readouterr().out.startswith("Usage:\n")


def test_a_command_that_moved_says_where(capfd: pytest.CaptureFixture[str]) -> None:
    with pytest.raises(Exit) as raised:
        run(["snapshot", "save", "file"])

    assert raised.value.code == BAD_ARGS
    assert capfd.readouterr().err.startswith('Command "save" is deprecated, ')


def test_a_snapshot_file_needs_no_network_and_no_state_machine() -> None:
    code = "import sys, etcdkit.admin.restoration, etcdkit.cli.etcdutl.command.hashkv; print(*sys.modules)"
    done = subprocess.run([sys.executable, "-c", code], capture_output=True, text=True, check=True)
    assert not set(done.stdout.split()) & {"asyncio", "ssl", "etcdkit.client", "etcdkit.state.apply.applier"}


def test_a_start_brings_in_only_what_it_needs() -> None:
    code = "import sys, etcdkit.cli.etcdutl.main, etcdkit.cli.common.version; print(*sys.modules)"
    done = subprocess.run([sys.executable, "-c", code], capture_output=True, text=True, check=True)
    modules = set(done.stdout.split())
    assert not modules & {"asyncio", "uvloop", "ssl", "json", "lmdb", "google.protobuf", "dataclasses", "logging"}
