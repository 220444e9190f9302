"""Metrics about backups, as a file for the textfile collector of Prometheus' node exporter.

The file is replaced as a whole after each attempt. After a failure the figures of the newest archive stay. So one
alert on its age finds every kind of failure: `time() - etcd_backup_newest_timestamp_seconds > 86400`.
"""

from __future__ import annotations

from collections.abc import Sequence
from typing import Final

from etcdkit.admin.archive.folder import is_pending, saved_seconds
from etcdkit.admin.archive.history import History

# The collector runs as another user, and the file has no secrets.
METRICS_MODE: Final = 0o644


def format_metrics(histories: Sequence[History], *, now: float, seconds: float, is_successful: bool) -> str:
    """Return the file's text after an attempt to make an archive, which has taken `seconds`."""
    archives = [archive for history in histories for archive in history.archives]
    rows: list[tuple[str, str, object]] = [
        ("last_attempt_timestamp_seconds", "When the last attempt ended.", f"{now:.3f}"),
        ("last_attempt_successful", "Whether it made an archive, and all steps worked.", int(is_successful)),
        ("last_attempt_duration_seconds", "How long it took.", f"{seconds:.3f}"),
        ("archives", "Number of archives in the directory.", len(archives)),
        ("archives_pending", "Archives for which --after-save has not succeeded.", sum(map(is_pending, archives))),
    ]
    if archives:
        newest = archives[-1]
        saved = saved_seconds(newest, now)
        rows += [
            ("newest_timestamp_seconds", "When the newest archive was complete.", f"{saved:.3f}"),
            ("newest_size_bytes", "Size of the newest archive.", newest.path.stat().st_size),
            ("newest_revision", "Last revision in the newest archive.", newest.revision),
            ("history", "Number of the newest timeline; a restored cluster starts a new one.", histories[-1].number),
        ]
    return "".join(
        f"# HELP etcd_backup_{name} {text}\n# TYPE etcd_backup_{name} gauge\netcd_backup_{name} {value}\n"
        for name, text, value in rows
    )
