"""The table of the commands that copy, measure or examine whole clusters: see `table`."""

from __future__ import annotations

from typing import Final

from etcdkit.cli.common.flags import BOOL, INT, STRING, STRINGS, UINT, CommandFlag
from etcdkit.cli.common.tree import Command

MAKE_MIRROR: Final = Command(
    "make-mirror",
    "[options] <destination>",
    "Keeps a copy of keys in another cluster",
    details="The destination is one endpoint. If it has keys that the source lacks, pass --prune or --keep-extra.",
    flags=(
        CommandFlag("dest-cacert", STRING, "", "CA bundle (file) that the destination's certificate is verified with"),
        CommandFlag("dest-cert", STRING, "", "client certificate for the destination (file)"),
        CommandFlag("dest-insecure-transport", BOOL, "true", "connect to it without TLS when no certificate is given"),
        CommandFlag("dest-key", STRING, "", "key of that client certificate (file)"),
        CommandFlag("dest-password", STRING, "", "password of --dest-user, which then must not carry one"),
        CommandFlag("dest-prefix", STRING, "", "key prefix in the destination, in place of --prefix"),
        CommandFlag(
            "dest-user", STRING, "", "user[:password] for the destination; asks for the password when it is missing"
        ),
        CommandFlag("keep-extra", BOOL, "false", "keep the keys below the destination's prefix that the source lacks"),
        CommandFlag(
            "max-txn-ops", UINT, "128", "most changes in one transaction; a larger revision is split (0: never)"
        ),
        CommandFlag("no-dest-prefix", BOOL, "false", "remove --prefix from the copied keys"),
        CommandFlag("prefix", STRING, "", "copy only the keys with this prefix"),
        CommandFlag("prune", BOOL, "false", "delete the keys below the destination's prefix that the source lacks"),
        CommandFlag("rev", INT, "0", "copy only the changes from this revision on (0: all keys, then changes)"),
    ),
    module="make_mirror",
)


def _check_flags(prefix: str) -> tuple[CommandFlag, ...]:
    return (
        CommandFlag("auto-compact", BOOL, "false", "compact the history afterwards"),
        CommandFlag("auto-defrag", BOOL, "false", "defragment all endpoints afterwards"),
        CommandFlag("load", STRING, "s", "how much is written: s(small), m(medium), l(large) or xl(xLarge)"),
        CommandFlag("prefix", STRING, prefix, "prefix of the written keys; it must be unused"),
    )


CHECK: Final = Command(
    "check",
    "<subcommand>",
    "Measure a cluster under load",
    children=(
        Command(
            "perf",
            "[options]",
            "Tells whether the cluster keeps up with a load of writes for a minute",
            flags=_check_flags("/etcdctl-check-perf/"),
            module="check",
            function="run_perf",
        ),
        Command(
            "datascale",
            "[options]",
            "Shows how much memory the first endpoint needs for many keys",
            details="The keys are written to all endpoints, and deleted afterwards.",
            flags=_check_flags("/etcdctl-check-datascale/"),
            module="check",
            function="run_datascale",
        ),
    ),
)

DOCTOR: Final = Command(
    "doctor",
    "[options]",
    "Diagnoses a cluster, and suggests commands to fix its problems",
    details="""It asks all members, and changes nothing. The exit code is 0 if each check ran and passed,
1 with warnings, and 2 if a finding is critical or the cluster cannot be examined.""",
    flags=(CommandFlag("skip", STRINGS, "", "checks to skip, such as authentication,quorum"),),
    module="doctor",
    is_addition=True,
)
