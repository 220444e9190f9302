"""The table of etcdutl's commands for whole data directories, and for the hash of a database."""

from __future__ import annotations

from typing import Final

from etcdkit.cli.common.flags import BOOL, INT, STRING, CommandFlag
from etcdkit.cli.common.tree import Command

DATA_DIR: Final = CommandFlag("data-dir", STRING, "", "data directory of the stopped member")
WAL_DIR: Final = CommandFlag("wal-dir", STRING, "", "folder of its log, when not in --data-dir")

DIRECTORY_COMMANDS: Final = (
    Command(
        "backup",
        "",
        "[legacy] Copies the data directory of a stopped member",
        flags=(
            DATA_DIR,
            WAL_DIR,
            CommandFlag("backup-dir", STRING, "", "data directory to make"),
            CommandFlag("backup-wal-dir", STRING, "", "folder of the new log, when not in --backup-dir"),
            CommandFlag("with-v3", BOOL, "true", "copy the keys of the v3 API, too; if false, the member may run"),
        ),
        module="backup",
        required=("data-dir", "backup-dir"),
    ),
    Command(
        "check",
        "",
        "Checks a stopped member before an upgrade",
        children=(
            Command(
                "v2store",
                "",
                "Searches for content of the v2 API, which etcd 3.6 refuses",
                flags=(DATA_DIR, WAL_DIR),
                module="check",
                function="run_v2store",
                required=("data-dir",),
            ),
        ),
    ),
    Command(
        "export-data-dir",
        "<new directory>",
        "Makes a data directory for Go's etcd from that of a stopped member",
        flags=(DATA_DIR, WAL_DIR),
        module="export_data_dir",
        required=("data-dir",),
    ),
    Command(
        "hashkv",
        "<filename>",
        "Prints the hash of all keys in a snapshot file or a data directory",
        flags=(CommandFlag("rev", INT, "0", "newest revision to hash; 0: all"),),
        module="hashkv",
        argument_count=1,
    ),
    Command(
        "migrate",
        "",
        "Makes the database of a stopped member fit for another version of etcd",
        flags=(
            DATA_DIR,
            CommandFlag("target-version", STRING, "", "that version, as X.Y; at least 3.5"),
            CommandFlag("force", BOOL, "false", "set the version even if the migration fails; not recommended"),
        ),
        module="migrate",
        required=("data-dir", "target-version"),
    ),
)
