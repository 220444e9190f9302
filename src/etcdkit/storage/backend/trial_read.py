"""Reads a whole store in a child process, to find corruption that crashes LMDB before a checksum is compared.

A crash of the member alone proves nothing: it may have another cause, on all members at once.
"""

import subprocess
import sys
from collections.abc import Callable
from contextlib import closing
from pathlib import Path

from etcdkit.storage.backend.compact_copy import CompactCopy, CopyUnavailable, verify_store
from etcdkit.storage.backend.damage import StoreDamaged
from etcdkit.storage.backend.jobs.child import child_environment, find_damage
from etcdkit.storage.backend.jobs.child_process import EXIT_DAMAGED
from etcdkit.storage.backend.reader import BackendReader
from etcdkit.storage.backend.store_version import StoreVersion


def read_in_child(file: Path, module: str = __name__) -> None:
    """Run a `module` that calls `run_trial`.

    Raise StoreDamaged or OSError. Other failures of the child are left to the caller's own checks.
    """
    command = [sys.executable, "-P", "-m", module, str(file)]
    child = subprocess.run(command, env=child_environment(), capture_output=True, errors="replace", check=False)
    last_line = child.stderr.strip().rpartition("\n")[2]
    if (what := find_damage(child.returncode, last_line)) is not None:
        raise StoreDamaged(file, what)


def run_trial(read: Callable[[Path], None]) -> None:
    """The main function of the child."""
    try:
        read(Path(sys.argv[1]))
    except StoreDamaged as error:
        print(error.what, file=sys.stderr)
        sys.exit(EXIT_DAMAGED)


def _read(file: Path) -> None:
    reader = BackendReader(StoreVersion(file, readonly=True, is_shared=False))
    # A copy also checks the page heads, on which a write may have crashed.
    try:
        with closing(CompactCopy(reader)) as copy:
            for _ in copy:
                continue
    except CopyUnavailable:
        verify_store(reader)


if __name__ == "__main__":
    run_trial(_read)
