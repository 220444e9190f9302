"""The command that helps if a member refuses its files: every such refusal names it (docs/operate/recovery.md)."""

from __future__ import annotations

import os
import shlex
from pathlib import Path


def rescue_command(data_dir: Path | str) -> str:
    """Return the command that makes a new data directory from all that is left in a damaged one."""
    path = os.path.abspath(data_dir)
    return shlex.join(["etcdutl", "snapshot", "restore", path, "--data-dir", f"{path}.restored"])


def rescue_hint(store: Path) -> str:
    """Return a sentence with the command, for an error of the store of a member: `<data directory>/member/store`."""
    command = rescue_command(store.parent.parent)
    return (
        "If other members of the cluster work, remove this one and add it anew. Else this (plus --from-wal-dir, if "
        f"the member has a --wal-dir) makes a new cluster of one member from all that is left: {command}"
    )
