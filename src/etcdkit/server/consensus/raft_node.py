"""A raft node without input and output: tells the raft loop what to write, send and apply, and in which order.

    in    propose, read_index, tick, step, persisted(write), applied(apply), restored(snapshot), apply_conf_change
    out   take_effects() -> Effects

`server.consensus.loop` carries out the effects with real disks and sockets, the simulator with virtual ones.

Rules
  * Each write is returned once, in log order; the raft loop persists them in that order, one at a time.
  * Entries are returned for apply only if they are on this member's own disk.
  * Messages are sent at once, before the write of the same effects, so that followers write at the same time as the
    leader (Raft thesis, 10.2.1). Exception: durable responses to peers (a vote, an acknowledged append) wait in the
    responses of their write. They are part of the next effects once that write is on disk.
  * A write with a snapshot replaces all entries that were returned for apply and are not applied yet: the raft loop
    drops them, installs the snapshot, and calls `persisted(write)` and then `restored(snapshot)`.
  * If only the commit index changed, there is no write (`write_bare_commits=False`): the next write contains it. A
    response to the leader then waits only for earlier writes. So the commit index on disk may be too low after a crash
    (Raft paper, figure 2: it is volatile).
"""

from typing import Any

from etcdkit.base.invariant import InvariantError
from etcdkit.pb.raft_values import ConfState, Entry, HardState, Message, Snapshot
from etcdkit.raft.constants import (
    CANDIDATE,
    LEADER,
    MSG_STORAGE_APPEND_RESP,
    MSG_VOTE,
    MSG_VOTE_RESP,
)
from etcdkit.raft.election import has_unapplied_conf_changes
from etcdkit.raft.rawnode import RawNode
from etcdkit.raft.ready import Ready, list_write_responses
from etcdkit.raft.status import FullStatus
from etcdkit.raft.storage import MemoryStorage
from etcdkit.server.consensus.effects import Apply, Effects, Write
from etcdkit.server.consensus.election_clock import ElectionClock


