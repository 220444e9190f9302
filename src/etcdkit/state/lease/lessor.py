"""The lessor: all leases and their keys, and, on the leader, when leases expire.

    apply (every member, deterministic)      grant, revoke, checkpoint; attach and detach, called by the store
    lead  (the leader only, never written)   promote, renew, expired, due_checkpoints, time_to_live

Rules
  * A lease is revoked by an entry of the log, never by a clock: the leader's clock only decides what it proposes.
  * `clock` gives the time from which a new lease counts. Nothing that is written depends on it.
  * After a restart or a change of leader a lease gets its whole TTL again, and one election timeout more: it may live
    longer than promised, never shorter. With checkpoints it gets the remaining TTL of the last one.
  * Which keys belong to a lease is in memory only; after a restart the restored store provides it (`bind`).

Upstream: lease/lessor.go.
"""

import math
from collections.abc import Callable, Collection, Generator, Iterable, Iterator
from heapq import heappop, heappush
from operator import attrgetter
from typing import Final, Protocol

from etcdkit.base.errors import EtcdError, LeaseExist, LeaseNotFound, LeaseTTLTooLarge
from etcdkit.base.loop.isolation import report_failure
from etcdkit.pb import rpc_pb2
from etcdkit.state.lease.expiry import ExpiryQueue, spread_deadlines
from etcdkit.state.lease.lease import NEVER, Lease, attach_all, decode_lease, encode_lease_key
from etcdkit.state.members.stored_versions import read_cluster_version
from etcdkit.state.members.versions import behavior_of
from etcdkit.state.mvcc.answer import Answer
from etcdkit.storage.backend.bucket_store import BucketStore
from etcdkit.storage.schema import buckets

NO_LEASE: Final = 0
# Upstream's MaxLeaseTTL; the exact refusal point is part of the API.
TTL_SECONDS_MAX: Final = 9_000_000_000
# Upstream's maxLeaseCheckpointBatchSize.
CHECKPOINTS_PER_BATCH_MAX: Final = 1000
# Upstream's leaseCheckpointInterval default.
CHECKPOINT_INTERVAL_SECONDS: Final = 300.0


class NotPrimary(EtcdError):
    """Only the leader's lessor has deadlines. The client gets etcd's raw text."""

    text = "not a primary lessor"


class LeasedKeys(Protocol):
    """The store, as the lessor uses it."""

    @property
    def current_revision(self) -> int: ...

    @property
    def is_writing(self) -> bool: ...

    def lease_attachments(self) -> list[tuple[int, bytes]]:
        """Return (lease id, key) of all keys that are attached to a lease."""

    def delete_keys_steps(self, keys: Iterable[bytes], /) -> Generator[None, None, Answer]:
        """Delete those of the sorted `keys` that exist, in one revision; yield between slices."""


def minimum_ttl_seconds(election_timeout_seconds: float) -> int:
    """Return the shortest TTL that survives a change of leader."""
    return math.ceil(1.5 * election_timeout_seconds)


