"""The table of etcdutl's commands and flags.

Names, defaults and argument notations are those of etcdutl; the descriptions are our own.
"""

from typing import Final

from etcdkit.cli.common.completion_command import completion_command
from etcdkit.cli.common.flags import BOOL, DURATION, INT, STRING, CommandFlag, FlagSet
from etcdkit.cli.common.tree import Command
from etcdkit.cli.common.usage_flags import USAGE_FLAGS
from etcdkit.cli.etcdutl import details
from etcdkit.cli.etcdutl.restore_flags import ACCEPT_LOSS, APPLY_UNCERTAIN, RESTORE_FLAGS, SKIP_HASH_CHECK

GLOBAL_FLAGS: Final = (
    CommandFlag("timeout", DURATION, "0s", "how long defrag, hashkv and migrate wait for a lock (0: no limit)"),
    CommandFlag("write-out", STRING, "simple", "output format: fields, json, protobuf, simple or table", "w"),
)
DATA_DIR: Final = CommandFlag("data-dir", STRING, "", "data directory of the stopped member")
WAL_DIR: Final = CommandFlag("wal-dir", STRING, "", "directory of its log, when not in --data-dir")
REVISION_FLAG: Final = CommandFlag("revision", INT, "0", "as of this revision (0: the last one)")

# Flags of `restore` whose argument is a directory of archives.
POINT_FLAGS: Final = (
    CommandFlag("at", STRING, "", "from a directory of archives: the last state before this time (2026-01-31T12:00Z)"),
    CommandFlag("revision", INT, "0", "from a directory of archives: the state at this revision (0: the last one)"),
    CommandFlag("history", INT, "0", "from a directory of archives: this timeline, as numbered by `snapshot ls`"),
)

# Our own: they look into archives.
ARCHIVE_COMMANDS: Final = (
    Command(
        "verify",
        "<filename>...",
        "Verifies a snapshot: hash, pages, revisions, leases, users, roles",
        details=details.VERIFY_DETAILS,
        flags=(SKIP_HASH_CHECK,),
        module="archive",
        function="run_verify",
    ),
    Command(
        "ls",
        "<filename> [prefix]",
        "Lists the keys in a snapshot, or the timelines in a directory of archives",
        details=details.LS_DETAILS,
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
        "Prints a value from a snapshot, decoding Kubernetes objects",
        details=details.GET_DETAILS,
        flags=(REVISION_FLAG, CommandFlag("raw", BOOL, "false", "print the value as it is stored")),
        module="archive",
        function="run_get",
    ),
    Command(
        "diff",
        "<old filename> <new filename> [prefix]",
        "Lists the keys that differ between two snapshots: + new, - deleted, ~ other value",
        details="It takes only full archives. --values decodes Kubernetes objects, as `snapshot get` does.",
        flags=(CommandFlag("values", BOOL, "false", "print the differences of the values, too"),),
        module="archive",
        function="run_diff",
    ),
)

SNAPSHOT: Final = Command(
    "snapshot",
    "",
    "Inspect and restore snapshots",
    children=(
        Command(
            "save",
            "<filename>",
            "Writes the keys of a stopped member to a file (`etcdctl snapshot save`: those of a running one)",
            details=details.SAVE_DETAILS,
            flags=(ACCEPT_LOSS, APPLY_UNCERTAIN, DATA_DIR, WAL_DIR),
            module="snapshot",
            function="run_save",
        ),
        Command(
            "restore",
            "<filename> --data-dir {output dir} [options]",
            "Makes a member's data directory from a snapshot, or from that of a stopped member",
            details=details.RESTORE_DETAILS,
            flags=(*RESTORE_FLAGS, *POINT_FLAGS),
            module="snapshot",
            function="run_restore",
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
            "Shows storage usage by prefix, including old revisions, of a snapshot or a stopped member",
            details=details.USAGE_DETAILS,
            flags=(*USAGE_FLAGS, WAL_DIR),
            module="usage",
        ),
        *ARCHIVE_COMMANDS,
    ),
)

DIRECTORY_COMMANDS: Final = (
    Command(
        "backup",
        "",
        "[legacy] Copies the data directory of a stopped member",
        flags=(
            DATA_DIR,
            WAL_DIR,
            CommandFlag("backup-dir", STRING, "", "data directory to make"),
            CommandFlag("backup-wal-dir", STRING, "", "directory of the new log, when not in --backup-dir"),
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
        "Exports a stopped member's data directory for upstream etcd",
        details=details.EXPORT_DETAILS,
        flags=(DATA_DIR, WAL_DIR),
        module="export_data_dir",
        required=("data-dir",),
    ),
    Command(
        "hashkv",
        "<filename>",
        "Prints the hash of all keys in a snapshot file or a data directory",
        details=details.HASHKV_DETAILS,
        flags=(CommandFlag("rev", INT, "0", "newest revision to hash; 0: all"), WAL_DIR),
        module="hashkv",
        argument_count=1,
    ),
    Command(
        "inspect",
        "<data directory>",
        "Prints what a stopped member's data directory holds, and what a start would do",
        details=details.INSPECT_DETAILS,
        flags=(WAL_DIR,),
        module="inspect",
        argument_count=1,
    ),
    Command(
        "migrate",
        "",
        "Migrates a stopped member's database to another etcd version",
        flags=(
            DATA_DIR,
            CommandFlag("target-version", STRING, "", "that version, as X.Y; at least 3.5"),
            CommandFlag("force", BOOL, "false", "set the version even if the migration fails; not recommended"),
        ),
        module="migrate",
        required=("data-dir", "target-version"),
    ),
)

ROOT: Final = Command(
    "etcdutl",
    "",
    "Works on the files of etcd, without a server",
    details=details.ROOT_DETAILS,
    children=(
        Command(
            "defrag",
            "",
            "Defragments a stopped member to reclaim unused space",
            flags=(CommandFlag("data-dir", STRING, "", "Required. Data directory of the stopped member"),),
            module="defrag",
            required=("data-dir",),
        ),
        SNAPSHOT,
        *DIRECTORY_COMMANDS,
        Command("version", "", "Prints the version", module="common.version"),
        completion_command("etcdutl"),
        Command("help", "[command]", "Explains a command", module="etcdutl.help"),
    ),
)


def flags_of(path: list[Command]) -> list[CommandFlag]:
    """Return all flags of a command."""
    return [*path[-1].own_flags, *GLOBAL_FLAGS]


# The flags known before the command is found: enough to separate flags from commands.
ROOT_FLAGS: Final = FlagSet(flags_of([ROOT]))
