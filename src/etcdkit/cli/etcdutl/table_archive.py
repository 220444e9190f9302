"""The part of etcdutl's table that is our own: commands that look into archives."""

from __future__ import annotations

from typing import Final

from etcdkit.cli.common.flags import BOOL, INT, STRING, CommandFlag
from etcdkit.cli.common.tree import Command

REVISION_FLAG: Final = CommandFlag("revision", INT, "0", "as of this revision (0: the last one)")

# Flags of `restore` whose argument is a folder of archives.
POINT_FLAGS: Final = (
    CommandFlag("at", STRING, "", "from a folder of archives: the last state before this time (2026-01-31T12:00Z)"),
    CommandFlag("revision", INT, "0", "from a folder of archives: the state at this revision (0: the last one)"),
    CommandFlag("history", INT, "0", "from a folder of archives: this history, as `snapshot ls` numbers them"),
)

ARCHIVE_COMMANDS: Final = (
    Command(
        "verify",
        "<filename>...",
        "Reads all of a snapshot: hash, pages, revisions, leases, users, roles",
        flags=(
            CommandFlag(
                "skip-hash-check", BOOL, "false", "take a file without a hash, as the db of a data directory is"
            ),
        ),
        module="archive",
        function="run_verify",
    ),
    Command(
        "ls",
        "<filename> [prefix]",
        "Lists the keys in a snapshot, or the histories in a folder of archives",
        flags=(
            REVISION_FLAG,
            CommandFlag("long", BOOL, "false", "before each key: revision, version, size of the value, lease", "l"),
        ),
        module="archive",
        function="run_list",
    ),
    Command(
        "get",
        "<filename> <key>",
        "Prints a value in a snapshot, those of Kubernetes as text",
        flags=(REVISION_FLAG, CommandFlag("raw", BOOL, "false", "print the value as it is stored")),
        module="archive",
        function="run_get",
    ),
    Command(
        "diff",
        "<old filename> <new filename> [prefix]",
        "Lists the keys that differ between two snapshots: + new, - deleted, ~ other value",
        flags=(CommandFlag("values", BOOL, "false", "print the differences of the values, too"),),
        module="archive",
        function="run_diff",
    ),
)
