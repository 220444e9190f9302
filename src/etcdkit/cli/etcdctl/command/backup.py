"""etcdctl snapshot save DIR, with --every, --keep or --incremental: regular archives, each one checked.

Without --every it makes one archive, for cron or a systemd timer, and the exit code says whether that worked. With
--every it stays, and makes the next archive when the newest one is that old: a restart makes no additional one. If the
first endpoint does not answer, the next one is asked.

`etcdkit.cli.etcdctl.backup` does the work.
"""

from __future__ import annotations

import shlex
import stat
import time
from pathlib import Path

from etcdkit.cli.common.exits import BAD_ARGS, ERROR, Exit
from etcdkit.cli.etcdctl.backup.folder import FOLDER_MODE, LISTED_FOLDER_MODE, BackupFolder
from etcdkit.cli.etcdctl.backup.incremental import IncrementalSaver
from etcdkit.cli.etcdctl.backup.saver import METRICS_NAME, RETRY_SECONDS, Saver, seconds_until_due
from etcdkit.cli.etcdctl.session import Session


def run(session: Session) -> None:
    flags = session.flags
    if len(session.words) != 1:
        raise Exit(BAD_ARGS, "snapshot save expects one argument, with --every, --keep or --incremental a folder")
    every = flags.seconds("every")
    if min(every, flags.seconds("full-every"), flags.integer("keep")) < 0:
        raise Exit(BAD_ARGS, "--every, --full-every and --keep must not be negative")
    if flags.is_given("after-save") and not flags.string("after-save"):
        raise Exit(BAD_ARGS, "empty string is passed to --after-save option")
    session.settle()
    if not session.endpoints:
        raise Exit(BAD_ARGS, "no endpoints are given")
    saver = Saver(session, open_folder(session))
    try:
        if flags.boolean("incremental") and every:
            IncrementalSaver(session, saver).run()
        elif flags.boolean("incremental"):
            IncrementalSaver(session, saver).save_once()
        elif every:
            save_regularly(saver, every)
        else:
            saver.save_full()
    except Exit:
        with saver.tolerated():
            saver.finish(wait=True)  # An archive that was saved before the failure still goes to --after-save.
        raise
    saver.finish(wait=True)
    if saver.is_after_save_failing:
        raise Exit(ERROR, "--after-save has failed: some archives still wait for it")


def open_folder(session: Session) -> BackupFolder:
    """Open the folder. If the metrics go into it, other users must be able to list it."""
    path = Path(session.words[0])
    if session.flags.string("metrics-file"):
        return BackupFolder(path, FOLDER_MODE)
    folder = BackupFolder(path, LISTED_FOLDER_MODE)
    if not path.stat().st_mode & (stat.S_IXGRP | stat.S_IXOTH):
        session.print_error(
            f"Warning: a collector that runs as another user cannot read {path / METRICS_NAME}. Use --metrics-file, or "
            f"`chmod 755 {shlex.quote(str(path))}`: the archives themselves stay private\n"
        )
    return folder


def save_regularly(saver: Saver, every: float) -> None:
    """Make full archives until a signal ends the program."""
    pause = seconds_until_due(saver.folder.archives(), every, time.time())
    while True:
        saver.pause(pause)
        pause = min(every, RETRY_SECONDS)
        with saver.tolerated():
            try:
                saver.save_full()
            finally:
                pause = max(pause, seconds_until_due(saver.folder.archives(), every, time.time()))
