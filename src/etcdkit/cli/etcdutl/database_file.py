"""Checks of a database file that the user names."""

# `snapshot status` of a snapshot file works without the server's libraries.
__lazy_modules__ = [
    "etcdkit.admin.later_requests",
    "etcdkit.server.datadir.layout",
    "etcdkit.server.upgrade.old_layout",
]

import os
from collections.abc import Callable
from importlib.util import find_spec
from pathlib import Path

from etcdkit.admin.advice import check_not_left_behind
from etcdkit.admin.errors import file_errors, reason_of
from etcdkit.admin.later_requests import describe_later_requests
from etcdkit.cli.common.exits import PANICKED, Exit
from etcdkit.cli.common.lock_wait import wait_unlocked
from etcdkit.cli.common.output import print_error, safe_message
from etcdkit.server.datadir.layout import DataDir
from etcdkit.server.upgrade.old_layout import lock_files


def wait_closed(path: str, seconds_max: float | None) -> None:
    """Wait until no member uses this database file or data directory; with None, do not wait."""
    if seconds_max is None:
        return
    locks = lock_files(DataDir(Path(path))) if os.path.isdir(path) else [Path(path)]
    for lock in filter(os.path.isfile, locks):
        wait_for_lock(str(lock), seconds_max)


def wait_for_lock(lock: str, seconds_max: float, on_wait: Callable[[], None] = lambda: None) -> None:
    try:
        wait_unlocked(lock, on_wait=on_wait, seconds_max=seconds_max)
    except OSError as error:
        reason = f"open {error.filename}: {reason_of(error)}" if error.strerror else str(error)
        raise Exit(PANICKED, f"failed to open database: {reason}") from None


def check_exists(path: str) -> None:
    """Raise AdminError if there is nothing at `path`."""
    check_not_left_behind(path)
    with file_errors(path, "stat"):
        os.stat(path)


def warn_of_later_requests(path: str, wal_dir: str = "") -> None:
    """For commands that only describe a file: warn if it is a member's, and the log proves that it is out of date."""
    names = {os.path.basename(path), os.path.basename(os.path.realpath(path))}
    if "db" not in names or find_spec("lmdb") is None:
        return
    if warning := describe_later_requests(path, wal_dir):
        print_error(f"Warning: {safe_message(warning)}\n")