class Lessor:
    """All leases of the cluster, as this member knows them."""

    def __init__(
        self,
        backend: BucketStore,
        *,
        ttl_seconds_min: int,
        clock: Callable[[], float] = lambda: 0.0,
        are_checkpoints_on: bool = False,
        are_checkpoints_persisted: bool = False,
        checkpoint_interval_seconds: float = CHECKPOINT_INTERVAL_SECONDS,
        on_granted: Callable[[int], None] | None = None,
    ) -> None:
        """`on_granted` is called with the TTL of each new lease, in seconds."""
        self._backend = backend
        self._ttl_seconds_min = ttl_seconds_min
        self._are_checkpoints_on = are_checkpoints_on
        self.are_checkpoints_persisted = are_checkpoints_persisted
        self._checkpoint_interval_seconds = checkpoint_interval_seconds
        self._store: LeasedKeys | None = None
        self._clock = clock
        self._is_primary = False
        self._old_leader_ends_at = 0.0  # Until then, the leader before this one may answer keep-alives.
        self._leases: dict[int, Lease] = {}
        self._queue = ExpiryQueue()
        # (when, lease id). An entry counts only if the lease's checkpoint_at is the same.
        self._checkpoint_heap: list[tuple[float, int]] = []
        self._after_write: list[Callable[[], None]] = []
        self.granted_count = 0
        self._on_granted = on_granted
        # For the audit log: gets id, keys and revision of a revocation that deletes keys, and whether it is an expiry.
        self.on_revoke: Callable[[int, Collection[bytes], int, bool], None] | None = None
        self.revoked_count = 0
        self.renewed_count = 0
        self.recover(backend)

    def bind(self, store: LeasedKeys) -> None:
        """Set the store whose keys are attached to the leases. It must be restored already."""
        self._store = store
        attach_all(self._leases, store.lease_attachments(), is_on_thread=False)

    def recover(self, backend: BucketStore) -> None:
        """Read all leases of `backend`. Call `bind` for their keys, once the store is restored from it."""
        self._backend = backend
        self.replace({lease.lease_id: lease for lease in map(decode_lease, self._stored_values())})

    def replace(self, leases: dict[int, Lease]) -> dict[int, Lease]:
        """Take over leases that were read from the backend. Return the old ones."""
        old, self._leases = self._leases, {}
        self.demote()
        for lease in leases.values():
            if lease.ttl < self._ttl_seconds_min:
                lease.ttl = self._ttl_seconds_min
        self._leases = leases
        return old

    # -- called by the store

    def exists(self, lease_id: int) -> bool:
        return lease_id in self._leases

    def attach(self, lease_id: int, key: bytes) -> None:
        lease = self._leases.get(lease_id)
        # Unknown only if a damaged store is restored; upstream logs it and continues.
        if lease is not None:
            lease.attach(key)

    def detach(self, lease_id: int, key: bytes) -> None:
        lease = self._leases.get(lease_id)
        if lease is not None:
            lease.keys.discard(key)

    # -- apply

    def apply_grant(self, request: rpc_pb2.LeaseGrantRequest) -> Answer:
        """Create a lease; its id was chosen before the request was proposed."""
        lease = self.grant(request.ID, request.TTL)
        body = rpc_pb2.LeaseGrantResponse(ID=lease.lease_id, TTL=lease.ttl).SerializeToString()
        return Answer(self._revision(), body)

    def apply_checkpoint(self, request: rpc_pb2.LeaseCheckpointRequest) -> Answer:
        """Store the remaining TTL of leases. It stops at the first lease that does not exist, as upstream does."""
        for checkpoint in request.checkpoints:
            self.checkpoint(checkpoint.ID, checkpoint.remaining_TTL)
        return Answer(self._revision(), b"")

    def grant(self, lease_id: int, ttl: int) -> Lease:
        if lease_id == NO_LEASE:
            raise LeaseNotFound
        if ttl > TTL_SECONDS_MAX:
            raise LeaseTTLTooLarge
        if lease_id in self._leases:
            raise LeaseExist
        lease = Lease(lease_id, max(ttl, self._ttl_seconds_min))
        self._leases[lease_id] = lease
        self._backend.put(buckets.LEASE, encode_lease_key(lease_id), lease.encode())
        if self._is_primary:
            now = self._clock()
            lease.deadline = now + lease.ttl
            self._queue.add(lease)
            self._schedule_checkpoint(lease, now)
        self.granted_count += 1
        if self._on_granted is not None:
            self._on_granted(lease.ttl)
        return lease

    def revoke_steps(self, lease_id: int) -> Generator[None, None, Answer]:
        """End a lease and delete its keys in one revision, yielding between slices. Raise LeaseNotFound."""
        lease = self._leases.get(lease_id)
        if lease is None:
            raise LeaseNotFound
        if lease.keys:
            assert self._store is not None
            self._report_revoke(lease)
            yield from self._store.delete_keys_steps(lease.take_keys())
        del self._leases[lease_id]
        self._backend.delete(buckets.LEASE, encode_lease_key(lease_id))
        self.revoked_count += 1
        return Answer(self._revision(), b"")

    def _report_revoke(self, lease: Lease) -> None:
        if self.on_revoke is not None:
            is_expired = self._is_primary and lease.deadline <= self._clock()
            try:
                self.on_revoke(lease.lease_id, lease.keys, self._revision() + 1, is_expired)
            except Exception as error:
                report_failure("an audit line", error)

    def checkpoint(self, lease_id: int, remaining_ttl: int) -> None:
        lease = self._leases.get(lease_id)
        if lease is None:
            raise LeaseNotFound
        lease.remaining_ttl = remaining_ttl
        # A reset is always stored: a start reads any checkpoint that was stored under another version or flag.
        if not remaining_ttl or self._stores_checkpoints():
            self._backend.put(buckets.LEASE, encode_lease_key(lease_id), lease.encode())
        if self._is_primary:
            self._schedule_checkpoint(lease, self._clock())

    def _stores_checkpoints(self) -> bool:
        return self.are_checkpoints_persisted or behavior_of(read_cluster_version(self._backend)).stores_all_checkpoints

    # -- lead

    @property
    def is_primary(self) -> bool:
        return self._is_primary

    def promote(self, now: float, extend_seconds: float) -> None:
        """This member became the leader: every lease gets its remaining TTL, and `extend_seconds` more."""
        self._is_primary = True
        self._old_leader_ends_at = now + extend_seconds
        leases = list(self._leases.values())
        for lease in leases:
            lease.deadline = now + extend_seconds + lease.effective_ttl
        spread_deadlines(leases)
        self._queue.fill(leases)
        self._checkpoint_heap = []
        if self._are_checkpoints_on:
            for lease in leases:
                self._schedule_checkpoint(lease, now)

    def demote(self) -> None:
        """This member is not the leader: no lease expires by its clock."""
        self._is_primary = False
        for lease in self._leases.values():
            lease.deadline = NEVER
        self._queue.clear()
        self._checkpoint_heap = []

    def renew(self, lease_id: int, now: float) -> int:
        """Give a lease its whole TTL again and return that. Raise NotPrimary; LeaseNotFound also for an expired one."""
        if not self._is_primary:
            raise NotPrimary
        lease = self._leases.get(lease_id)
        if lease is None or lease.deadline <= now:
            # Upstream first waits for the revoke that is in progress, then returns the same error.
            raise LeaseNotFound
        assert lease.remaining_ttl <= 0, "the next leader would go by the checkpoint"
        # What the old leader may have promised stays. The time from `spread_deadlines`, which can be minutes, does not.
        promised = min(lease.deadline, self._old_leader_ends_at + lease.ttl)
        old_deadline = lease.deadline
        lease.deadline = max(promised, now + lease.ttl)
        if lease.deadline < old_deadline:
            self._queue.add(lease)
        self.renewed_count += 1
        return lease.ttl

    def extend(self, lease_id: int, now: float) -> None:
        """Keep a lease for its TTL from now, while its `renew` must wait. An expired lease stays expired."""
        lease = self._leases.get(lease_id)
        if lease is not None and lease.deadline > now:
            lease.deadline = max(lease.deadline, now + lease.ttl)

    def may_have_expired(self, now: float) -> bool:
        """Return False if `expired` would certainly return nothing."""
        return self._queue.may_have_expired(now)

    def expired(self, now: float, limit: int) -> list[int]:
        """Return at most `limit` leases to propose a revoke for. A lease that is not revoked comes again after 3 s."""
        return self._queue.take_expired(self._leases, now, limit)

    def is_expired(self, lease_id: int, now: float) -> bool:
        """Return whether the lease exists, and its time is over."""
        lease = self._leases.get(lease_id)
        return lease is not None and lease.deadline <= now

    def due_checkpoints(self, now: float) -> list[tuple[int, int]]:
        """Return (lease id, remaining TTL) to propose as checkpoints, at most one batch."""
        due: list[tuple[int, int]] = []
        heap = self._checkpoint_heap
        while heap and heap[0][0] <= now and len(due) < CHECKPOINTS_PER_BATCH_MAX:
            when, lease_id = heappop(heap)
            lease = self._leases.get(lease_id)
            if lease is None or lease.checkpoint_at != when or lease.deadline <= now:
                continue
            lease.checkpoint_at = NEVER
            remaining = math.ceil(lease.deadline - now)
            if remaining < lease.ttl:
                due.append((lease.lease_id, remaining))
            else:  # renewed just now: nothing to store yet, check again later
                self._schedule_checkpoint(lease, now)
        return due

    def find_long_leases(self) -> set[int]:
        """Return the ids of the leases that last long enough to get checkpoints."""
        if not self._are_checkpoints_on:
            return set()
        return {lease.lease_id for lease in self._leases.values() if lease.ttl > self._checkpoint_interval_seconds}

    def _schedule_checkpoint(self, lease: Lease, now: float) -> None:
        if self._are_checkpoints_on and lease.effective_ttl > self._checkpoint_interval_seconds:
            lease.checkpoint_at = now + self._checkpoint_interval_seconds
            heappush(self._checkpoint_heap, (lease.checkpoint_at, lease.lease_id))

    # -- requests

    @property
    def are_keys_changing(self) -> bool:
        """Whether a write in progress may have changed the keys of leases: then leases must not list theirs."""
        return self._store is not None and self._store.is_writing

    def call_after_write(self, read: Callable[[], None]) -> None:
        """Call `read` once the write in progress has ended, before the next one begins. It must not raise."""
        self._after_write.append(read)

    def on_write_ended(self) -> None:
        """An entry that was applied in slices is finished."""
        while self._after_write:
            self._after_write.pop()()

    def time_to_live(self, request: rpc_pb2.LeaseTimeToLiveRequest, now: float) -> Answer:
        """Return how much time a lease has left; -1 if it does not exist. Raise NotPrimary."""
        if not self._is_primary:
            raise NotPrimary
        lease = self._leases.get(request.ID)
        if lease is None:
            response = rpc_pb2.LeaseTimeToLiveResponse(ID=request.ID, TTL=-1)
        else:
            response = rpc_pb2.LeaseTimeToLiveResponse(
                ID=request.ID, TTL=int(lease.deadline - now), grantedTTL=lease.ttl
            )
            if request.keys:
                response.keys.extend(sorted(lease.keys))
        return Answer(self._revision(), response.SerializeToString())

    def leases(self) -> Answer:
        """Return the ids of all leases, sorted by deadline."""
        by_deadline = sorted(self._leases.values(), key=attrgetter("deadline"))
        return Answer(self._revision(), b"".join([lease.listed for lease in by_deadline]))

    def find(self, lease_id: int) -> Lease | None:
        return self._leases.get(lease_id)

    def keys_of(self, lease_id: int) -> list[bytes]:
        """Return the keys of a lease, sorted; none if it does not exist."""
        lease = self._leases.get(lease_id)
        return sorted(lease.keys) if lease is not None else []

    def __iter__(self) -> Iterator[Lease]:
        return iter(self._leases.values())

    def __len__(self) -> int:
        return len(self._leases)

    def _revision(self) -> int:
        return self._store.current_revision if self._store is not None else 0

    def check_invariants(self) -> None:
        """For tests: the leases in memory equal those in the backend."""
        stored = {value.lease_id: value for value in map(decode_lease, self._stored_values())}
        assert stored.keys() == self._leases.keys()
        for lease_id, lease in self._leases.items():
            assert stored[lease_id].ttl <= lease.ttl
            assert (lease.deadline == NEVER) == (not self._is_primary)

    def _stored_values(self) -> list[bytes]:
        return [value for _, value in self._backend.scan(buckets.LEASE, b"", None)]
