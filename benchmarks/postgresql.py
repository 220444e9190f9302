"""Finds PostgreSQL, and a way to run a program that refuses to run as root."""

import os
import shutil
import subprocess
from collections.abc import Sequence
from functools import cache
from pathlib import Path
from typing import Final

# Root's files stay readable in a user namespace, wherever the interpreter and the data lie; not every container may
# make one. The other way needs an interpreter and data that this user may read.
NAMESPACE: Final = ("unshare", "--user", "--map-user=1000", "--map-group=1000")
DATABASE_USER: Final = ("setpriv", "--reuid=postgres", "--regid=postgres", "--clear-groups")
CHECK_SECONDS_MAX: Final = 240.0


def find_postgresql() -> Path | None:
    """Return the folder of the newest PostgreSQL's programs, as Debian lays them out."""
    versions = [path for path in Path("/usr/lib/postgresql").glob("*/bin") if (path / "initdb").exists()]
    return max(versions, key=lambda path: int(path.parent.name), default=None)


@cache
def as_a_user(program: str, *, by: Sequence[Sequence[str]] = (NAMESPACE, DATABASE_USER)) -> Sequence[str] | None:
    """Return what to put before a command that is not to run as root; None when nothing works for `program`."""
    if os.geteuid() != 0:
        return []
    return next((way for way in by if shutil.which(way[0]) and succeeds([*way, program, "--version"])), None)


def succeeds(command: Sequence[str]) -> bool:
    return subprocess.run(command, capture_output=True, timeout=CHECK_SECONDS_MAX, check=False).returncode == 0
