"""Reads a whole store in a child process, to find corruption that crashes LMDB before a checksum is compared.

A crash of the member alone proves nothing: it may have another cause, on all members at once.
"""

from __future__ import annotations

import subprocess
import sys
from contextlib import closing
from pathlib import Path

from etcdkit.storage.backend.compact_copy import CompactCopy, CopyUnavailable, verify_store
from etcdkit.storage.backend.damage import StoreDamaged
from etcdkit.storage.backend.jobs.child_process import EXIT_DAMAGED, child_environment, find_damage
from etcdkit.storage.backend.reader import BackendReader
from etcdkit.storage.backend.store_version import StoreVersion


def read_in_child(file: Path, *, has_checksums: bool) -> None:
    """Raise StoreDamaged or OSError. Other failures of the child are left to the caller's own checks."""
    command = [sys.executable, "-P", "-m", __name__, str(file), str(int(has_checksums))]
    child = subprocess.run(command, env=child_environment(), capture_output=True, errors="replace", check=False)
    last_line = child.stderr.strip().rpartition("\n")[2]
    if (what := find_damage(child.returncode, last_line)) is not None:
        raise StoreDamaged(file, what)


def _read(file: Path, *, has_checksums: bool) -> None:
    reader = BackendReader(StoreVersion(file, readonly=True, is_shared=False, has_checksums=has_checksums))
    if not has_checksums:  # it may have the pages of another version of LMDB
        verify_store(reader)
        return
    # A copy also checks the page heads, on which a write may have crashed.
    try:
        with closing(CompactCopy(reader)) as copy:
            for _ in copy:
                continue
    except CopyUnavailable:
        verify_store(reader)


if __name__ == "__main__":
    try:
        _read(Path(sys.argv[1]), has_checksums=sys.argv[2] == "1")
    except StoreDamaged as error:
        print(error.what, file=sys.stderr)
        sys.exit(EXIT_DAMAGED)
