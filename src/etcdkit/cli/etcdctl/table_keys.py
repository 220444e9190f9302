"""The commands for folders, histories, exports and imports, which upstream lacks."""

from typing import Final

from etcdkit.cli.common.flags import BOOL, INT, STRING, CommandFlag
from etcdkit.cli.common.tree import Command

LS_DETAILS: Final = r"""A folder ends with the separator, and stands for all keys that begin with its name.
`ls /shop` prints the same as `ls /shop/`, but would also list /shopping. A key such as /shop/ looks
like a folder in `ls /shop/`, which says so on stderr. A script that descends should use -w json.

\xNN is a byte that is not printable, and \\ a backslash. -w json has the exact bytes, in base64:
`entries`, each with `key` and `is_folder`, and `revision`.

All keys are as of one revision. If it is compacted meanwhile, the exit code is 1. --command-timeout
applies to each request."""

HISTORY_DETAILS: Final = """The last line says whether the history ends at the key's creation or at a compaction. A
deletion ends a key's history, but `get --rev` still reads the values before it.

Bytes are escaped as by `ls`. -w json has `versions`, each like a line of an export, `revision`, and
`end`, which is created, compacted or missing."""

EXPORT_DETAILS: Final = """Prints one line of JSON for each key, all as of one revision. If that is compacted
meanwhile, the exit code is 1. --command-timeout applies to each request. To bring back deleted keys:

$ etcdctl export <prefix> --rev <revision before the deletion> | etcdctl import"""

IMPORT_DETAILS: Final = """Without a file, or with '-', it reads standard input. It never deletes a key.

  a key that                               counts as   is written
  does not exist                           new         always
  has another value, or has got a lease    changed     with --overwrite
  has the same value                       equal       never
  had a lease, such as a lock              leased      with --include-leased, by the rules above

-w json has these four counts, and `written`.

Before the first write, it checks the syntax, the sizes, and that the user may read and write each key.
It refuses an empty input, and an export that failed or was cut. To import a part of an export on
purpose, remove the marks export_begin and export_end from its lines.

It is not atomic: a transaction has up to 100 keys. If it is interrupted, run it again. If it times out
at the same line again, raise --command-timeout.

It needs room in TMPDIR for a copy of the keys and values. A transaction is slightly larger than a put:
to import a value that only just fitted into the member's --max-request-bytes, raise that limit."""

# Users type it from their habit with `get` and `del`.
PREFIX_FLAG: Final = CommandFlag("prefix", BOOL, "false", "has no effect: the argument is always a prefix")

KEY_COMMANDS: Final = (
    Command(
        "ls",
        "[options] [prefix]",
        "Lists the keys and folders right below a prefix",
        details=LS_DETAILS,
        flags=(PREFIX_FLAG, CommandFlag("separator", STRING, "/", "what ends the name of a folder")),
        module="ls",
        is_addition=True,
    ),
    Command(
        "history",
        "<key>",
        "Shows the values that a key has had, the newest first",
        details=HISTORY_DETAILS,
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
