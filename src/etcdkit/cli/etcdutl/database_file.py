"""Checks of a database file that the user names, before it is opened."""

from __future__ import annotations

import os

from etcdkit.admin.advice import check_not_left_behind
from etcdkit.cli.common.exits import ERROR, PANICKED, Exit
from etcdkit.cli.common.lock_wait import wait_unlocked


def wait_closed(path: str, seconds_max: float | None) -> None:
    """Wait until no member uses this database file or data directory; with None, do not wait."""
    if seconds_max is None:
        return
    places = (os.path.join(path, "member", "store", "lock"), os.path.join(path, "member", "snap", "db"), path)
    try:
        for lock in filter(os.path.isfile, places):
            wait_unlocked(lock, on_wait=lambda: None, seconds_max=seconds_max)
    except OSError as error:
        raise open_failure(error) from None


def open_failure(error: OSError) -> Exit:
    reason = f"open {error.filename}: {error.strerror.lower()}" if error.strerror else str(error)
    return Exit(PANICKED, f"failed to open database: {reason}")


def check_exists(path: str) -> None:
    """End the program if there is nothing at `path`."""
    check_not_left_behind(path)
    try:
        os.stat(path)
    except OSError as error:
        raise Exit(ERROR, f"stat {path}: {(error.strerror or '').lower()}") from None
