"""etcdctl snapshot save; `restore` and `status` are etcdutl's.

A snapshot is written to `<file>.part`, which is renamed to `<file>` only once it is complete and synced: an interrupted
download never looks like a snapshot.

With one of the flags BACKUP_FLAGS, `save` fills a folder instead.

`save FILE` waits for its member without a limit, unless --command-timeout is given. Unlike upstream, that limits only
the wait for a connection, not the download.
"""

__lazy_modules__ = ["etcdkit.admin.backup.save", "etcdkit.admin.backup.saver", "etcdkit.admin.backup.v2_keys"]

import os
import signal
import sys
from pathlib import Path
from typing import Final

from etcdkit.admin.backup.download import download
from etcdkit.admin.backup.save import save_archives
from etcdkit.admin.backup.saver import BackupSettings
from etcdkit.admin.backup.v2_keys import find_missing_v2
from etcdkit.admin.errors import reason_of
from etcdkit.base.disk.files import sync_name
from etcdkit.cli.common.admin_log import PrintedLog
from etcdkit.cli.common.exits import BAD_ARGS, ERROR, INTERRUPTED, Exit
from etcdkit.cli.etcdctl.session import Session
from etcdkit.cli.etcdctl.table_maintenance import BACKUP_FLAGS

PART_SUFFIX: Final = ".part"


def run_save(session: Session) -> None:
    if any(session.flags.is_given(flag.name) for flag in BACKUP_FLAGS):
        _save_into_folder(session)
        return
    if len(session.words) != 1:
        raise Exit(BAD_ARGS, "snapshot save expects one argument")
    path = session.words[0]
    session.settle()
    session.printer()
    endpoints = session.endpoints
    if len(endpoints) != 1:
        text = f"snapshot must be requested to one selected node, not multiple [{' '.join(endpoints)}]"
        raise Exit(INTERRUPTED, text)
    part = path + PART_SUFFIX
    log = PrintedLog()
    # Upstream limits the download, too. Then a healthy backup fails once its store has grown large enough.
    has_limit = session.flags.is_given("command-timeout") and session.command_seconds > 0
    session.is_endless = not has_limit
    version = download(session, log, endpoints[0], part, session.command_seconds if has_limit else None)
    try:
        os.replace(part, path)
    except OSError as error:
        os.unlink(part)
        raise Exit(INTERRUPTED, f"could not rename {part} to {path} ({reason_of(error)})") from None
    sync_name(path)
    log.step("saved", {"path": path})
    print(f"Snapshot saved at {path}")
    if version and session.behavior.prints_storage_details:
        print(f"Server version {version}")
    if session.flags.boolean("allow-missing-v2"):
        return
    if missing := find_missing_v2(session, endpoints[0], Path(path), "its snapshot"):
        if missing.is_certain:
            raise Exit(ERROR, missing.text)
        session.warn(missing.text)


def _save_into_folder(session: Session) -> None:
    if len(session.words) != 1:
        raise Exit(BAD_ARGS, "snapshot save expects one argument, with --every, --keep or --incremental a directory")
    settings = session.read_settings(BackupSettings)
    if session.flags.is_given("after-save") and not settings.after_save:
        raise Exit(BAD_ARGS, "empty string is passed to --after-save option")
    session.settle()
    session.pass_context_on(settings.after_save)
    if not (session.flags.string("discovery-srv") or session.endpoints):
        raise Exit(BAD_ARGS, "no endpoints are given")
    # The first attempt may be hours away, when nobody is at the terminal.
    if settings.every and sys.stdin and sys.stdin.isatty():
        session.ask_secrets()
    signals: list[int] = []
    if settings.incremental and settings.every:  # What it has followed since the last archive is saved first.
        for number in (signal.SIGTERM, signal.SIGINT):
            signal.signal(number, lambda number, frame: signals.append(number))
    save_archives(session, session.words[0], settings, is_stopping=lambda: bool(signals), log=PrintedLog())
