"""Runs the commands that build and install etcdkit."""

import os
import subprocess
from collections.abc import Mapping
from pathlib import Path

from tests.support.environments import QUICK_INSTALL
from tests.support.patience import INSTALL_SECONDS


def run(command: list[str], folder: Path, variables: Mapping[str, str]) -> str:
    """Return what it prints. It has the settings of this machine for pip, and nothing of ours or of these tests."""
    kept = {name: value for name, value in os.environ.items() if not name.startswith(("ETCD", "PYTEST", "PYTHON"))}
    environment = {**kept, **QUICK_INSTALL, "PIP_DISABLE_PIP_VERSION_CHECK": "1", **variables}
    done = subprocess.run(
        command, cwd=folder, env=environment, capture_output=True, text=True, timeout=INSTALL_SECONDS, check=False
    )
    assert done.returncode == 0, done.stdout + done.stderr
    return done.stdout
