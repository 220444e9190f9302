"""Observes one process: passes what it receives, writes, applies and sends to the rules, and gives the cues."""

from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from typing import NamedTuple

from etcdkit.base.errors import AuthOldRevision, Compacted, FutureRev, LeaseNotFound, Timeout
from etcdkit.pb import raft_pb2
from etcdkit.pb.raft_values import ENTRY_NORMAL, Entry, Message, Snapshot
from etcdkit.raft.constants import LEADER, MSG_PROP, MSG_READ_INDEX_RESP, MSG_SNAP, MSG_VOTE, MSG_VOTE_RESP
from etcdkit.state.apply.applier import Result
from etcdkit.state.mvcc.answer import Answer
from etcdkit.state.request.proposal import Proposal
from etcdkit.storage.schema import buckets, meta
from sim.checks.rules.arrivals import find_rare_states
from sim.checks.rules.durability import DurabilityRules
from sim.checks.rules.forwarding import ForwardingRules
from sim.checks.rules.leading import LeaderRules
from sim.checks.rules.leases import LeaseRules
from sim.checks.rules.member import ObservedMember
from sim.checks.rules.reads import ReadRules
from sim.checks.rules.replies import ReplyRules
from sim.checks.rules.states import summarize
from sim.checks.rules.steps import check_step, read_fields
from sim.checks.rules.timeouts import TimeoutRules
from sim.checks.rules.timers import TimerRules
from sim.checks.rules.transport import check_telling, check_urls
from sim.checks.rules.waits import WaitRules
from sim.faults.cues import MemberAction, Rare
from sim.workloads.requests import (
    ClientOperation,
    LeaseGrant,
    LeaseRevoke,
    Range,
    is_serializable,
    read_answer,
    reads_keys,
)
from sim.world.applier import read_v2_tree


class Arrival(NamedTuple):
    """A request, and what was true when it arrived."""

    operation: ClientOperation
    committed: int  # in the cluster
    committed_term: int
    revision: int  # at the member
    compact_revision: int


