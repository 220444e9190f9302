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
    CommandFlag("disarm", BOOL, "false", "with --rolling: disarm the alarms NOSPACE afterwards"),
)

DEFRAG_DETAILS: Final = """A member does not answer while it works on this. With --rolling the next one begins only when
all members are healthy again; the first failure ends the command."""

DEFRAG: Final = Command(
    "defrag",
    "",
    "Gives unused space of members back",
    details=DEFRAG_DETAILS,
    flags=DEFRAG_FLAGS,
    module="defrag",
)

# One of them turns the file of `snapshot save` into a folder.
BACKUP_FLAGS: Final = (
    CommandFlag("every", DURATION, "0s", "save into a folder, again and again, with this time between two archives"),
    CommandFlag("keep", INT, "0", "save into a folder, and remove all but so many archives afterwards (0: none)"),
    CommandFlag(
        "incremental", BOOL, "false", "save into a folder only what is new since the last archive, with its times"
    ),
    CommandFlag(
        "full-every", DURATION, "24h", "the time between two full archives, with --incremental or from a timer"
    ),
    CommandFlag("after-save", STRING, "", "save into a folder, and run this program with the path of each new archive"),
    CommandFlag(
        "metrics-file", STRING, "", "where metrics for Prometheus' textfile collector go (default: in the folder)"
    ),
    CommandFlag(
        "allow-offline-stop", BOOL, "false", "with --incremental and --every: only warn if no member answers at SIGTERM"
    ),
)

SAVE_DETAILS: Final = """With --every, --keep or --incremental the argument is a folder. Each archive is read
back and checked before it gets its name, and old ones are removed only after that. If the cluster was restored or
emptied, its old archives are not removed early, and the last of them never."""

SNAPSHOT: Final = Command(
    "snapshot",
    "<subcommand>",
    "Save and inspect snapshots, and begin with one",
    children=(
        Command(
            "save",
            "<filename>",
            "Stores a member's database in a file",
            details=SAVE_DETAILS,
            flags=BACKUP_FLAGS,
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
