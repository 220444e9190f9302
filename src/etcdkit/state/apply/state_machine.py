"""The state machine: all state that entries change, and how a snapshot replaces it.

A snapshot from a leader contains the database and the v2 store of the same log index. Afterwards each part must have in
memory what it would have after a restart from them. The parts are read in the order of their dependencies.

Upstream: EtcdServer.applySnapshot.
"""

from collections.abc import Generator
from dataclasses import dataclass

from etcdkit.pb.raft_values import Snapshot
from etcdkit.state.alarm import AlarmStore
from etcdkit.state.apply.applier import Applier
from etcdkit.state.lease.lease import Lease, attach_all, decode_lease, free_steps
from etcdkit.state.lease.lessor import Lessor
from etcdkit.state.members import ClusterMembership
from etcdkit.state.mvcc.restore import Restored, read_store
from etcdkit.state.mvcc.store import Store
from etcdkit.state.v2store import V2Store
from etcdkit.storage.backend.bucket_store import BucketStore
from etcdkit.storage.backend.reader import BackendReader
from etcdkit.storage.schema import buckets


class Preloaded:
    """The keys and leases of a snapshot, read on a thread. After `StateMachine.restore`, it has the replaced ones."""

    def __init__(self, reader: BackendReader) -> None:
        self.history: Restored = read_store(reader)
        stored = (value for chunk in reader.iterate_chunks(buckets.LEASE, b"", None) for _, value in chunk)
        self.leases: dict[int, Lease] = {lease.lease_id: lease for lease in map(decode_lease, stored)}
        attachments = ((lease_id, key) for shard in self.history.lease_of for key, lease_id in shard.items())
        attach_all(self.leases, attachments, is_on_thread=True)

    def free_steps(self) -> Generator[None]:
        """Free the memory, yielding between slices."""
        yield from free_steps(self.leases)
        for shard in filter(None, self.history.lease_of):
            shard.clear()
            yield
        yield from self.history.index.free_steps()


@dataclass(frozen=True, slots=True, kw_only=True, eq=False, repr=False)
class StateMachine:
    """All parts of the state. They stay the same objects as long as the member runs."""

    store: Store
    lessor: Lessor
    alarms: AlarmStore
    membership: ClusterMembership
    v2store: V2Store
    applier: Applier

    def restore(self, backend: BucketStore, snapshot: Snapshot, preloaded: Preloaded | None = None) -> None:
        """Read the state from `backend` and the v2 store from `snapshot`."""
        if preloaded is None:
            self.lessor.recover(backend)
            self.store.restore()
            self.lessor.bind(self.store)
        else:
            self.store.restore(preloaded.history)
            preloaded.leases = self.lessor.replace(preloaded.leases)
        self.alarms.recover(backend)
        self.v2store.recovery(snapshot.data)
        self.membership.restore()
        self.membership.check_voters(snapshot.conf_state)
        self.applier.restored(snapshot)
