"""etcdutl snapshot restore | status; `etcdctl snapshot` uses them, too."""

from __future__ import annotations

from pathlib import Path
from typing import TYPE_CHECKING

from etcdkit.cli.common.exits import BAD_ARGS, ERROR, Exit
from etcdkit.cli.common.flags import ParsedFlags
from etcdkit.cli.etcdutl.session import OfflineSession, print_error

if TYPE_CHECKING:
    from etcdkit.cli.common.printer.base import Printer


def run_save(session: OfflineSession) -> None:
    data_dir, wal_dir = session.flags.string("data-dir"), session.flags.string("wal-dir")
    if not data_dir:
        print_error('Command "save" is deprecated, Use `etcdctl snapshot save` to download snapshot\n')
        raise Exit(BAD_ARGS, "In order to download snapshot use: `etcdctl snapshot save ...`")
    if len(session.words) != 1:
        raise Exit(BAD_ARGS, "snapshot save expects one argument")
    from etcdkit.cli.etcdutl.offline_save import save
    from etcdkit.server.repair.data_dir import DataDir

    source = DataDir(Path(data_dir), Path(wal_dir) if wal_dir else None)
    save(source, Path(session.words[0]), apply_uncertain=session.flags.boolean("apply-uncertain"))


def run_status(session: OfflineSession) -> None:
    check_status_words(session.words)
    print_status(session.words[0], session.printer())


def run_restore(session: OfflineSession) -> None:
    from etcdkit.cli.etcdutl import point_in_time

    if len(session.words) != 1 or not point_in_time.is_wanted(session.flags):
        restore(session.flags)
        return
    from etcdkit.cli.etcdutl.restore import Restoration

    Restoration(session.flags, print_error).run(lambda data_dir: point_in_time.snapshot_at(session.flags, data_dir))


def check_status_words(words: list[str]) -> None:
    if len(words) != 1:
        raise Exit(BAD_ARGS, "snapshot status requires exactly one argument")


def print_status(path: str, printer: Printer) -> None:
    """Print the status of a snapshot file."""
    from etcdkit.cli.common.snapshot_file import SnapshotFileError, snapshot_status
    from etcdkit.cli.etcdutl.database_file import check_not_left_behind

    check_not_left_behind(path)
    try:
        status = snapshot_status(path, printer.behavior)
    except SnapshotFileError as error:
        raise Exit(ERROR, str(error)) from None
    printer.snapshot_status(status)
    printer.flush()


def restore(flags: ParsedFlags) -> None:
    """Create a data directory from a snapshot, with the settings of the flags."""
    if len(flags.arguments) != 1:
        raise Exit(BAD_ARGS, "snapshot restore requires exactly one argument")
    from etcdkit.cli.etcdutl.point_in_time import check_is_whole
    from etcdkit.cli.etcdutl.restore import Restoration

    check_is_whole(flags.arguments[0])
    Restoration(flags, print_error).run()
