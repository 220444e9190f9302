"""A lease, and its record in the backend's `lease` bucket.

key: lease id, u64 big-endian    value: leasepb.Lease{ID, TTL, RemainingTTL}
"""

import math
from collections import defaultdict
from collections.abc import Iterable, Iterator
from itertools import islice
from typing import Final

from sortedcontainers import SortedList

from etcdkit.base.varint import encode_varint
from etcdkit.pb import lease_pb2

# The deadline of a lease on a follower: only the leader's clock decides when leases expire.
NEVER: Final = math.inf
# More keys are kept sorted: a permission check can then skip those of one grant, and no large set has to be resized.
FEW_KEYS: Final = 32
# A sort keeps the interpreter lock, also on a thread: some milliseconds for so many keys.
SORTED_AT_ONCE_MAX: Final = 4096


class Lease:
    """`keys` are deleted if no client renews the lease for `ttl` seconds."""

    __slots__ = ("lease_id", "ttl", "remaining_ttl", "deadline", "checkpoint_at", "keys", "listed")

    def __init__(self, lease_id: int, ttl: int, remaining_ttl: int = 0) -> None:
        self.lease_id = lease_id
        self.ttl = ttl
        self.remaining_ttl = remaining_ttl  # As of the last checkpoint; 0: none since the lease was last renewed.
        self.deadline = NEVER  # By the clock of this member; leader only.
        self.checkpoint_at = NEVER  # When its next checkpoint is due; leader only.
        self.keys: set[bytes] | SortedList = set()  # Invariant: a set has at most FEW_KEYS; no key occurs twice.
        status = b"\x08" + encode_varint(lease_id)
        self.listed = b"\x12%c%b" % (len(status), status)  # Its part of a LeaseLeasesResponse.

    def set_keys(self, keys: list[bytes], *, is_on_thread: bool) -> None:
        at_once = SORTED_AT_ONCE_MAX if is_on_thread else len(keys)
        self.keys = set(keys) if len(keys) <= FEW_KEYS else SortedList(keys[:at_once])
        for key in islice(keys, at_once, None):
            self.keys.add(key)

    def attach(self, key: bytes) -> None:
        if key not in self.keys:
            self.keys.add(key)
            if isinstance(self.keys, set) and len(self.keys) > FEW_KEYS:
                self.keys = SortedList(self.keys)

    def take_keys(self) -> Iterable[bytes]:
        """Detach all keys at once, and return them in order."""
        keys, self.keys = self.keys, set()
        return sorted(keys) if isinstance(keys, set) else keys

    def keys_from(self, start: bytes) -> list[bytes]:
        """Return the first few keys from `start` on, in order. The lease must have more than FEW_KEYS."""
        assert isinstance(self.keys, SortedList)
        return list(islice(self.keys.irange(start), FEW_KEYS))

    @property
    def effective_ttl(self) -> int:
        """The remaining TTL of the last checkpoint, or the whole TTL if there is none."""
        return self.remaining_ttl if self.remaining_ttl > 0 else self.ttl

    def encode(self) -> bytes:
        record = lease_pb2.Lease(ID=self.lease_id, TTL=self.ttl, RemainingTTL=self.remaining_ttl)
        return record.SerializeToString()


def attach_all(leases: dict[int, Lease], attachments: Iterable[tuple[int, bytes]], *, is_on_thread: bool) -> None:
    """Give restored leases their keys, from (lease id, key). On a thread it is slower, but lets the event loop run."""
    attached: defaultdict[int, list[bytes]] = defaultdict(list)
    for lease_id, key in attachments:
        attached[lease_id].append(key)
    while attached:
        lease_id, keys = attached.popitem()
        if lease_id in leases:  # as in `Lessor.attach`
            leases[lease_id].set_keys(keys, is_on_thread=is_on_thread)


def free_steps(leases: dict[int, Lease]) -> Iterator[None]:
    """Free leases that are no longer used, yielding between slices."""
    while leases:
        _, lease = leases.popitem()
        while isinstance(lease.keys, SortedList) and len(lease.keys) > SORTED_AT_ONCE_MAX:
            del lease.keys[-FEW_KEYS:]
            yield
        yield


def encode_lease_key(lease_id: int) -> bytes:
    """Return the id as a key of the lease bucket; ids are int64 and may be negative."""
    return (lease_id & 0xFFFF_FFFF_FFFF_FFFF).to_bytes(8, "big")


def decode_lease(value: bytes) -> Lease:
    record = lease_pb2.Lease.FromString(value)
    return Lease(record.ID, record.TTL, record.RemainingTTL)
