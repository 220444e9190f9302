"""The commands for folders, histories, exports and imports, which upstream lacks."""

from __future__ import annotations

from typing import Final

from etcdkit.cli.common.flags import BOOL, INT, STRING, CommandFlag
from etcdkit.cli.common.tree import Command

IMPORT_DETAILS: Final = """Without a file, or with '-', it reads standard input. It checks the whole file before the
first write, and never deletes a key. If it is interrupted, run it again."""

EXPORT_DETAILS: Final = """Prints one line of JSON for each key, all as of one revision. To bring back deleted keys:

$ etcdctl export <prefix> --rev <revision before the deletion> | etcdctl import"""

# Users type it from their habit with `get` and `del`.
PREFIX_FLAG: Final = CommandFlag("prefix", BOOL, "false", "has no effect: the argument is always a prefix")

KEY_COMMANDS: Final = (
    Command(
        "ls",
        "[options] [prefix]",
        "Lists the keys and folders right below a prefix",
        details="A folder ends with the separator, and stands for all keys that begin with its name.",
        flags=(PREFIX_FLAG, CommandFlag("separator", STRING, "/", "what ends the name of a folder")),
        module="ls",
        is_addition=True,
    ),
    Command(
        "history",
        "<key>",
        "Shows the values that a key has had, the newest first",
        details="The last line says whether the history ends at the key's creation or at a compaction.",
        module="history",
        is_addition=True,
    ),
    Command(
        "export",
        "[options] [prefix]",
        "Prints the keys below a prefix as a file for import",
        details=EXPORT_DETAILS,
        flags=(PREFIX_FLAG, CommandFlag("rev", INT, "0", "read as of this revision (0: now)")),
        module="export_keys",
        is_addition=True,
    ),
    Command(
        "import",
        "[options] [file]",
        "Writes the keys of an export",
        details=IMPORT_DETAILS,
        flags=(
            CommandFlag("dry-run", BOOL, "false", "only check, and count new, changed and equal keys"),
            CommandFlag("include-leased", BOOL, "false", "also write keys that had a lease; they will not expire"),
            CommandFlag("overwrite", BOOL, "false", "also write keys that exist with another value"),
        ),
        module="import_keys",
        is_addition=True,
    ),
)
