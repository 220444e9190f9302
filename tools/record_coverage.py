"""Starts coverage.py. Every Python process of `make coverage` runs this file first (see environment.py)."""

import os
from importlib import import_module
from pathlib import Path


def start(repository: Path) -> None:
    # Set here, because tests start members with an empty environment.
    os.environ["COVERAGE_PROCESS_START"] = str(repository / "pyproject.toml")
    os.environ["COVERAGE_FILE"] = str(repository / "build" / "coverage" / "data")
    coverage = import_module("coverage")
    coverage.process_startup()
    kill = os.kill

    def save_and_kill(pid: int, number: int, /) -> None:
        """A member ends by sending a signal to itself, as etcd does. No exit handler runs then."""
        if pid == os.getpid() and (current := coverage.Coverage.current()):
            current.save()
        kill(pid, number)

    os.kill = save_and_kill


start(Path(__file__).resolve().parent.parent)
