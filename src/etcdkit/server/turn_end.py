"""The end of a turn of the raft loop: serves all that has waited for entries to be applied."""

from etcdkit.pb.raft_values import ConfState
from etcdkit.server.consensus.apply_wait import ApplyWait
from etcdkit.server.consensus.raft_node import RaftNode
from etcdkit.server.leases.leases import Leases
from etcdkit.server.replay import LogReplay
from etcdkit.server.requests.listener import ApiListener
from etcdkit.server.requests.reads import Reads
from etcdkit.server.requests.v2_keys import V2Keys
from etcdkit.server.snapshot.create import SnapshotCreator
from etcdkit.server.upkeep.upkeep import Upkeep
from etcdkit.state.apply.state_machine import StateMachine
from etcdkit.state.watch.watchable_store import WatchableStore


class TurnEnd:
    """This part of a server is compiled, because it runs for each write."""

    def __init__(
        self,
        state: StateMachine,
        *,
        raft: RaftNode,
        replay: LogReplay,
        leases: Leases,
        reads: Reads,
        watches: WatchableStore,
        v2_keys: V2Keys,
        apply_wait: ApplyWait,
        upkeep: Upkeep,
        snapshots: SnapshotCreator,
    ) -> None:
        self._store = state.store
        self._v2store = state.v2store
        self._raft = raft
        self._replay = replay
        self._leases = leases
        self._reads = reads
        self._watches = watches
        self._v2_keys = v2_keys
        self._apply_wait = apply_wait
        self._upkeep = upkeep
        self._snapshots = snapshots

    def run(self, applied_index: int, conf_state: ConfState, listener: ApiListener) -> bool:
        """Return whether a snapshot is under way: it goes on after each turn."""
        if self._replay.maybe_end(applied_index):
            listener.on_status_change()
        if self._leases.waits_for_term and self._raft.applied_term == self._raft.term:
            self._leases.start_expiry()
        self._reads.serve_ready(applied_index)
        if self._store.is_watched:
            changes = self._store.take_changes()
            if changes:
                self._watches.notify(changes)
                listener.write_events()
        listener.flush()
        if self._v2store.watchers.has_woken:
            self._v2_keys.wake_watchers()
        self._apply_wait.advance(applied_index)
        if self._store.is_compacting:
            self._watches.on_compaction()
            self._upkeep.compact()
        self._snapshots.maybe_create(applied_index, conf_state)
        return self._snapshots.is_busy
