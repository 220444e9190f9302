"""The table of the commands that copy, measure or examine whole clusters: see `table`."""

from typing import Final

from etcdkit.cli.common.flags import BOOL, INT, STRING, STRINGS, UINT, CommandFlag
from etcdkit.cli.common.tree import Command

MIRROR_DETAILS: Final = """It copies all keys, and then their changes until it is interrupted. Every 30 seconds, it
prints the number of keys written. The destination is one endpoint, and only the flags --dest-* apply
to it. Each revision is written as one transaction, in order. Leases are not copied.

It refuses to start if the destination has keys below its prefix that the source lacks, such as those
deleted while no mirror ran. --prune deletes them, but fails if the source has no keys below its prefix.
--keep-extra keeps them, and needs no permission to read the destination.

It survives restarts of members. It fails if the connection breaks during a write, or if the source
compacts changes that are not copied yet. Then run it again with --prune.

With --rev=N, keys that the source had just before or at N do not count as extra. Unlike in etcdctl 3.6,
the keys keep their --prefix."""

CHECK_DETAILS: Final = """Both commands delete their keys afterwards. At xl, the client needs a whole core, so run
it on another machine.

  --load   clients   perf: writes a second   datascale: keys of 1 KiB
  s             50                     150                     10,000
  m            200                   1,000                    100,000
  l            500                   8,000                  1,000,000
  xl         1,000                  15,000                  3,000,000"""

PERF_DETAILS: Final = """To pass, the cluster must exceed 90% of the rate, with latencies of at most 0.5 s and
a standard deviation of at most 0.1 s. Otherwise the exit code is 1. Ctrl-C ends the load early.
`etcdctl help check` lists the loads."""

MAKE_MIRROR: Final = Command(
    "make-mirror",
    "[options] <destination>",
    "Keeps a copy of keys in another cluster",
    details=MIRROR_DETAILS,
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
    details=CHECK_DETAILS,
    children=(
        Command(
            "perf",
            "[options]",
            "Tells whether the cluster keeps up with a load of writes for a minute",
            details=PERF_DETAILS,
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

DOCTOR_DETAILS: Final = """It asks all members, and changes nothing. The exit code is 0 if each check ran and passed,
1 with warnings, and 2 if a finding is critical or the cluster cannot be examined. Use -w json in
scripts. For a single member on loopback, `production_only` names the warnings that can wait.

Pass each member's own address in --endpoints, or a split brain stays hidden. One must be a voter.
A check reports if:
  quorum          no further member may fail, or the majority cannot be reached
  commits         a voter has a leader, but cannot commit
  agreement       the endpoints are separate clusters, or disagree on leader, term, members or voters
  members         a member does not answer, has no leader, or has never started
  learners        a learner has caught up, but is not promoted, unless it is named standby
  standby         the standby does not follow, is no member, or is one of an even number of voters
  lag             a member has more than 1,000 committed entries left to apply
  hashes          voters differ in keys, auth revision, or the names of users and roles
  alarms          NOSPACE or CORRUPT is raised
  quota           a store uses over 80 % of its quota, or calls wait for the memory budget
  space           half of a store is unused, and that exceeds 100 MB or a tenth of the quota
  disk            a defragmentation or snapshot has no room, or a self-repair is recent or unconfirmed
  history         there are over 10,000 old revisions, and nothing compacts them
  syncs           over 1 % of the syncs took more than 64 ms
  leader-changes  the leader changed more than three times in the last hour, planned transfers included
  clocks          two clocks differ by more than a second; less than five may go unnoticed
  versions        minor versions differ, a member runs on h2, or its installed files were replaced
  certificates    a served certificate, your own, or a member's file expires within 30 days
  authentication  a client port, a peer port or the v2 API serves keys without credentials
  not-checked     a check could not run; many need /metrics on the client port

hashes waits while each voter reads its whole store, unless you set --command-timeout. It compares
no passwords or permissions. disk does not count the next WAL file of 64 MB, and has no data of
upstream members, or of one that is still starting. Of upstream members, history sees auto-compaction
only if a flag sets it, and after their first hour, leader-changes sees only changes during the check.
Members may log the connections of certificates and authentication as rejected."""

DOCTOR: Final = Command(
    "doctor",
    "[options]",
    "Diagnoses a cluster, and suggests commands to fix its problems",
    details=DOCTOR_DETAILS,
    flags=(CommandFlag("skip", STRINGS, "", "checks to skip, such as authentication,quorum"),),
    module="doctor",
    is_addition=True,
)
