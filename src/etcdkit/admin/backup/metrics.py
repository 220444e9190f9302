"""Metrics about backups, as a file for the textfile collector of Prometheus' node exporter.

The file is replaced as a whole after each attempt. After a failure the figures of the newest archive stay. So one
alert on its age finds every kind of failure, also a process that has ended or hangs.
"""

import os
import re
from collections.abc import Sequence
from contextlib import suppress
from pathlib import Path

from etcdkit.admin.archive.folder import is_pending, saved_seconds
from etcdkit.admin.archive.history import History
from etcdkit.admin.metrics_file import format_gauge, label_text


def format_metrics(
    histories: Sequence[History], *, now: float, seconds: float, is_successful: bool, period_seconds: float
) -> str:
    """Return the file's text after an attempt to make an archive, which has taken `seconds`."""
    archives = [archive for history in histories for archive in history.archives]
    rows: list[tuple[str, str, object]] = [
        ("last_attempt_timestamp_seconds", "When the last attempt ended.", f"{now:.3f}"),
        ("last_attempt_successful", "Whether it made an archive, and all steps worked.", int(is_successful)),
        ("last_attempt_duration_seconds", "How long it took.", f"{seconds:.3f}"),
        ("period_seconds", "The planned time between two archives.", f"{period_seconds:.3f}"),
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
    return "".join(format_gauge(f"etcd_backup_{name}", text, {"": value}) for name, text, value in rows)


def add_label(text: str, folder: Path) -> str:
    """Name the backup in each series. Of equal series in several files, the collector shows only the first."""
    label = label_text("directory", os.fsencode(os.path.abspath(folder)))
    return re.sub(r"(?m)^etcd_backup_\w+", lambda name: f"{name[0]}{{{label}}}", text)


def read_count(path: Path, name: str) -> int | None:
    """Return a whole number from the file that an earlier run has left, if there is one."""
    with suppress(OSError):
        pattern = rf"(?m)^etcd_backup_{name}(?:{{\S*}})? (\d+)$"
        if path.is_file() and (found := re.search(pattern, path.read_text("latin-1"))):
            return int(found[1])
    return None
