"""Saves archives into a folder: `etcdctl snapshot save DIR`, with --every, --keep or --incremental.

Without --every it makes one archive, for cron or a systemd timer, and raises an error if that fails. With
--every it stays, and makes the next archive when the newest one is that old: a restart makes no additional one. If the
first endpoint does not answer, the next one is asked.
"""

# Only for annotations.
__lazy_modules__ = ["etcdkit.client.sync.client"]

import shlex
import stat
import time
from collections.abc import Callable
from contextlib import suppress
from math import inf
from pathlib import Path

from etcdkit.admin.access import DEFAULT_LOG, AdminLog, ClusterAccess, access_of
from etcdkit.admin.archive.folder import CLOCK_TOLERANCE_MS, Archive, saved_seconds
from etcdkit.admin.arguments import naming_arguments
from etcdkit.admin.backup.folder import FOLDER_MODE, LISTED_FOLDER_MODE, BackupFolder
from etcdkit.admin.backup.incremental import IncrementalSaver
from etcdkit.admin.backup.metrics import add_label, format_metrics
from etcdkit.admin.backup.saver import AFTER_SAVE, METRICS_NAME, RETRY_SECONDS, V2_KEYS, BackupSettings, Saver
from etcdkit.admin.errors import AdminError, FileError
from etcdkit.admin.metrics_file import write_metrics
from etcdkit.client.sync.client import Client


@naming_arguments()
def save_archives(
    client: Client | ClusterAccess,
    folder: str | Path,
    settings: BackupSettings = BackupSettings(),  # noqa: B008 (it is frozen)
    *,
    is_stopping: Callable[[], bool] = lambda: False,
    log: AdminLog = DEFAULT_LOG,
) -> list[Archive]:
    """Save once, or with `settings.every` until `is_stopping`. Return the folder's archives. Raise AdminError."""
    saver = Saver(access_of(client), log, _open_folder(Path(folder), settings, log), settings)
    incremental = IncrementalSaver(saver, is_stopping)
    try:
        try:
            if settings.every and _seconds_until_first(saver):
                saver.report_start()
            if settings.incremental and settings.every:
                incremental.run()
            elif settings.incremental:
                incremental.save_once()
            elif settings.every:
                _save_regularly(saver, settings.every, is_stopping)
            else:
                saver.save_full()
        except AdminError:
            with saver.tolerated():
                saver.finish(wait=True)  # An archive that was saved before the failure still goes to --after-save.
            raise
        saver.finish(wait=True)
        if AFTER_SAVE in saver.failed:
            raise AdminError("--after-save has failed: some archives still wait for it")
        if V2_KEYS in saver.failed:
            raise AdminError("the last archive lacks the cluster's v2 keys; --allow-missing-v2 accepts that")
        return saver.folder.archives()
    finally:
        if incremental.abandoned is None:
            saver.folder.close()
        else:
            incremental.abandoned.add_done_callback(lambda _: saver.folder.close())


def _open_folder(path: Path, settings: BackupSettings, log: AdminLog) -> BackupFolder:
    """Open the folder. If the metrics go into it, other users must be able to list it."""
    if settings.metrics_file:
        try:
            return BackupFolder(path, FOLDER_MODE)
        except FileError:
            period = settings.every or settings.full_every
            text = format_metrics([], now=time.time(), seconds=0, is_successful=False, period_seconds=period)
            with suppress(OSError):
                write_metrics(Path(settings.metrics_file), add_label(text, path))
            raise
    folder = BackupFolder(path, LISTED_FOLDER_MODE)
    if not path.stat().st_mode & (stat.S_IXGRP | stat.S_IXOTH):
        log.warn(
            f"a collector that runs as another user cannot read {path / METRICS_NAME}. Use --metrics-file, or "
            f"`chmod 755 {shlex.quote(str(path))}`: the archives themselves stay private"
        )
    return folder


def _seconds_until_first(saver: Saver) -> float:
    """Return when the first archive is due. A name from the future must not put it off at each restart."""
    archives, now = saver.folder.archives(), time.time()
    age = now - saved_seconds(archives[-1], now) if archives else inf
    return 0.0 if age < -CLOCK_TOLERANCE_MS / 1000 else max(saver.settings.every - max(age, 0.0), 0.0)


def _save_regularly(saver: Saver, every: float, is_stopping: Callable[[], bool]) -> None:
    pause = _seconds_until_first(saver)
    while True:
        saver.pause(pause, is_stopping)
        if is_stopping():
            return
        with saver.tolerated():
            saver.save_full()
        pause = max(min(every, RETRY_SECONDS), saver.saved_at + every - time.monotonic())
