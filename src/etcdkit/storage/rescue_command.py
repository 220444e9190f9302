"""The command that helps if a member refuses its files: every such refusal names it (docs/operate/recovery.md)."""

import os
import shlex
from pathlib import Path
from typing import Final

_REPLACE: Final = "If the cluster has a quorum, replace this member. Otherwise"


def rescue_command(data_dir: Path | str, wal_dir: Path | None = None, *, database: Path | None = None) -> str:
    """Return the command that makes a new data directory from all that is left in one, or only from its `database`."""
    path = os.path.abspath(data_dir)
    source = [os.path.abspath(database), "--skip-hash-check", "--accept-loss"] if database else [path]
    if wal_dir:
        source += ["--from-wal-dir", os.path.abspath(wal_dir)]
    return shlex.join(["etcdutl", "snapshot", "restore", *source, "--data-dir", f"{path}.restored"])


def rescue_advice(data_dir: Path, wal_dir: Path | None) -> str:
    return f"{_REPLACE} run: {rescue_command(data_dir, wal_dir)}"


def find_data_dir(file: Path) -> Path | None:
    return next((parent.parent for parent in file.absolute().parents if parent.name == "member"), None)


def rescue_hint(file: Path) -> str:
    """Return the advice for a corrupt file: one below a data directory whose log is not known here, or a copy."""
    file = file.absolute()
    if data_dir := find_data_dir(file):
        return f"{_REPLACE} (adding any --wal-dir as --from-wal-dir) run: {rescue_command(data_dir)}"
    snap = f"{file}.etcd/member/snap"
    steps = [
        shlex.join(["mkdir", "-p", snap]),
        shlex.join(["cp", str(file), f"{snap}/db"]),
        rescue_command(f"{file}.etcd") + " --accept-loss",  # there is no log
    ]
    return f"To rescue what is left in it, run: {' && '.join(steps)}"