class MemberObserver:
    """See the top of the file."""

    def __init__(self, member: ObservedMember) -> None:
        self._member = member
        self._raft = member.raft
        self._history = member.context.history
        self.leading = LeaderRules(member, self._on_appended)
        self._durability = DurabilityRules(member)
        self.reads = ReadRules(member, self.leading)
        self.leases = LeaseRules(member, self.reads)
        self.waits = WaitRules(member)
        self.timers = TimerRules(member, self.leading)
        self.timeouts = TimeoutRules(member)
        self._replies = ReplyRules(member)
        self._forwarding = ForwardingRules(member)
        self._requests: dict[int, Arrival] = {}  # by number
        self._compact_revision = member.server.store.compact_revision

    def look(self) -> None:
        self.leading.look()
        self._history.note_commits(self._raft)

    def on_tick(self) -> None:
        self.leading.on_tick()
        self._forwarding.on_tick()
        check_telling(self._member)

    # -- start

    def on_start(self) -> None:
        member, server = self._member, self._member.server
        earlier, member.disk.durable = member.disk.durable, member.durable
        member.check_one_change()
        if earlier is None:
            return
        self._durability.check_start(earlier)
        self._check_restored(server.recovered.snapshot.index, server.recovered.snapshot.term)
        member.give(MemberAction.START)
        if member.list_changes(server.backend.consistent_index):
            member.give(Rare.RESTART_WITH_CHANGE)
        if server.store.is_compacting:
            member.give(Rare.RESTART_IN_COMPACTION)

    def _check_restored(self, index: int, term: int) -> None:
        server, own_id = self._member.server, self._raft.id
        self._history.check_installed(own_id, index, term, read_v2_tree(server.state.v2store))
        if server.raft.pending_snapshot_index <= index:  # otherwise raft has the voters of the next snapshot
            self._history.configurations.check(own_id, index, server.raft.conf_state)
        self._history.states.read_keys(own_id, server.state)
        self._history.states.read_keys(own_id, server.state, max(1, server.store.compact_revision))
        self._history.states.check(own_id, server.backend.consistent_index, summarize(server.state))

    # -- messages

    @contextmanager
    def stepping(self, message: Message) -> Iterator[None]:
        """Surrounds the handling of a message."""
        member, raft = self._member, self._raft
        before, waiting, leaving = read_fields(raft), len(raft.messages_after_append), len(raft.messages)
        for state in find_rare_states(member, message, before):
            member.give(state)
        for rules in (self.leading, self.reads, self.timers, self._replies, self._forwarding):
            rules.note_received(message)
        yield
        self.look()
        if message.type != MSG_PROP:  # it may be held, with its term
            responses = raft.messages_after_append[waiting:]
            check_step(member, message, before, responses)
            self._replies.check_step(message, before, responses + raft.messages[leaving:])
        if message.type == MSG_READ_INDEX_RESP and len(raft.read_states) > before.confirmed_reads:
            self.reads.note_accepted(message)
        if message.snapshot is not None:
            member.give(MemberAction.SNAPSHOT_RECEIVE)

    def on_send(self, messages: Sequence[Message]) -> None:
        self.look()
        for message in messages:
            self._history.note_message(message)
            self._durability.check_sent(message)
            self.leading.check_sent(message)
            self.reads.check_sent(message)
            self._replies.check_sent(message)
            if message.type == MSG_PROP:
                self._member.give(MemberAction.FORWARD)
                for entry in message.entries:
                    self._on_proposed(entry, message.term, is_forwarded=True)
            elif message.type == MSG_SNAP:
                self._member.give(MemberAction.SNAPSHOT_SEND)
            elif message.type == MSG_VOTE:
                self._member.give(MemberAction.CAMPAIGN)
            elif message.type == MSG_VOTE_RESP and not message.reject:
                self._member.give(MemberAction.VOTE)

    # -- the log

    def _on_appended(self, entry: Entry) -> None:
        self._on_proposed(entry, entry.term, is_forwarded=False)
        self._history.attempts.check_appended(self._raft.id, entry)

    def _on_proposed(self, entry: Entry, term: int, *, is_forwarded: bool) -> None:
        proposal, history = entry.request, self._history
        self._forwarding.note_proposed(entry)
        if entry.type != ENTRY_NORMAL:
            self.waits.note_change(entry)
        if not isinstance(proposal, Proposal):  # only the entries of this member have it
            return
        self._note_authors()
        if history.attempts.note(self._raft.id, entry, term, history.committed_term):
            self._member.give(Rare.RETRY)
        if proposal.request_id not in history.authors:
            self.leases.check_proposed(entry, proposal, is_forwarded=is_forwarded)

    def _note_authors(self) -> None:
        """A write that has waited for its admission got its request id only then."""
        for request_id, call_id in self._member.server.service._waiting.items():
            if call_id > 0:
                self._history.authors[request_id] = call_id

    def on_write(self, previous_term: int, entries: Sequence[Entry]) -> None:
        """These entries are about to be written to the WAL."""
        self.look()
        self._history.logs.check_entries(self._raft.id, previous_term, entries)
        member = self._member
        changes = [entry.index for entry in entries if entry.type != ENTRY_NORMAL and entry.term > 1]
        member.give(MemberAction.CHANGE_APPEND if changes else MemberAction.APPEND)
        if changes and self._history.configurations.has_change(member.durable.commit, changes[-1] - 1):
            member.give(Rare.SECOND_CHANGE_WRITE)
        if entries[0].term == 1:
            member.give(Rare.FOUNDING_WRITE)

    def before_change(self) -> None:
        self.look()
        self.reads.former_voters = self._member.voters

    def after_change(self, entry: Entry) -> None:
        member, server = self._member, self._member.server
        self._history.note_applied(self._raft.id, entry, 0, None)
        self._history.configurations.note_change(self._raft.id, entry, server.raft.conf_state)
        stored = server.backend.get(buckets.META, meta.CONF_STATE)
        self._history.configurations.check_stored(self._raft.id, server.backend.consistent_index, stored)
        self.look()
        check_urls(member)
        self.leading.led.period_began = self.leading.led.ticks
        subject = raft_pb2.ConfChange.FromString(entry.data).node_id
        if subject in self.reads.former_voters - member.voters:
            self._durability.note_removal(subject, entry.index)
            if subject == self._raft.id and self._raft.role == LEADER:
                member.give(Rare.REMOVED_LEADER)
        if entry.term > 1 and not server.replay.is_running:
            member.give(MemberAction.CHANGE_APPLY)

    def on_turn_end(self) -> None:
        member, raft = self._member, self._raft
        self.leading.check_progress()
        self._durability.check_turn()
        self.leases.check_turn()
        self.waits.check_turn()
        self._replies.check_turn()
        self._forwarding.check_turn()
        if member.server.store.is_compacting:
            self._note_compaction()
        if member.server.state.applier.unfinished_index and member.server.store.is_writing:
            member.give(Rare.HALF_APPLIED_ENTRY)
        applied, stored = member.server.raft.applied_index, member.server.backend.consistent_index
        if stored < applied:
            member.fail(f"has applied {applied}, and its store counts only {stored}")
        if raft.role != LEADER and self._has_unapplied_change():
            member.give(Rare.UNAPPLIED_CHANGE)
            if raft.election_elapsed + 1 >= raft.config.election_tick:
                self.on_election_due()

    def _note_compaction(self) -> None:
        store = self._member.server.store
        if store.compact_revision > self._compact_revision:
            self._compact_revision = store.compact_revision
            self._member.give(MemberAction.COMPACTION)
            if store.watch_hold < store.compact_revision:
                self._member.give(Rare.COMPACTION_BEFORE_WATCH)

    def on_election_due(self) -> None:
        if self._has_unapplied_change():
            self._member.give(Rare.ELECTION_BEFORE_CHANGE)

    def _has_unapplied_change(self) -> bool:
        return self._history.configurations.has_change(self._member.server.raft.applied_index, self._raft.log.committed)

    # -- snapshots

    def on_snapshot_saved(self, snapshot: Snapshot) -> None:
        self._history.check_committed(self._raft.id, snapshot.index, snapshot.term)
        self._history.configurations.check(self._raft.id, snapshot.index, snapshot.conf_state)
        self._member.give(MemberAction.SNAPSHOT_SAVE)

    def on_installed(self) -> None:
        applier = self._member.server.state.applier
        self._check_restored(applier.consistent_index, applier.term)
        self._durability.check_files()
        self._forwarding.on_installed()
        check_urls(self._member)
        if self._member.server.watches.watcher_count:
            self._member.give(Rare.SNAPSHOT_UNDER_WATCH)

    # -- clients

    def on_request(self, operation: ClientOperation) -> None:
        store, history = self._member.server.store, self._history
        self._requests[operation.number] = Arrival(
            operation, history.committed_index, history.committed_term, store.current_revision, store.compact_revision
        )

    def on_result(self, number: int, result: Result) -> None:
        arrival = self._requests.pop(number)
        request = arrival.operation.request
        if isinstance(result, AuthOldRevision):
            self._member.give(Rare.OUTDATED_LOGIN)
        if reads_keys(request):
            self._check_read(arrival, result)
        elif isinstance(request, LeaseGrant) and isinstance(result, Answer):
            self.leases.note_granted(arrival.operation, request.lease, read_answer(request, result)[1])
        elif isinstance(request, LeaseRevoke) and isinstance(result, Answer | LeaseNotFound):
            self.leases.check_revoked(arrival.operation, arrival.committed_term)

    @property
    def has_reads(self) -> bool:
        """Whether a read of keys has no result yet."""
        return any(reads_keys(arrival.operation.request) for arrival in self._requests.values())

    def _check_read(self, arrival: Arrival, result: Result) -> None:
        member, server, operation = self._member, self._member.server, arrival.operation
        operation.auth_revision = server.auth.revision if server.auth.is_enabled else 0
        applied = server.raft.applied_index
        if isinstance(result, Answer) and applied < arrival.committed and not is_serializable(operation.request):
            member.fail(f"reads at {applied}, but {arrival.committed} was committed before: {operation}")
        if isinstance(operation.request, Range):
            self._check_revision(arrival, operation.request, result)

    def _check_revision(self, arrival: Arrival, request: Range, result: Result) -> None:
        member, server, operation = self._member, self._member.server, arrival.operation
        if isinstance(result, Answer):
            if 0 < request.revision < arrival.compact_revision:
                member.fail(f"reads a revision that it has compacted: {operation}")
        elif isinstance(result, Compacted) and request.revision >= server.store.compact_revision:
            member.fail(f"takes a revision for compacted that is not: {operation}")
        elif isinstance(result, FutureRev) and request.revision <= arrival.revision:
            member.fail(f"takes a revision for future that it has: {operation}")
        elif isinstance(result, Timeout):
            self.timeouts.check_timed_out(operation)