class RaftNode:
    """One raft node and its log in memory. Not thread-safe: one thread owns it."""

    def __init__(self, node: RawNode, storage: MemoryStorage, hard_state: HardState, *, applied_index: int = 0) -> None:
        self._node = node
        self._raft = node.raft  # for reading only; messages go through `_node`
        self._storage = storage
        self._written = hard_state  # as on disk, or in a write that was returned already
        self._leader_id = 0
        self._election_clock = ElectionClock()
        self._durable_responses: list[Message] = []  # durable responses to peers: their writes are on disk
        self.applied_index = applied_index  # Invariant: <= committed_index, and only `applied` moves it.

    # -- status

    @property
    def leader_id(self) -> int:
        return self._leader_id

    @property
    def is_leader(self) -> bool:
        return self._raft.role == LEADER

    @property
    def term(self) -> int:
        return self._raft.term

    @property
    def committed_index(self) -> int:
        """The last committed entry, whether it was returned for apply or not."""
        return self._raft.log.committed

    @property
    def applied_term(self) -> int:
        """The term of the last applied entry; 0 while a leader's snapshot waits to replace it."""
        return self._raft.log.term_or_zero(self.applied_index)

    @property
    def has_unapplied_conf_changes(self) -> bool:
        return has_unapplied_conf_changes(self._raft)

    @property
    def last_index(self) -> int:
        return self._storage.last_index()

    @property
    def appended_index(self) -> int:
        """The last entry of the log. Unlike `last_index`, it may not be on disk yet."""
        return self._raft.log.last_index

    @property
    def id(self) -> int:
        return self._raft.id

    @property
    def is_alone(self) -> bool:
        """Whether this member leads a cluster without any other member, not even a learner."""
        progress = self._raft.tracker.progress
        # A leader that was removed leads on for a moment. Then the only member in `progress` may be another one.
        return self._raft.role == LEADER and len(progress) == 1 and self._raft.id in progress

    @property
    def is_removed_leader(self) -> bool:
        """Whether this member was removed but still leads, until it stops: it accepts no more proposals."""
        return self._raft.role == LEADER and self._raft.id not in self._raft.tracker.progress

    @property
    def accepts_proposals(self) -> bool:
        """Whether raft would append or forward a proposal now."""
        return self._raft.leader_id != 0 and self._raft.transferee == 0 and not self.is_removed_leader

    @property
    def election_ticks(self) -> int:
        return self._raft.config.election_tick

    def is_following(self, member_id: int) -> bool:
        """Return whether that other member leads. Unlike `leader_id`, this sees the messages of this turn."""
        return self._raft.leader_id == member_id and not self.is_leader

    @property
    def has_snapshot_pending(self) -> bool:
        """Whether raft has accepted a leader's snapshot that is not installed yet."""
        return self._raft.log.has_snapshot_pending()

    @property
    def pending_snapshot_index(self) -> int:
        """The index of that snapshot; 0 if there is none."""
        snapshot = self._raft.log.unstable.snapshot
        return 0 if snapshot is None else snapshot.index

    @property
    def is_learner(self) -> bool:
        return self._raft.is_learner

    @property
    def conf_state(self) -> ConfState:
        """The configuration in use."""
        return self._raft.tracker.membership.to_conf_state()

    # -- in

    def propose(self, entries: list[Entry], *, is_bound: bool = False) -> None:
        """Propose a batch of entries. Raise raft's ProposalDropped if there is no leader to accept it."""
        self._node.propose_entries(entries, is_bound=is_bound)

    def propose_conf_change(self, change: Any) -> None:
        self._node.propose_conf_change(change)

    def apply_conf_change(self, change: Any) -> ConfState:
        return self._node.apply_conf_change(change)

    def status(self) -> FullStatus:
        """Return raft's state; `progress` is empty on all but the leader."""
        return self._node.status()

    def read_index(self, context: bytes) -> None:
        """Ask for the index that a linearizable read must see; `confirmed_reads` will contain it."""
        self._node.read_index(context)

    @property
    def has_waiting_reads(self) -> bool:
        """Whether this member leads, and waits for members to confirm a read."""
        return not self._raft.read_only.is_empty

    def ask_all_again(self) -> None:
        self._node.ask_all_again()

    def tick(self) -> None:
        if self._election_clock.tick(has_leader=self._raft.leader_id != 0, has_voted=self._raft.vote != 0):
            self._node.tick()

    def campaign(self) -> None:
        self._node.campaign()

    def forget_leader(self) -> None:
        self._node.forget_leader()

    def step(self, message: Message) -> None:
        """Handle a peer's message. Raise RaftError if it cannot be handled; the caller may ignore that."""
        if message.type == MSG_VOTE_RESP and not message.reject and self._has_abandoned(message.term):
            self._election_clock.on_late_vote(message.term)
        self._node.step(message)

    def _has_abandoned(self, election_term: int) -> bool:
        raft = self._raft
        return not raft.leader_id and (raft.role != CANDIDATE or raft.term > election_term)

    def transfer_leader(self, transferee: int) -> None:
        """Begin a leader transfer, or forward the request to the leader. Raft aborts it after an election timeout."""
        self._node.transfer_leader(transferee)

    def prolong_transfer(self) -> None:
        """Start the timeout of a leader transfer again. That also postpones the leader's next quorum check."""
        if self._raft.transferee:
            self._raft.election_elapsed = 0

    def report_unreachable(self, member_id: int) -> None:
        """A message to a peer was dropped: others in flight to it may be lost, too."""
        self._node.report_unreachable(member_id)

    def note_snapshot_index(self, member_id: int, index: int) -> None:
        """The snapshot in flight to a peer is newer than the one that raft asked for: the log continues after it."""
        progress = self._raft.tracker.progress.get(member_id)
        if progress is not None and progress.pending_snapshot:
            progress.become_snapshot(max(index, progress.pending_snapshot))

    def probe_after(self, member_id: int, index: int) -> None:
        """A peer has got a snapshot that raft did not ask for. If it does not install that, it rejects the probe."""
        assert index <= self.committed_index
        progress = self._raft.tracker.progress.get(member_id)
        if self.is_leader and progress is not None and not progress.pending_snapshot and progress.match < index:
            progress.become_snapshot(index)
            progress.become_probe()

    def report_snapshot(self, member_id: int, ok: bool) -> None:
        """A snapshot was sent to a peer, or sending it failed."""
        self._node.report_snapshot(member_id, ok)

    def persisted(self, write: Write) -> None:
        """`write` is on disk: add it to the log in memory, and release its responses."""
        if write.snapshot is not None:
            self._storage.apply_snapshot(write.snapshot)
        if write.entries:
            self._storage.append(write.entries)
        if write is self._election_clock.vote_write:
            self._election_clock.vote_write = None
        own_id = self._raft.id
        for response in write.responses:
            if response.to != own_id:
                self._durable_responses.append(response)
            elif not self._is_known(response):
                self._node.step(response)

    def _is_known(self, response: Message) -> bool:
        """Whether `response` confirms a write that raft no longer waits for. Raft would log a message about it."""
        return (
            response.type == MSG_STORAGE_APPEND_RESP
            and response.index < self._raft.log.unstable.offset
            and response.snapshot is None
        )

    def restored(self, snapshot: Snapshot) -> None:
        """The state machine has the state of `snapshot`, whose write was persisted."""
        if snapshot.index <= self.applied_index:
            raise InvariantError(f"applied index would go back from {self.applied_index} to snapshot {snapshot.index}")
        self.applied_index = snapshot.index

    def applied(self, apply: Apply) -> None:
        """All entries of `apply` are applied."""
        last = apply.entries[-1].index
        if last <= self.applied_index:
            raise InvariantError(f"applied index would go back from {self.applied_index} to {last}")
        self.applied_index = last
        self._node.applied(apply.entries)

    # -- out

    @property
    def has_effects(self) -> bool:
        return self._node.has_ready() or bool(self._durable_responses)

    def take_effects(self) -> Effects | None:
        """Return what must be done next, or None if there is nothing to do."""
        if not self._node.has_ready():
            return self._take_durable_responses()
        ready = self._node.take_ready()
        effects = Effects()
        if self._durable_responses:
            effects.messages, self._durable_responses = self._durable_responses, []
        if ready.soft_state is not None and ready.soft_state.leader_id != self._leader_id:
            self._log_leader_change(ready.soft_state.leader_id)
            self._leader_id = ready.soft_state.leader_id
            effects.leader_changed = True
        for state in ready.read_states:
            effects.confirmed_reads.append((state.context, state.index))
        effects.messages.extend(ready.messages)
        if ready.committed_entries:
            effects.apply = Apply(ready.committed_entries)
        if ready.has_write:
            effects.write = self._make_write(ready)
            if effects.messages:
                self._delay_vote_requests(effects, effects.write)
        return effects

    def _log_leader_change(self, leader_id: int) -> None:
        """Runbooks search for these texts. Upstream: raft/node.go."""
        if not leader_id:
            change = f"lost leader {self._leader_id:x}"
        elif not self._leader_id:
            change = f"elected leader {leader_id:x}"
        else:
            change = f"changed leader from {self._leader_id:x} to {leader_id:x}"
        self._raft.logger.info(f"raft.node: {self.id:x} {change} at term {self.term}")

    def _delay_vote_requests(self, effects: Effects, write: Write) -> None:
        """Ask for votes only when the new term is on disk, as etcd does.

        Otherwise the votes of others can make a leader that forgets its term in a power cut. It could win the same term
        again, and give the same index and term to other entries.
        """
        requests = [message for message in effects.messages if message.type == MSG_VOTE]
        if requests:
            effects.messages = [message for message in effects.messages if message.type != MSG_VOTE]
            write.responses = write.responses + requests

    def _take_durable_responses(self) -> Effects | None:
        if not self._durable_responses:
            return None
        effects = Effects()
        effects.messages, self._durable_responses = self._durable_responses, []
        return effects

    def _make_write(self, ready: Ready) -> Write:
        state, known, changes_vote = ready.hard_state, self._written, False
        if state is not None:
            changes_vote = state.term != known.term or state.vote != known.vote
            if changes_vote and state.term == known.term and known.vote:
                raise InvariantError(f"vote of term {known.term} would change from {known.vote:x} to {state.vote:x}")
            self._written = state
        must_sync = changes_vote or bool(ready.entries) or ready.snapshot is not None
        write = Write(ready.entries, state, ready.snapshot, list_write_responses(self._raft, ready), must_sync)
        if changes_vote:
            self._election_clock.vote_write = write
        return write
