"""etcdutl snapshot restore | status; `etcdctl snapshot` uses them, too."""

__lazy_modules__ = [
    "etcdkit.admin",
    "etcdkit.admin.point_in_time",
    "etcdkit.cli.common.admin_log",
    "etcdkit.cli.common.snapshot_file",
    "etcdkit.cli.etcdutl.offline_save",
]

from dataclasses import replace
from datetime import datetime
from pathlib import Path

from etcdkit.admin import restoration
from etcdkit.admin.errors import file_errors
from etcdkit.admin.point_in_time import PointInTime
from etcdkit.cli.common.admin_log import PrintedLog
from etcdkit.cli.common.exits import BAD_ARGS, Exit, command_text
from etcdkit.cli.common.flags import ParsedFlags
from etcdkit.cli.common.output import print_error
from etcdkit.cli.common.session import CommandSession
from etcdkit.cli.common.snapshot_file import snapshot_status
from etcdkit.cli.etcdutl.database_file import check_exists, warn_of_later_requests
from etcdkit.cli.etcdutl.offline_save import save
from etcdkit.cli.etcdutl.session import OfflineSession


def run_save(session: OfflineSession) -> None:
    if not session.flags.string("data-dir"):
        print_error('Command "save" is deprecated, Use `etcdctl snapshot save` to download snapshot\n')
        raise Exit(BAD_ARGS, "In order to download snapshot use: `etcdctl snapshot save ...`")
    if len(session.words) != 1:
        raise Exit(BAD_ARGS, "snapshot save expects one argument")
    target = Path(session.words[0])
    apply_uncertain, accept_loss = session.flags.boolean("apply-uncertain"), session.flags.boolean("accept-loss")
    with file_errors(target):
        save(session.data_dir(), target, apply_uncertain=apply_uncertain, accept_loss=accept_loss)
    print(f"Snapshot saved at {target}")


def run_status(session: CommandSession) -> None:
    if len(session.words) != 1:
        raise Exit(BAD_ARGS, "snapshot status requires exactly one argument")
    printer = session.printer()
    check_exists(session.words[0])
    printer.snapshot_status(snapshot_status(session.words[0], session.behavior))
    printer.flush()
    warn_of_later_requests(session.words[0])


def run_restore(session: CommandSession) -> None:
    flags = session.flags
    if len(flags.arguments) != 1:
        raise Exit(BAD_ARGS, "snapshot restore requires exactly one argument")
    if flags.is_given("mark-compacted") and flags.boolean("mark-compacted") != bool(flags.integer("bump-revision")):
        raise Exit(BAD_ARGS, "--mark-compacted required if --revision-bump > 0")
    settings = session.read_settings(restoration.RestoreSettings)
    if not flags.is_given("bump-revision"):
        settings = replace(settings, bump_revision=None)
    source, data_dir = flags.arguments[0], flags.string("data-dir") or f"{settings.name}.etcd"
    point = _read_point(flags) if any(map(flags.is_given, ("history", "at", "revision"))) else None
    restoration.restore(source, data_dir, settings, point=point, log=PrintedLog())


def _read_point(flags: ParsedFlags) -> PointInTime:
    if flags.is_given("at") and flags.is_given("revision"):
        raise Exit(BAD_ARGS, "--at and --revision cannot be set at the same time, choose one")
    at = parse_time(flags.string("at")) if flags.is_given("at") else None
    history = flags.integer("history") if flags.is_given("history") else None
    try:
        return PointInTime(at=at, revision=flags.integer("revision"), history=history)
    except ValueError as error:
        raise Exit(BAD_ARGS, command_text(error)) from None


def parse_time(text: str) -> datetime:
    """Return a time like 2026-01-31T12:00Z. Raise Exit."""
    try:
        time = datetime.fromisoformat(text)
    except ValueError:
        raise Exit(BAD_ARGS, f"invalid time {text!r}: write it as 2026-01-31T12:00Z") from None
    if time.tzinfo is None:
        raise Exit(BAD_ARGS, f"the time {text!r} has no zone: add Z for UTC, or an offset such as +02:00")
    return time
