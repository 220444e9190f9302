"""Whoever edits a compiled module and starts the old code gets one warning; etcdctl gives none."""

import os
import subprocess
import sys
from pathlib import Path

import pytest

from etcdkit.base.install.stale_build import NOTE, find_changed, warn_if_stale
from tests.support.ours import ours_binary
from tools.compiled import REPOSITORY, SUFFIX, Compiled

SOURCE = "src/etcdkit/hot.py"


@pytest.fixture
def checkout(tmp_path: Path) -> Path:
    """A checkout with one compiled source, an hour ago."""
    (tmp_path / "src" / "etcdkit").mkdir(parents=True)
    (tmp_path / "tools").mkdir()
    (tmp_path / "tools/compiled.toml").write_text(f'log = ["{SOURCE}"]\n')
    (tmp_path / SOURCE).write_text("ANSWER = 42\n")
    Compiled(tmp_path).note()
    hour_ago = (tmp_path / NOTE).stat().st_mtime - 3600
    os.utime(tmp_path / NOTE, (hour_ago, hour_ago))
    return tmp_path


def test_an_edited_source_is_found(checkout: Path) -> None:
    (checkout / SOURCE).write_text("ANSWER = 43\n")
    assert find_changed(checkout) == SOURCE


def test_a_source_that_was_written_anew_with_the_same_text_is_fine(checkout: Path) -> None:
    assert find_changed(checkout) == ""


def test_a_source_that_is_gone_is_found(checkout: Path) -> None:
    (checkout / SOURCE).unlink()
    assert find_changed(checkout) == SOURCE


def test_without_a_note_nothing_is_said(tmp_path: Path, capsys: pytest.CaptureFixture[str]) -> None:
    warn_if_stale(tmp_path)
    assert capsys.readouterr() == ("", "")


@pytest.mark.slow
def test_member_and_simulator_warn_and_etcdctl_does_not(tmp_path: Path) -> None:
    (tmp_path / "src").symlink_to(REPOSITORY / "src")
    (tmp_path / NOTE).parent.mkdir()
    (tmp_path / NOTE).write_text("0  src/etcdkit/raft/log.py\n")
    os.utime(tmp_path / NOTE, (0, 0))

    def errors_of(*command: str) -> list[str]:
        environment = {**os.environ, "PYTHONPATH": str(tmp_path / "src"), "ETCDCTL_API": "3"}
        done = subprocess.run(command, cwd=REPOSITORY, env=environment, capture_output=True, text=True, check=True)
        return done.stderr.splitlines()

    warning = ["warning: src/etcdkit/raft/log.py changed after it was compiled; its old code runs until `make dev`"]
    assert errors_of(str(ours_binary("etcd")), "--version") == warning
    assert errors_of(sys.executable, "-m", "etcdkit", "--version") == warning
    # Two processes of its own, which say nothing more.
    assert errors_of(sys.executable, "-m", "sim", "--seeds=1", "--processes=2") == warning
    assert errors_of(str(ours_binary("etcdctl")), "version") == []


def test_a_process_that_began_uncompiled_ignores_a_later_build(tmp_path: Path) -> None:
    package = tmp_path / "src" / "etcdkit"
    package.mkdir(parents=True)
    (package / "late.py").write_text("print('source')\n")
    code = f"""
import sys
from pathlib import Path
from etcdkit.base.install.stale_build import stay_uncompiled
stay_uncompiled(Path({str(tmp_path)!r}))
Path({str(package / f"late{SUFFIX}")!r}).write_text("of a later build")
sys.path.append({str(package)!r})
import late
"""
    done = subprocess.run([sys.executable, "-c", code], capture_output=True, text=True, check=False)

    assert done.stdout == "source\n", done.stderr
