"""The part of etcdctl's table for the databases of members: defrag and snapshot."""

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

DEFRAG_DETAILS: Final = """An upstream member blocks while it defragments. A member goes on after a timeout, and each
request makes its own copy, so do not repeat a command that has not ended. After "the copy did not
catch up with the writes", repeat it under less load.

Before each step of --rolling, all voters must answer, and have a leader and no CORRUPT alarm. It
waits up to a minute for that; the first failure ends the command. If members advertise only a shared
URL, pass each member's own address in --endpoints. Learners are skipped: stop each, and run
`etcdutl defrag`.

--min-free is ignored during a NOSPACE alarm. Before it skips an etcdkit member, it waits while a
compaction advances. That needs /metrics on the client port."""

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

SAVE_DETAILS: Final = """With --every, --keep or --incremental the argument is a directory, and all endpoints are tried.
Each archive is read back and checked before it gets its name, and old ones are removed only after
that. A corrupt download stays as etcd-full.damaged. During a CORRUPT alarm, full archives fail and
none is removed; incremental ones go on, from members that the alarm does not name.

--every saves whenever the newest archive is that old. Each attempt reads certificates, addresses and
the directory anew; a password is asked for once. If the archives are gone, it warns of a lost mount.

If the cluster was restored or emptied, a new timeline begins. The last full archive of the old one
stays, with its incremental ones. Its others stay until there are --keep newer full archives, and
--keep periods have passed. The period is --every, or --full-every with --incremental or a timer.
If a compaction has left no archived key to compare, the earlier archives stay as long. A new timeline
then begins, unless all those keys had leases. Of several such timelines in a row, only the first
keeps its last archives.

--incremental reads all keys at each connection, and keeps their names in memory. Under a member's
--client-limit-bytes, each read can wait ten minutes, even after SIGTERM. After a gap, a full archive
follows once the last one is --every old. Without --every, only the time of each run is recorded. On
SIGTERM it saves the pending revisions. It exits with 1 if no member answers then, or if the next
archive must be full. A change of users, roles or authentication adds a full archive, at most one
for each --every. Those do not count for --keep; the newest --keep of them stay, too.

--after-save runs without a shell, and must not change the file. If it fails, the exit code is 1, and
NAME.db.pending marks the archive for a retry, newest first. Delete the mark to give up.

File names never go back in time. After a backup with a clock that was ahead, later archives get
names just after its name, with a warning. To get true names at once, move the directory aside.

With --metrics-file, each series has the label `directory`, quoted as in a URL. A new directory for
that file gets mode 0755. Archives have mode 0600."""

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
