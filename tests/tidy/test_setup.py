"""tools/setup.sh: ETCDKIT_PURE=1 holds until ETCDKIT_PURE=0. setup.py: it says what a build lacks."""

from __future__ import annotations

import os
import shutil
import subprocess
import sys
from pathlib import Path

from tools.compiled import REPOSITORY

# In place of the environment's Python: notes each installation, and whether mypyc has a part in it.
RECORDER = """#!/bin/sh
case "$*" in *"pip install"*) echo "${ETCDKIT_PURE:-compiled}" >>installations ;; esac
"""


def test_pure_python_is_remembered_until_it_is_turned_off(tmp_path: Path) -> None:
    (tmp_path / "tools").mkdir()
    (tmp_path / ".venv" / "bin").mkdir(parents=True)
    shutil.copy(REPOSITORY / "tools" / "setup.sh", tmp_path / "tools")
    python = tmp_path / ".venv" / "bin" / "python"
    python.write_text(RECORDER)
    python.chmod(0o755)

    def set_up(**variables: str) -> list[str]:
        """Return what all installations so far were told."""
        environment = {name: value for name, value in os.environ.items() if not name.endswith("_PURE")}
        subprocess.run([tmp_path / "tools" / "setup.sh"], env=environment | variables, check=True)
        return (tmp_path / "installations").read_text().split()

    assert set_up() == ["compiled"]
    assert set_up(ETCDKIT_PURE="1") == ["compiled", "1"]
    assert set_up() == ["compiled", "1"], "nothing changed, so nothing is installed"
    assert set_up(ETCDKIT_PURE="0") == ["compiled", "1", "compiled"]
    assert set_up() == ["compiled", "1", "compiled"]
    assert set_up(ETCDPY_PURE="1") == ["compiled", "1", "compiled", "1"]


def test_who_cannot_compile_is_told_what_is_missing(tmp_path: Path) -> None:
    def build(compiler: str) -> str:
        """Return what a build prints, which ends before anything is written."""
        command = [sys.executable, "setup.py", "bdist_wheel"]
        done = subprocess.run(
            command, cwd=REPOSITORY, env=os.environ | {"CC": compiler}, capture_output=True, text=True, check=False
        )
        assert (done.returncode, done.stdout) == (1, "")
        return done.stderr

    text = "etcdkit is compiled on this machine, which lacks (Debian's names): "
    assert build(str(tmp_path / "no-compiler")) == f"{text}gcc libc6-dev python3-dev libnghttp2-dev\n"
    # A compiler that finds all headers but one.
    compiler = tmp_path / "cc"
    compiler.write_text("#!/bin/sh\n! grep -q nghttp2\n")
    compiler.chmod(0o755)
    assert build(str(compiler)) == f"{text}libnghttp2-dev\n"
