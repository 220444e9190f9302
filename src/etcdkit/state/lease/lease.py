"""A lease, and its record in the backend's `lease` bucket.

key: lease id, u64 big-endian    value: leasepb.Lease{ID, TTL, RemainingTTL}
"""

from __future__ import annotations

import math
from typing import Final

from etcdkit.pb import lease_pb2

# The deadline of a lease on a follower: only the leader's clock decides when leases expire.
NEVER: Final = math.inf


class Lease:
    """`keys` are deleted if no client renews the lease for `ttl` seconds."""

    __slots__ = ("lease_id", "ttl", "remaining_ttl", "deadline", "checkpoint_at", "keys", "key_min", "key_max")

    def __init__(self, lease_id: int, ttl: int, remaining_ttl: int = 0) -> None:
        self.lease_id = lease_id
        self.ttl = ttl
        self.remaining_ttl = remaining_ttl  # As of the last checkpoint; 0: none since the lease was last renewed.
        self.deadline = NEVER  # By the clock of this member; leader only.
        self.checkpoint_at = NEVER  # When its next checkpoint is due; leader only.
        self.keys: set[bytes] = set()
        # Invariant: key_min <= key <= key_max for all `keys`. Detaching a key does not narrow them.
        self.key_min = self.key_max = b""

    def attach(self, key: bytes) -> None:
        if not self.keys:
            self.key_min = self.key_max = key
        elif key > self.key_max:
            self.key_max = key
        elif key < self.key_min:
            self.key_min = key
        self.keys.add(key)

    def narrow_bounds(self) -> None:
        """Make `key_min` and `key_max` exact. That may look at all keys."""
        if self.key_min not in self.keys:
            self.key_min = min(self.keys, default=b"")
        if self.key_max not in self.keys:
            self.key_max = max(self.keys, default=b"")

    @property
    def effective_ttl(self) -> int:
        """The remaining TTL of the last checkpoint, or the whole TTL if there is none."""
        return self.remaining_ttl if self.remaining_ttl > 0 else self.ttl

    def encode(self) -> bytes:
        record = lease_pb2.Lease(ID=self.lease_id, TTL=self.ttl, RemainingTTL=self.remaining_ttl)
        return record.SerializeToString()


def encode_lease_key(lease_id: int) -> bytes:
    """Return the id as a key of the lease bucket; ids are int64 and may be negative."""
    return (lease_id & 0xFFFF_FFFF_FFFF_FFFF).to_bytes(8, "big")


def decode_lease(value: bytes) -> Lease:
    record = lease_pb2.Lease.FromString(value)
    return Lease(record.ID, record.TTL, record.RemainingTTL)
