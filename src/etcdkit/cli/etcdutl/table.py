"""The table of etcdutl's commands and flags.

Names, defaults and argument notations are those of etcdutl; the descriptions are our own.
"""

from __future__ import annotations

from typing import Final

from etcdkit.cli.common.completion_command import completion_command
from etcdkit.cli.common.flags import BOOL, DURATION, STRING, CommandFlag, FlagSet
from etcdkit.cli.common.tree import Command
from etcdkit.cli.common.usage_flags import USAGE_FLAGS
from etcdkit.cli.etcdutl.restore_flags import APPLY_UNCERTAIN, RESTORE_FLAGS
from etcdkit.cli.etcdutl.table_archive import ARCHIVE_COMMANDS, POINT_FLAGS
from etcdkit.cli.etcdutl.table_directories import DATA_DIR, DIRECTORY_COMMANDS, WAL_DIR

GLOBAL_FLAGS: Final = (
    CommandFlag("timeout", DURATION, "0s", "how long defrag, hashkv and migrate wait for a lock (0: no limit)"),
    CommandFlag("write-out", STRING, "simple", "output format: fields, json, protobuf, simple or table", "w"),
)

SNAPSHOT: Final = Command(
    "snapshot",
    "",
    "Inspect snapshots, and begin with one",
    children=(
        Command(
            "save",
            "<filename>",
            "Writes the keys of a stopped member to a file (`etcdctl snapshot save`: those of a running one)",
            flags=(APPLY_UNCERTAIN, DATA_DIR, WAL_DIR),
            module="snapshot",
            function="run_save",
        ),
        Command(
            "restore",
            "<filename> --data-dir {output dir} [options]",
            "Makes a member's data directory from a snapshot, or from that of a stopped member",
            flags=(*RESTORE_FLAGS, *POINT_FLAGS),
            module="snapshot",
            function="run_restore",
            required=("data-dir",),
        ),
        Command(
            "status",
            "<filename>",
            "Shows hash, revision, number of keys and size of a snapshot file",
            module="snapshot",
            function="run_status",
        ),
        Command(
            "usage",
            "<filename> [prefix] [options]",
            "Shows which prefixes fill a snapshot or a stopped member, and the share of old revisions",
            flags=USAGE_FLAGS,
            module="usage",
        ),
        *ARCHIVE_COMMANDS,
    ),
)

ROOT: Final = Command(
    "etcdutl",
    "",
    "Works on the files of etcd, without a server",
    children=(
        Command(
            "defrag",
            "",
            "Gives unused space of a stopped member back",
            flags=(CommandFlag("data-dir", STRING, "", "Required. Data directory of the stopped member"),),
            module="defrag",
            required=("data-dir",),
        ),
        SNAPSHOT,
        *DIRECTORY_COMMANDS,
        Command("version", "", "Prints the version", module="version"),
        completion_command("etcdutl"),
        Command("help", "[command]", "Explains a command", module="help"),
    ),
)


def own_flags(path: list[Command]) -> list[CommandFlag]:
    """Return only the flags of the last command, including `--help`; for the root these are all."""
    command = path[-1]
    flags = [*command.flags, CommandFlag("help", BOOL, "false", f"help for {command.name}", shorthand="h")]
    return [*flags, *GLOBAL_FLAGS] if len(path) == 1 else flags


def flags_of(path: list[Command]) -> list[CommandFlag]:
    """Return all flags of a command."""
    return own_flags(path) if len(path) == 1 else [*own_flags(path), *GLOBAL_FLAGS]


# The flags known before the command is found: enough to separate flags from commands.
ROOT_FLAGS: Final = FlagSet(flags_of([ROOT]))
