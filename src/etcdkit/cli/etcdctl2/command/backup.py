"""etcdctl backup: copies a data directory, without a server. See `etcdctl2.backup`."""

import datetime
import os

from etcdkit.base.invariant import StorageError
from etcdkit.cli.common.lock_wait import wait_unlocked
from etcdkit.cli.etcdctl2.backup import IgnoredEntry, copy_member, make_empty_folder
from etcdkit.cli.etcdctl2.exits import BAD_ARGS, Failure
from etcdkit.cli.etcdctl2.output import print_error
from etcdkit.cli.etcdctl2.session import V2Session
from etcdkit.server.datadir.layout import DataDir
from etcdkit.server.upgrade.old_layout import find_store_file, lock_files


def run(session: V2Session) -> None:
    flags = session.flags
    with_v3 = flags.boolean("with-v3")
    source = DataDir.from_flags(flags.string("data-dir"), flags.string("wal-dir"))
    target = DataDir.from_flags(flags.string("backup-dir"), flags.string("backup-wal-dir"))
    try:
        make_empty_folder(str(target.snap))
    except (OSError, StorageError) as error:
        raise _fatal(f"failed creating backup snapshot dir {target.snap}: {_text_of(error, 'mkdir')}") from None
    try:
        for folder in (source.snap, source.wal):
            os.listdir(folder)
        if with_v3:
            for lock in lock_files(source) if find_store_file(source) else [source.db]:
                wait_unlocked(str(lock), on_wait=lambda: _log(f"waiting to acquire lock on {source.db}"))
        copy_member(source, target, with_v3=with_v3, on_ignored=_log_ignored)
    except (OSError, StorageError) as error:
        raise _fatal(_text_of(error, "open")) from None


def _text_of(error: Exception, step: str) -> str:
    if isinstance(error, OSError):
        return f"{step} {error.filename}: {(error.strerror or '').lower()}"
    return str(error)


def _fatal(text: str) -> Failure:
    return Failure(BAD_ARGS, f"{_stamp()} I | {text}\n")


def _log_ignored(ignored: IgnoredEntry) -> None:
    _log(f"{ignored.reason} {ignored.path}".rstrip())


def _log(text: str) -> None:
    print_error(f"{_stamp()} I | {text}")


def _stamp() -> str:
    return datetime.datetime.now().strftime("%Y-%m-%d %H:%M:%S.%f")
