"""Advice and reports that more than one operation gives."""

import os
import shlex
from collections.abc import Sequence
from importlib.util import find_spec
from pathlib import Path
from typing import TYPE_CHECKING, Final

from etcdkit.admin.errors import AdminError
from etcdkit.base.display.key_text import safe_text

if TYPE_CHECKING:
    from etcdkit.server.repair.rescue import Rescued

UNAPPLIED: Final = (
    "The log has later requests. --apply-uncertain applies them, too, but may carry out some that had been refused."
)
COMPLETE: Final = "Nothing is missing: the files show no sign of a lost or changed write."
UNVERIFIED: Final = "No loss was found, but some checks were not possible: see above."


def check_not_left_behind(path: str) -> None:
    """Raise AdminError if `path` is the `member/snap/db` of a member whose store is still in the old layout."""
    file = Path(os.path.abspath(path))
    if file.parts[-3:] != ("member", "snap", "db") or find_spec("lmdb") is None:
        return
    # They need the libraries of a server.
    from etcdkit.server.datadir.layout import DataDir
    from etcdkit.server.upgrade.old_layout import find_store
    from etcdkit.server.upgrade.recognise import inspect

    directory = DataDir(file.parents[2])
    if find_store(directory) is None:
        return
    facts = inspect(directory, open_stores=False)
    if facts.database.is_intact and facts.database.path == directory.db:
        return
    data_dir = shlex.quote(str(directory.path))
    state = "is out of date" if file.exists() else "does not exist"
    raise AdminError(
        f"{path} {state}: this member is of a release before 0.5. Use `etcdctl snapshot save FILE` while it runs, "
        f"or `etcdutl snapshot save --data-dir {data_dir} FILE` when it is stopped",
    )


def check_nothing_missing(missing: Sequence[str], *, accept_loss: bool) -> None:
    """Raise AdminError if a result would lack writes, unless the operator accepts that."""
    if missing and not accept_loss:
        more = f"; and {len(missing) - 1} more" if len(missing) > 1 else ""
        raise AdminError(
            f"writes are missing: {safe_text(missing[0])}{more}. To go on without them, pass --accept-loss"
        )


def report_of(rescued: Rescued) -> str:
    """Return the lines on a rescue: what the new data was made of, and what is missing or uncertain."""
    lines = [f"found: {note}" for note in rescued.notes]
    lines += [f"MISSING: {text}" for text in rescued.missing]
    lines += [f"UNCERTAIN: {text}" for text in rescued.uncertain]
    if rescued.has_unapplied:
        lines.append(UNAPPLIED)
    if not rescued.missing and not rescued.uncertain:
        lines.append(COMPLETE if rescued.is_verified else UNVERIFIED)
    return "\n".join([*map(safe_text, lines), ""])
