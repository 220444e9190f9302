"""Metrics about backups, as a file for the textfile collector of Prometheus' node exporter.

The file is replaced as a whole after each attempt. After a failure the figures of the newest archive stay. So one
alert on its age finds every kind of failure: `time() - etcd_backup_newest_timestamp_seconds > 86400`.
"""

from __future__ import annotations

import os
from collections.abc import Sequence
from pathlib import Path
from typing import Final, NamedTuple

from etcdkit.admin.archive.folder import is_pending, saved_seconds
from etcdkit.admin.archive.history import History

# The collector runs as another user, and the file has no secrets.
FILE_MODE: Final = 0o644


class Attempt(NamedTuple):
    """The last attempt to make an archive."""

    time: float  # Unix time of its end
    seconds: float
    is_successful: bool


def format_metrics(attempt: Attempt, histories: Sequence[History]) -> str:
    """Return the file's text; `histories` are those that are there now."""
    archives = [archive for history in histories for archive in history.archives]
    rows = [
        ("last_attempt_timestamp_seconds", "When the last attempt ended.", f"{attempt.time:.3f}"),
        (
            "last_attempt_successful",
            "Whether it made an archive, and all steps worked.",
            str(int(attempt.is_successful)),
        ),
        ("last_attempt_duration_seconds", "How long it took.", f"{attempt.seconds:.3f}"),
        ("archives", "Number of archives in the folder.", str(len(archives))),
        ("archives_pending", "Archives for which --after-save has not succeeded.", str(sum(map(is_pending, archives)))),
    ]
    if archives:
        newest = archives[-1]
        saved = saved_seconds(newest, attempt.time)
        rows += [
            ("newest_timestamp_seconds", "When the newest archive was complete.", f"{saved:.3f}"),
            ("newest_size_bytes", "Size of the newest archive.", str(newest.path.stat().st_size)),
            ("newest_revision", "Last revision in the newest archive.", str(newest.revision)),
            (
                "history",
                "Number of the newest history: it grows if the cluster is restored.",
                str(histories[-1].number),
            ),
        ]
    return "".join(
        f"# HELP etcd_backup_{name} {text}\n# TYPE etcd_backup_{name} gauge\netcd_backup_{name} {value}\n"
        for name, text, value in rows
    )


def write_metrics(path: Path, text: str) -> None:
    """Replace the file; a reader never sees half of it. Raise OSError."""
    part = path.with_name(f"{path.name}.{os.getpid()}")  # The collector reads only names that end in .prom.
    try:
        part.write_text(text)
        part.chmod(FILE_MODE)
        os.replace(part, path)
    finally:
        part.unlink(missing_ok=True)
