"""The flags of `snapshot restore`, for both etcdctl and etcdutl."""

from __future__ import annotations

from typing import Final

from etcdkit.cli.common.flags import BOOL, STRING, UINT, CommandFlag

APPLY_UNCERTAIN: Final = CommandFlag(
    "apply-uncertain", BOOL, "false", "of a damaged data directory: also apply requests that may have been refused"
)
SKIP_HASH_CHECK: Final = CommandFlag(
    "skip-hash-check", BOOL, "false", "take a file without a hash, as the db of a data directory is"
)
RESTORE_FLAGS: Final = (
    APPLY_UNCERTAIN,
    CommandFlag(
        "bump-revision", UINT, "0", "raise the newest revision by this much, so that it never went down for clients"
    ),
    CommandFlag("data-dir", STRING, "", "data directory to make, by default NAME.etcd; it must be empty or absent"),
    CommandFlag(
        "initial-advertise-peer-urls",
        STRING,
        "http://localhost:2380",
        "where the other members will reach this one (comma separated)",
    ),
    CommandFlag(
        "initial-cluster",
        STRING,
        "default=http://localhost:2380",
        "all members that will found the cluster: name=URL (comma separated)",
    ),
    CommandFlag(
        "initial-cluster-token", STRING, "etcd-cluster", "the same text at all of them; another cluster has another"
    ),
    CommandFlag(
        "from-wal-dir", STRING, "", "folder of the old log, when a data directory is restored whose log is elsewhere"
    ),
    CommandFlag("initial-memory-map-size", UINT, "10737418240", "of etcd; it changes nothing here"),
    CommandFlag(
        "mark-compacted", BOOL, "false", "count everything up to the newest revision as compacted; with --bump-revision"
    ),
    CommandFlag("name", STRING, "default", "which of --initial-cluster this member is"),
    SKIP_HASH_CHECK,
    CommandFlag("wal-dir", STRING, "", "folder of the log to make, when not in --data-dir"),
)
