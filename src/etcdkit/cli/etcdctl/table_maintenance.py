"""The part of etcdctl's table for the databases of members: defrag and snapshot."""

from __future__ import annotations

from typing import Final

from etcdkit.cli.common.flags import BOOL, DURATION, INT, STRING, CommandFlag
from etcdkit.cli.common.tree import Command
from etcdkit.cli.etcdutl.restore_flags import RESTORE_FLAGS

CLUSTER_FLAG: Final = CommandFlag("cluster", BOOL, "false", "ask all members of the cluster's member list")

DEFRAG_FLAGS: Final = (
    CLUSTER_FLAG,
    CommandFlag("data-dir", STRING, "", "first, the data directory of a stopped member"),
    CommandFlag("rolling", BOOL, "false", "with --cluster: the leader last, and only while all members are healthy"),
    CommandFlag("min-free", STRING, "0", "with --rolling: skip members with less free space (10%, 200MB)"),
    CommandFlag("disarm", BOOL, "false", "with --rolling: disarm NOSPACE alarms afterwards"),
)

DEFRAG_DETAILS: Final = """An upstream member blocks while it defragments. With --rolling the next one begins only when
all members are healthy again; the first failure ends the command."""

DEFRAG: Final = Command(
    "defrag",
    "",
    "Defragments members to reclaim unused space",
    details=DEFRAG_DETAILS,
    flags=DEFRAG_FLAGS,
    module="defrag",
)

# One of them turns the file of `snapshot save` into a directory.
BACKUP_FLAGS: Final = (
    CommandFlag("every", DURATION, "0s", "save archives into a directory at this interval"),
    CommandFlag("keep", INT, "0", "save into a directory, and retain only this many archives (0: all)"),
    CommandFlag("incremental", BOOL, "false", "save incremental archives, for point-in-time recovery"),
    CommandFlag("full-every", DURATION, "24h", "interval between full archives, with --incremental or from a timer"),
    CommandFlag("after-save", STRING, "", "save into a directory, and run this program with each new archive's path"),
    CommandFlag("metrics-file", STRING, "", "file for Prometheus' textfile collector (default: in the directory)"),
    CommandFlag(
        "allow-offline-stop", BOOL, "false", "with --incremental and --every: only warn if no member answers at SIGTERM"
    ),
)
ALLOW_MISSING_V2: Final = CommandFlag(
    "allow-missing-v2", BOOL, "false", "succeed although the cluster has v2 keys that this backup cannot have"
)

SAVE_DETAILS: Final = """With --every, --keep or --incremental the argument is a directory. Each archive is read
back and checked before it gets its name, and old ones are removed only after that. If the cluster was restored or
emptied, its old archives are not removed early, and the last of them never."""

SNAPSHOT: Final = Command(
    "snapshot",
    "<subcommand>",
    "Save, inspect and restore snapshots",
    children=(
        Command(
            "save",
            "<filename>",
            "Stores a member's database in a file",
            details=SAVE_DETAILS,
            flags=(*BACKUP_FLAGS, ALLOW_MISSING_V2),
            module="snapshot",
            function="run_save",
        ),
        Command(
            "restore",
            "<filename> [options]",
            "Makes a member's data directory from a snapshot",
            details="Moved to `etcdutl snapshot restore`.",
            flags=RESTORE_FLAGS,
            module="etcdutl.command.snapshot",
            function="run_restore",
            deprecated="Use `etcdutl snapshot restore` instead.",
        ),
        Command(
            "status",
            "<filename>",
            "Shows hash, revision, number of keys and size of a snapshot file",
            details="Moved to `etcdutl snapshot status`.",
            module="etcdutl.command.snapshot",
            function="run_status",
            deprecated="Use `etcdutl snapshot status` instead.",
        ),
    ),
)
