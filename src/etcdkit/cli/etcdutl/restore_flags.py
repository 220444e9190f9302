"""The flags of `snapshot restore`, for both etcdctl and etcdutl."""

from typing import Final

from etcdkit.cli.common.flags import BOOL, STRING, UINT, CommandFlag

ACCEPT_LOSS: Final = CommandFlag(
    "accept-loss", BOOL, "false", "go on although writes are MISSING, v2 keys were withheld, or access has changed"
)
APPLY_UNCERTAIN: Final = CommandFlag(
    "apply-uncertain", BOOL, "false", "for a corrupt data directory: also apply requests that may have been rejected"
)
SKIP_HASH_CHECK: Final = CommandFlag(
    "skip-hash-check", BOOL, "false", "accept a file without a hash, such as a copy of a member's db"
)
RESTORE_FLAGS: Final = (
    ACCEPT_LOSS,
    APPLY_UNCERTAIN,
    CommandFlag(
        "bump-revision",
        UINT,
        "1000000000",
        "raise the revision by this much, and compact; if not given, the first start raises it more; 0 keeps history",
    ),
    CommandFlag("data-dir", STRING, "", "data directory to make, by default NAME.etcd; it must be empty or absent"),
    CommandFlag(
        "initial-advertise-peer-urls",
        STRING,
        "http://localhost:2380",
        "the member's advertised peer URLs (comma separated)",
    ),
    CommandFlag(
        "initial-cluster",
        STRING,
        "default=http://localhost:2380",
        "members that bootstrap the restored cluster: name=URL (comma separated)",
    ),
    CommandFlag("initial-cluster-token", STRING, "etcd-cluster", "cluster token: the same on all members"),
    CommandFlag("from-wal-dir", STRING, "", "WAL directory of the source data directory, if separate"),
    CommandFlag("initial-memory-map-size", UINT, "10737418240", "ignored; accepted for compatibility with upstream"),
    CommandFlag("mark-compacted", BOOL, "false", "accepted for compatibility with upstream; a bump always compacts"),
    CommandFlag("name", STRING, "default", "which of --initial-cluster this member is"),
    SKIP_HASH_CHECK,
    CommandFlag("wal-dir", STRING, "", "directory of the log to make, when not in --data-dir"),
)
