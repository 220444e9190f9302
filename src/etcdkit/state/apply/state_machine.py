"""The state machine: all state that entries change, and how a snapshot replaces it.

A snapshot from a leader contains the database and the v2 store of the same log index. Afterwards each part must have in
memory what it would have after a restart from them. The parts are read in the order of their dependencies.

Upstream: EtcdServer.applySnapshot.
"""

from __future__ import annotations

from dataclasses import dataclass

from etcdkit.pb.raft_values import Snapshot
from etcdkit.state.alarm import AlarmStore
from etcdkit.state.apply.applier import Applier
from etcdkit.state.lease.lessor import Lessor
from etcdkit.state.members import ClusterMembership
from etcdkit.state.mvcc.restore import Restored
from etcdkit.state.mvcc.store import Store
from etcdkit.state.v2store import V2Store
from etcdkit.storage.backend.bucket_store import BucketStore


@dataclass(frozen=True, slots=True, kw_only=True, eq=False, repr=False)
class StateMachine:
    """All parts of the state. They stay the same objects as long as the member runs."""

    store: Store
    lessor: Lessor
    alarms: AlarmStore
    membership: ClusterMembership
    v2store: V2Store
    applier: Applier

    def restore(self, backend: BucketStore, snapshot: Snapshot, restored: Restored | None = None) -> None:
        """Read the state from `backend` and the v2 store from `snapshot`. `restored`: the keys, if already read."""
        self.lessor.recover(backend)
        self.store.restore(restored)
        self.lessor.bind(self.store)
        self.alarms.recover(backend)
        self.v2store.recovery(snapshot.data)
        self.membership.restore()
        self.membership.check_voters(snapshot.conf_state)
        self.applier.restored(snapshot)
