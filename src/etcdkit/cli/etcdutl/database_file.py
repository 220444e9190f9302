"""Checks of a database file that the user names, before it is opened.

Scripts for Go's etcd copy or read `member/snap/db`. A member of ours keeps its data in `member/store`, so that file is
missing, or was left behind when the member was imported: it would give old data without a warning.
"""

from __future__ import annotations

import os
import shlex
from typing import Final

from etcdkit.cli.common.exits import ERROR, Exit
from etcdkit.cli.common.lock_wait import wait_unlocked

# The exit code of etcd's own tool if it cannot open a database: it panics.
PANICKED: Final = 2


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


def check_not_left_behind(path: str) -> None:
    """End the program if `path` is the `member/snap/db` of a member whose data is in `member/store`."""
    snap, name = os.path.split(os.path.abspath(path))
    member, folder = os.path.split(snap)
    if name != "db" or folder != "snap" or not os.path.isdir(os.path.join(member, "store")):
        return
    data_dir = shlex.quote(os.path.dirname(member))
    state = "is out of date" if os.path.exists(path) else "does not exist"
    raise Exit(
        ERROR,
        f"{path} {state}: this member keeps its data in member/store. Use `etcdctl snapshot save FILE` while it runs, "
        f"or `etcdutl snapshot save --data-dir {data_dir} FILE` when it is stopped",
    )
