"""Warns if a store that came from elsewhere is near the quota.

The same keys can take a third more room here than in Go's etcd. One full member stops the writes of the whole cluster.
"""

import logging
from typing import Final

from etcdkit.base.log import log_warn

NEAR_PERCENT: Final = 80
NEAR_TEXT: Final = (
    "the store that was taken over is near or above its quota, and at the quota the whole cluster refuses writes: "
    "compact and defragment, or start this member with a larger --quota-backend-bytes"
)


def warn_if_near_quota(log: logging.Logger, *, size_bytes: int, quota_bytes: int) -> None:
    """A quota of 0 is none."""
    if quota_bytes and 100 * size_bytes >= NEAR_PERCENT * quota_bytes:
        percent = 100 * size_bytes // quota_bytes
        log_warn(log, NEAR_TEXT, size_bytes=size_bytes, quota_backend_bytes=quota_bytes, percent=percent)
