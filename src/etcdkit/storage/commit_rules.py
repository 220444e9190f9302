"""How long a change may wait in the write buffer before the store commits it.

The WAL alone makes a write durable. A commit has a fixed cost of many pages and two flushes, so small changes of keys
and leases wait for each other. Two kinds of buffer are urgent:

  * One with any other change: members, versions, authentication, alarms, a compaction. The WAL's commit index can lag,
    so after a kill only the store may show that these are in force.
  * A large one. It gains little by waiting, and its flush would delay the WAL's syncs.

An urgent buffer commits after 100 ms, but a large one only if --backend-batch-interval is not set. A full buffer, or
one with --backend-batch-limit operations, commits at once. An idle member can take one heartbeat interval longer.
Snapshots, maintenance and a clean stop do not wait. `dbSize` and the quota include the uncommitted changes.

The price: without its WAL, a store can lack the last second of writes. --backend-batch-interval=100ms makes that a
tenth, and about doubles the disk writes of a lightly loaded member.
"""

from typing import Final

from etcdkit.storage.schema import buckets

BATCH_INTERVAL_SECONDS_DEFAULT: Final = 1.0
# Upstream's default for all changes.
URGENT_SECONDS: Final = 0.1
URGENT_BUCKETS: Final = tuple(bucket for bucket in buckets.ALL if bucket not in (buckets.KEY, buckets.LEASE))
URGENT_BYTES_MAX: Final = 1 << 20
# Revisions are appended, but each lease can change another page. A commit of thousands looks like a slow disk.
LEASE_CHANGE_BYTES: Final = 4096
# `dbSize` can only estimate what a buffer adds to the file. This limits the error in the check of a small quota.
URGENT_SHARE_OF_QUOTA: Final = 0.01


def urgent_bytes(quota_bytes: int) -> int:
    """Return the size from which a buffer is large. A quota of 0 means none."""
    if not quota_bytes:
        return URGENT_BYTES_MAX
    return min(URGENT_BYTES_MAX, int(URGENT_SHARE_OF_QUOTA * quota_bytes))
