"""etcdutl migrate --data-dir --target-version X.Y: makes a stopped member's database fit for etcd 3.5, 3.6 or 3.7.

Upstream: etcdutl/etcdutl/migrate_command.go of 3.6, where this command is new.
"""

import os
from pathlib import Path
from typing import Final

from etcdkit.base.disk.presence import exists
from etcdkit.base.go.text import GoError, parse_int, quote_text
from etcdkit.base.invariant import InvariantError
from etcdkit.cli.common.exits import BAD_ARGS, ERROR, Exit
from etcdkit.cli.common.output import print_error
from etcdkit.cli.common.zap import console_line
from etcdkit.cli.etcdutl.database_file import wait_closed
from etcdkit.cli.etcdutl.session import OfflineSession
from etcdkit.server.datadir.layout import DataDir
from etcdkit.server.datadir.offline import rewriting_database
from etcdkit.server.repair.storage_version import OLDEST, MigrationRefused, Version, migrate
from etcdkit.server.upgrade.old_layout import find_store_file

TOO_OLD: Final = "failed to detect storage version. Please make sure you are using data dir from etcd v3.5 and older"
# The lines of the source at which etcd writes these messages.
CALLERS: Final = frozendict(
    {
        TOO_OLD: "etcdutl/migrate_command.go:132",
        "storage version up-to-date": "etcdutl/migrate_command.go:136",
        "normal migrate failed, trying with force": "etcdutl/migrate_command.go:150",
        "forcefully cleared storage version": "etcdutl/migrate_command.go:163",
        "forcefully set storage version": "etcdutl/migrate_command.go:166",
        "updated storage version": "schema/migration.go:65",
    }
)


def run(session: OfflineSession) -> None:
    flags = session.flags
    target = parse_version(flags.string("target-version"))
    data_dir = DataDir(Path(flags.string("data-dir")))
    if not find_store_file(data_dir) and not exists(data_dir.db):
        raise Exit(ERROR, f"stat {os.path.normpath(data_dir.db)}: no such file or directory")
    wait_closed(flags.string("data-dir"), session.lock_seconds)
    try:
        with rewriting_database(data_dir, print_error):
            migrate(data_dir, target, is_forced=flags.boolean("force"), log=_log)
    except MigrationRefused as error:
        if str(error) == "missing term information":
            _log("error", TOO_OLD, {})
        raise Exit(ERROR, str(error)) from None
    except InvariantError as error:
        raise Exit(ERROR, str(error)) from None


def parse_version(text: str) -> Version:
    """Return the version that the user typed; end the program if it is not one, or too old."""
    if text.count(".") != 1:
        raise Exit(BAD_ARGS, f'wrong target version format, expected "X.Y", got {quote_text(text)}')
    try:
        major, minor = (parse_int(part, 10) for part in text.split("."))
    except GoError as error:
        raise Exit(BAD_ARGS, f"failed to parse target version: {error}") from None
    version = Version(major, minor)
    if version < OLDEST:
        raise Exit(BAD_ARGS, f'target version "{version}" not supported. Minimal "3.5"')
    return version


def _log(level: str, message: str, fields: dict[str, object]) -> None:
    print_error(console_line(level, message, caller=CALLERS[message], fields=fields))
