"""tools/newest.sh: the copy of the checkout in which another Python runs."""

from __future__ import annotations

import os
import shutil
import subprocess
import sys

import pytest

from tools.compiled import REPOSITORY


@pytest.mark.needs("git", "micromamba")
def test_the_copy_follows_the_sources_and_shares_the_cache(tmp_path):
    subprocess.run(["git", "init", "--quiet", tmp_path], check=True)
    (tmp_path / "tools").mkdir()
    for name in ("tools/newest.sh", ".gitignore"):
        shutil.copy(REPOSITORY / name, tmp_path / name)
    # With this, nothing is downloaded.
    python = tmp_path / "build/python-3.15/python/bin/python"
    python.parent.mkdir(parents=True)
    python.symlink_to(sys.executable)
    command = [tmp_path / "tools/newest.sh", "sh", "-c", "ls *.py >.pytest_cache/seen"]

    for name in ("first.py", "second.py"):
        (tmp_path / name).touch()
        subprocess.run(command, env={**os.environ, "PYTHON_VERSION": "3.15"}, check=True)
        assert (tmp_path / ".pytest_cache/seen").read_text().split() == [name]
        (tmp_path / name).unlink()
