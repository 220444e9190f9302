"""Advice and reports that more than one operation gives."""

from __future__ import annotations

import os
import shlex
from typing import TYPE_CHECKING, Final

from etcdkit.admin.errors import AdminError
from etcdkit.base.key_text import safe_text

if TYPE_CHECKING:
    from etcdkit.server.repair.rescue import Rescued

# Ends the warning that a member has keys of the v2 API.
HOW_TO_SAVE: Final = "no snapshot has them. To save them: ETCDCTL_API=2 etcdctl backup"
UNAPPLIED: Final = (
    "The log has later requests. --apply-uncertain applies them, too, but may carry out some that had been refused."
)


def check_not_left_behind(path: str) -> None:
    """Raise AdminError if `path` is the `member/snap/db` of a member whose data is in `member/store`.

    Scripts for Go's etcd copy or read that file. Here it is missing, or was left behind by the import and has old data.
    """
    snap, name = os.path.split(os.path.abspath(path))
    member, folder = os.path.split(snap)
    if name != "db" or folder != "snap" or not os.path.isdir(os.path.join(member, "store")):
        return
    data_dir = shlex.quote(os.path.dirname(member))
    state = "is out of date" if os.path.exists(path) else "does not exist"
    raise AdminError(
        f"{path} {state}: this member keeps its data in member/store. Use `etcdctl snapshot save FILE` while it runs, "
        f"or `etcdutl snapshot save --data-dir {data_dir} FILE` when it is stopped",
    )


def report_of(rescued: Rescued) -> str:
    """Return the lines on a rescue: what the new data was made of, and what is missing or uncertain."""
    lines = [f"found: {note}" for note in rescued.notes]
    lines += [f"MISSING: {text}" for text in rescued.missing]
    lines += [f"UNCERTAIN: {text}" for text in rescued.uncertain]
    if rescued.has_unapplied:
        lines.append(UNAPPLIED)
    if not rescued.missing and not rescued.uncertain:
        lines.append("Nothing is missing: the files show no sign of a lost or changed write.")
    return "\n".join([*map(safe_text, lines), ""])
