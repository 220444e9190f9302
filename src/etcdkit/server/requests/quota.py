"""Space quota: the size of the database at which the cluster refuses further writes (--quota-backend-bytes).

As in upstream, the size is that of the file. But with the space guard, free pages count as room: its compactions would
otherwise help only after a defragmentation.
"""

from collections import deque
from collections.abc import Container
from typing import Any, Final

from etcdkit.state.request import proposal as kinds
from etcdkit.state.request.size_estimate import KEY_OVERHEAD_BYTES, LEASE_COST_BYTES, put_cost, txn_cost
from etcdkit.storage.backend.bucket_store import ServerBackend

QUOTA_BYTES_DEFAULT: Final = 2 * 1024 * 1024 * 1024
# If less than this is free, each request is checked. The other members cannot fill it between two checks (100 ms).
NEAR_BYTES: Final = 64 * 1024 * 1024
# The highest cost per byte of a request: a put has at least three bytes, and costs 256 bytes more than it has.
COST_PER_BYTE_MAX: Final = KEY_OVERHEAD_BYTES // 3 + 1
UNLIMITED_BYTES: Final = 1 << 60
# Free pages are not always of use: a reader may pin them, or they may be too scattered for large values. So the file
# may exceed the quota only by this share, and by at most NEAR_BYTES.
FILE_EXCESS_SHARE: Final = 1 / 8


class Quota:
    """`limit_bytes` is None if the operator disabled the quota with a negative number."""

    def __init__(self, backend: ServerBackend, quota_backend_bytes: int) -> None:
        self._backend = backend
        self.configured_bytes = quota_backend_bytes or QUOTA_BYTES_DEFAULT
        self.limit_bytes: int | None = self.configured_bytes if self.configured_bytes > 0 else None
        self.counts_free_pages = False
        # Request id and cost of requests accepted near the quota, oldest first, and the sum of their costs.
        self._let_through: deque[tuple[int, int]] = deque()
        self._let_through_bytes = 0

    @property
    def is_lowered(self) -> bool:
        return self.limit_bytes is not None and self.limit_bytes < self.configured_bytes

    def lower_to(self, size_bytes: int) -> None:
        """Enforce this size if it is below the configured one."""
        assert self.limit_bytes is not None
        self.limit_bytes = min(self.configured_bytes, size_bytes)

    def size_bytes(self) -> int:
        """Return the size that counts against the quota. It includes applied changes that are not yet on disk."""
        backend = self._backend
        if not self.counts_free_pages:
            return backend.size_bytes()
        excess_bytes = min(int(FILE_EXCESS_SHARE * (self.limit_bytes or 0)), NEAR_BYTES)
        size = backend.size_bytes()
        if size > (self.limit_bytes or 0) + excess_bytes:
            return size - min(backend.free_page_bytes(), excess_bytes)
        return self.used_page_bytes()

    def used_page_bytes(self) -> int:
        """Return the size without any free pages."""
        return self._backend.size_bytes() - self._backend.free_page_bytes()

    def file_bytes(self) -> int:
        return self._backend.size_bytes()

    def free_bytes(self) -> int:
        """Return how many bytes of requests this member may propose until the next check, of whatever kind.

        Zero near the quota: then `has_room_for` must check each request.
        """
        if self.limit_bytes is None:
            return UNLIMITED_BYTES
        return max(0, (self.limit_bytes - NEAR_BYTES - self.size_bytes()) // COST_PER_BYTE_MAX)

    def is_mostly_used(self) -> bool:
        """Return whether three quarters are in use. Without a quota, the default counts: the disk has a limit, too."""
        return 4 * self._backend.size_in_use_bytes() > 3 * (self.limit_bytes or QUOTA_BYTES_DEFAULT)

    def has_room_for(self, kind: int, request: Any, request_id: int, pending: Container[int]) -> bool:
        """Return whether the database stays below the quota with this request.

        The cost of this member's own proposals that are not applied yet counts, too: their ids are in `pending`.
        """
        if self.limit_bytes is None:
            return True
        cost = cost_of(kind, request)
        if cost == 0:
            return True
        let_through = self._let_through
        while let_through and let_through[0][0] not in pending:
            self._let_through_bytes -= let_through.popleft()[1]
        if not self.would_fit(self._let_through_bytes + cost):
            return False
        let_through.append((request_id, cost))
        self._let_through_bytes += cost
        return True

    def would_fit(self, cost_bytes: int) -> bool:
        # Without the overhead, so that a quota of a few pages holds as much as in etcd.
        # It is an estimate for the whole file, so the free pages are not taken off as well.
        size = min(self.size_bytes(), self._backend.size_bytes() - self._backend.overhead_bytes())
        return self.limit_bytes is None or size + cost_bytes < self.limit_bytes


def cost_of(kind: int, request: Any) -> int:
    """Return the cost; 0 if the request is allowed above the quota.

    Transactions that only read or delete are allowed, too (etcd pull request 14884).
    """
    if kind == kinds.PUT:
        return put_cost(request)
    if kind == kinds.TXN:
        return txn_cost(request)
    return LEASE_COST_BYTES if kind == kinds.LEASE_GRANT else 0
