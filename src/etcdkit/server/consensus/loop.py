"""The raft loop: carries out raft's effects (write, send, apply) on a disk and a network, once per event-loop turn.

    submit -> pending --(turn ends)--> raft -> write: fdatasync -> committed -> apply -> responses, watch events
    peer ---> receive --(turn ends)-->  |  --> messages to peers, before the write

A turn is one iteration of the event loop. Proposals of all connections are collected until the turn ends, so that they
share one write and one fdatasync; `write_queue` decides where it runs. While the disk thread syncs batch n, proposals
are collected for batch n+1.

Only every second turn changes the state: the others just pass entries and acknowledgements on. So a turn has its end,
in which the listener responds and the backend commits, only if it has news for them, or if one was asked for.

An entry that takes long to apply (it reads or deletes many keys) gets a slice of each turn. Later entries wait;
messages, serializable reads and watches continue. Many entries are spread over turns in the same way.

No response before the sync: the only member of a cluster applies a write before it is durable (see `write_queue`).
Nothing may leave the loop in between: no result, no message, no call of the listener. `_check_synced` guards each exit.

Any error of the disk or of apply stops the member: `on_failure` is called once, and nothing is acknowledged afterwards.
Work beside the change of state must not do that: see base.isolation.
"""

import asyncio
import logging
import math
import time
from collections import deque
from collections.abc import Callable
from functools import partial
from typing import Final

from etcdkit.base.errors import Compacted, EtcdError
from etcdkit.base.invariant import InvariantError
from etcdkit.base.log import silent_logger
from etcdkit.base.loop.allowance import APPLY_SHARE_SECONDS, SHARE_SECONDS, TurnAllowance, get_allowance
from etcdkit.base.loop.isolation import report_failure
from etcdkit.pb.raft_values import ENTRY_NORMAL, Entry, Message
from etcdkit.raft.constants import LOCAL_THREADS, MSG_APP, MSG_APP_RESP, MSG_HEARTBEAT_RESP, MSG_PROP, MSG_SNAP
from etcdkit.raft.errors import ProposalDropped, RaftError
from etcdkit.server.consensus.disk_thread import DiskJobs
from etcdkit.server.consensus.effects import Apply, Effects, Write
from etcdkit.server.consensus.interfaces import (
    EntryApplier,
    LoopListener,
    MessageSender,
    ReadRounds,
    Requests,
    SnapshotExchange,
    Stopwatch,
)
from etcdkit.server.consensus.outbox import Outbox
from etcdkit.server.consensus.raft_node import RaftNode
from etcdkit.server.consensus.read_timer import ReadTimer
from etcdkit.server.consensus.waiting_proposals import WaitingProposals
from etcdkit.server.consensus.write_queue import INLINE_PROPOSALS_MAX, Commits, WriteAheadLog, WriteQueue
from etcdkit.server.pauses import PAUSE_SECONDS
from etcdkit.state.apply.applier import Result
from etcdkit.state.mvcc.answer import Answer
from etcdkit.state.request.proposal import Proposal

# After this time the outbox is sent again. So followers learn this much later of a commit that only clients of the
# leader wait for. That delays their watch events, but not their linearizable reads, which ask for the index.
OUTBOX_SECONDS: Final = 0.001
# But if the last such commit is older than this, no next write is likely, and a timer would only wake the member again.
SEQUENTIAL_WRITES_SECONDS: Final = 0.005
# Once apply has used its share of the allowance, the remaining entries wait for the next turn. But not this member's
# proposals up to this size. To receive them took longer than to apply them will, and their responses share writes to
# sockets: to split them cost a sixth of the throughput.
SMALL_PROPOSAL_BYTES: Final = 1024
# They do wait after a larger response than this, so that the memory budget counts it before many more are built.
SMALL_ANSWER_BYTES: Final = 4096
# And after this much more time, because a small request can be expensive.
SMALL_PROPOSALS_EXTRA_SECONDS: Final = 0.015
# A timer is needed: while the backend is congested, there may be no other event that starts a turn.
CONGESTION_POLL_SECONDS: Final = 0.005

# The life of the loop.
NEW: Final = 0  # it takes messages, but runs no turn
RUNNING: Final = 1
STOPPED: Final = 2  # the files are about to close
FAILED: Final = 3
# Its apply, from the start of one turn to the start of the next.
APPLYING: Final = 4
UNFINISHED: Final = 5  # a long entry has taken its slice
POSTPONED: Final = 6  # there was no time for all entries

NEXT_STATES: Final[frozendict[int, tuple[int, ...]]] = frozendict({
    NEW: (RUNNING, STOPPED, FAILED),
    RUNNING: (STOPPED, FAILED),
    STOPPED: (FAILED,),
    FAILED: (),

    APPLYING: (UNFINISHED, POSTPONED),
    UNFINISHED: (APPLYING,),
    POSTPONED: (APPLYING,),
})  # fmt: skip


class RaftLoop:
    """The raft loop. All its code runs on the event loop's thread, except the jobs given to `disk`."""

    def __init__(
        self,
        *,
        loop: asyncio.AbstractEventLoop,
        raft: RaftNode,
        wal: WriteAheadLog,
        disk: DiskJobs,
        applier: EntryApplier,
        backend: Commits,
        apply_times: Stopwatch | None = None,
        stopwatch: Callable[[], float] = time.perf_counter,
        allowance: TurnAllowance | None = None,
        retries: bool = True,
        log: logging.Logger | None = None,
    ) -> None:
        """Without `apply_times`, apply times are not measured."""
        self._loop = loop
        # Compiled code would look these up by name in each turn.
        self._call_soon, self._time = loop.call_soon, loop.time
        self._guarded_turn = partial(self.guard, self._turn)
        self._stopwatch = stopwatch
        self._allowance = allowance or get_allowance(loop, stopwatch)
        self._raft = raft
        self._applier = applier
        self._backend = backend
        self._apply_times = apply_times
        self._requests: Requests | None = None
        self._reads: ReadRounds | None = None
        self._listener: LoopListener | None = None
        self._network: MessageSender | None = None
        self._snapshots: SnapshotExchange | None = None
        self._proposals = WaitingProposals(raft, retries=retries)
        self._writes = WriteQueue(
            raft=raft,
            wal=wal,
            disk=disk,
            backend=backend,
            stopwatch=stopwatch,
            install=self._install,
            on_written=self._on_written,
            log=log or silent_logger(),
        )
        self._outbox = Outbox()
        self._read_timer = ReadTimer(loop, self._on_late_read)
        self._sends_later = False  # Invariant: between turns, a timer is set while the outbox is not empty.
        self._to_apply: deque[Apply] = deque()
        self._unfinished_began = -1.0  # start time of the first entry of _to_apply; negative: not started
        self._apply_state = APPLYING
        self._apply_seconds = 0.0  # in this turn
        self._is_scheduled = False
        self._is_end_asked = False  # of the next turn
        self._has_news = False  # for the end of this turn
        self._commit_delayed_at = -math.inf
        # The simulator checks its rules after each turn, also after one without an end.
        self.after_raft_turn: Callable[[], None] | None = None
        self._wants_campaign = False
        self._looks_again = False  # a timer is set to check whether the backend is still congested
        self.state = NEW
        self._early_failure: BaseException | None = None  # before `start`

    def start(
        self,
        requests: Requests,
        reads: ReadRounds,
        listener: LoopListener,
        network: MessageSender | None = None,
        snapshots: SnapshotExchange | None = None,
    ) -> None:
        """Begin. The only member of a cluster needs no network. Raise the error if the member has failed already."""
        if self._early_failure is not None:
            raise self._early_failure
        if self.state != STOPPED:  # a stop may come while the start checks for corruption
            self.state = _change(self.state, RUNNING)
        self._requests = requests
        self._reads = reads
        self._listener = listener
        self._network = network
        self._snapshots = snapshots
        self.schedule()

    def stop(self) -> None:
        """Run no further step, because the files are about to close. Timers and threads may still ask for one."""
        if self.state in (NEW, RUNNING):
            self.state = _change(self.state, STOPPED)

    @property
    def has_failed(self) -> bool:
        return self.state == FAILED

    # -- in

    def receive(self, message: Message) -> None:
        """Handle a message of a peer. Ignore it if it claims to come from raft's local storage threads."""
        if self._takes_steps and message.from_ not in LOCAL_THREADS:
            try:
                self._step(message)
            except (Exception, KeyboardInterrupt, SystemExit) as error:
                self._fail_step(error)

    @property
    def pending_snapshot_index(self) -> int:
        return self._raft.pending_snapshot_index

    @property
    def has_unapplied_conf_changes(self) -> bool:
        return self._raft.has_unapplied_conf_changes

    @property
    def leads_with_all_applied(self) -> bool:
        """Whether this member leads, and has applied all entries of earlier terms."""
        return self._raft.is_leader and self._raft.applied_term == self._raft.term

    def report_unreachable(self, member_id: int) -> None:
        """A message to a peer was dropped."""
        self.guard(lambda: self._raft.report_unreachable(member_id))

    def report_unsent(self, entries: list[Entry]) -> None:
        """A MsgProp with these entries never left this member."""
        self._proposals.inflight.on_unsent(entries)

    def report_snapshot(self, member_id: int, ok: bool) -> None:
        """A snapshot was sent to a peer, or sending it failed."""
        self.guard(lambda: self._raft.report_snapshot(member_id, ok))
        self.schedule()

    def _step(self, message: Message) -> None:
        try:
            if message.type == MSG_PROP:
                self._proposals.receive(message)
            else:
                self._raft.step(message)
        except RaftError:
            # A message of a removed member, or a proposal while there is no leader. The sender gets no response, as if
            # the message had been lost.
            return
        # If an acknowledgement only updates the progress of its sender, it needs no turn.
        if message.type not in (MSG_APP_RESP, MSG_HEARTBEAT_RESP) or self._raft.has_effects:
            self._schedule_raft()

    def propose(self, entry: Entry) -> None:
        self._proposals.entries.append(entry)
        self._schedule_raft()

    def withdraw(self, request_ids: set[int]) -> set[int]:
        """Never propose these requests again; return the ids of those that still waited here, and are in no log."""
        return self._proposals.withdraw(request_ids)

    def take_back(self, entry: Entry) -> bool:
        """Remove a proposal that still waits here for a leader. Return False if it was already given to raft."""
        return self._proposals.take_back(entry)

    def propose_as_leader(self, entry: Entry) -> None:
        """Propose an entry that only the leader of the current term may propose; drop it if the term has changed."""
        self._proposals.add_as_leader(entry)
        self.schedule()

    def tick(self) -> None:
        self._raft.tick()
        self._proposals.tick()
        self.schedule()

    @property
    def proposals_retried(self) -> int:
        return self._proposals.retried_total

    @property
    def writes(self) -> WriteQueue:
        """For reading only."""
        return self._writes

    def expect_disk_stalls(self, is_expected: bool) -> None:
        """While this is set, only the disk thread syncs the log."""
        self._writes.expects_stalls = is_expected

    def campaign_when_applied(self) -> None:
        """Start an election once all entries known to be committed are applied, as raft requires."""
        self._wants_campaign = True
        self.schedule()

    def schedule(self) -> None:
        """Ask for a whole turn, with its end. Do nothing unless the loop runs."""
        self._is_end_asked = True
        self._schedule_raft()

    def _schedule_raft(self) -> None:
        if not self._is_scheduled and self.state == RUNNING:
            self._is_scheduled = True
            self._call_soon(self._guarded_turn)

    @property
    def is_quiet(self) -> bool:
        """Whether there is no proposal, no write and no entry to apply.

        Proposals that wait for a leader do not count: they may wait forever.
        """
        has_proposals = not self._proposals.is_empty and self._raft.leader_id != 0
        has_writes = self._writes.is_writing or not self._writes.is_empty
        return not (has_proposals or has_writes or self._to_apply or self._is_scheduled)

    def fail(self, error: BaseException) -> None:
        """Stop for ever and call `on_failure` once. The backend stops too: it must not commit half-applied changes."""
        if self.state != FAILED:
            self.state = _change(self.state, FAILED)
            self._backend.fail(error)
            if self._listener is None:
                self._early_failure = error
            else:
                self._listener.on_failure(error)

    # -- the turn

    def guard(self, step: Callable[[], None]) -> None:
        """Run `step`; any exception stops the member."""
        if self._takes_steps:
            try:
                step()
            except (Exception, KeyboardInterrupt, SystemExit) as error:
                self._fail_step(error)

    @property
    def _takes_steps(self) -> bool:
        return self.state == RUNNING or self.state == NEW

    def _fail_step(self, error: BaseException) -> None:
        """A broken disk or a bug stops the member. So does an interrupt: an entry may be applied only in part."""
        self.fail(error)
        if not isinstance(error, Exception):
            raise error

    def _turn(self) -> None:
        self._has_news = self._is_end_asked
        self._is_scheduled = self._is_end_asked = False
        raft, reads = self._raft, self._reads
        assert reads is not None
        if raft.leader_id:
            self._proposals.release_held()
            if self._apply_state == POSTPONED and raft.is_alone:
                self.schedule()  # new proposals would wait behind those entries anyway, so let them share one sync
            elif not self._writes.is_writing:
                self._propose_waiting()
            while (context := reads.close_read_round()) is not None:
                raft.read_index(context)
        self._pump()
        if raft.has_waiting_reads:
            self._read_timer.start()

    def _on_late_read(self) -> None:
        self.guard(self._raft.ask_all_again)
        self.schedule()

    def _propose_waiting(self) -> None:
        assert self._requests is not None
        if self._raft.accepts_proposals:
            self._proposals.propose(self._requests)
        elif self._raft.is_removed_leader:
            self._refuse(self._proposals.take()[0], EtcdError(ProposalDropped.text))

    def _refuse(self, entries: list[Entry], error: EtcdError) -> None:
        proposals = [entry.request for entry in entries if isinstance(entry.request, Proposal)]
        self._respond([(proposal.request_id, error) for proposal in proposals])

    def _respond(self, results: list[tuple[int, Result | None]]) -> None:
        assert self._requests is not None
        self._check_synced("a result")
        self._has_news = True
        self._requests.on_results(results)

    def _check_synced(self, what: str) -> None:
        if not self._writes.is_synced:
            raise InvariantError(f"{what} would leave before the sync of the log")

    def _synced_listener(self) -> LoopListener:
        """Return the listener, which may answer reads, send events and messages, or begin a snapshot."""
        assert self._listener is not None
        self._check_synced("the state")
        self._has_news = True
        return self._listener

    def _pump(self) -> None:
        raft, listener = self._raft, self._listener
        assert listener is not None
        began = self._stopwatch()
        if self._apply_state != APPLYING:
            self._apply_state = _change(self._apply_state, APPLYING)
        self._apply_seconds = 0.0
        self._outbox.begin_turn()
        waited = self._writes.inline_seconds
        if self._to_apply:  # left from an earlier turn. First, because raft returns more entries once these are applied
            self._apply_waiting()
        while True:
            while (effects := raft.take_effects()) is not None:
                self._carry_out(effects)
            # Last: the responses to peers are sent by now, and the disk thread works at the same time.
            if not self._apply_waiting():
                break
        self._writes.sync()  # a write whose entries were not applied in this turn
        self._writes.start()  # the last job may have left writes waiting, and caused no effect
        if self._wants_campaign and raft.applied_index == raft.committed_index:
            self._wants_campaign = False
            raft.campaign()
            self.schedule()
        applied = answered = ended = self._stopwatch()
        if self._has_news:
            # Before the backend: responses need not wait for it.
            if self._synced_listener().after_turn(raft.applied_index):
                self._is_end_asked = True
            answered = self._stopwatch()
            self._maybe_send_commit(answered)
            self._poll_backend()
            ended = self._stopwatch()
            self._allowance.charge(self._apply_seconds + ended - answered)
        elif self.after_raft_turn is not None:
            self.after_raft_turn()
        self._send_rest_later()
        if ended - began > PAUSE_SECONDS:
            waited = self._writes.inline_seconds - waited
            listener.on_pause("sync of the log", waited)
            listener.on_pause("apply", applied - began - waited)
            listener.on_pause("answers and events", answered - applied)
            listener.on_pause("commit to the store", ended - answered)

    def _carry_out(self, effects: Effects) -> None:
        """Write, send and report; entries to apply are only queued."""
        write = effects.write
        if write is not None or effects.messages:
            self._writes.sync()  # the WAL takes one unsynced batch at a time, and messages may rely on it
        if effects.messages:
            self._outbox.add(effects.messages)
            if not _may_wait_for_answers(effects):
                self._send()  # before our own write: the followers write at the same time
        if write is not None:
            self._writes.add(write)
        self._writes.start()
        if effects.leader_changed:
            self._writes.sync()  # the new term is durable before clients learn of it
            self._synced_listener().on_leader_change(self._raft.leader_id, is_self=self._raft.is_leader)
            self.schedule()
        for context, index in effects.confirmed_reads:
            assert self._reads is not None
            self._read_timer.stop()
            self._has_news = True
            self._reads.on_reads_confirmed(context, index)
        if effects.apply is not None:
            self._to_apply.append(effects.apply)

    def _poll_backend(self) -> None:
        """Advance the backend's commit for a short time at a turn's end, so that it keeps up with new changes."""
        backend, now = self._backend, self._time()
        backend.poll(now)
        if not backend.has_work():
            return
        give_back_at = self._stopwatch() + SHARE_SECONDS
        while backend.has_work():
            if self._stopwatch() > give_back_at:
                self.schedule()
                return
            backend.poll(now)

    # -- writes and messages

    def _install(self, write: Write) -> None:
        """Replace the state by a received snapshot. It contains the entries that wait to be applied."""
        assert self._snapshots is not None and write.snapshot is not None
        snapshot = write.snapshot
        self._proposals.inflight.on_snapshot()
        self._to_apply.clear()
        self._unfinished_began = -1.0
        self._has_news = True

        def done() -> None:
            self.guard(finish)

        def finish() -> None:
            self._raft.persisted(write)
            self._raft.restored(snapshot)
            self._writes.finished()
            self._is_end_asked = True
            self._turn()

        self._snapshots.install(write, done)

    def _on_written(self, writes: list[Write], error: BaseException | None) -> None:
        if error is not None:
            self.fail(error)
            return
        self.guard(lambda: self._after_writes(writes))

    def _after_writes(self, writes: list[Write]) -> None:
        for write in writes:
            self._raft.persisted(write)
        # This gives the next batch to the disk thread before it applies this one: both run at the same time.
        self._turn()

    def _maybe_send_commit(self, now: float) -> None:
        """The responses have left. Send the commit index that has waited for them, unless writes follow each other."""
        if not self._outbox.is_empty:
            if now - self._commit_delayed_at > SEQUENTIAL_WRITES_SECONDS:
                self._send()
            self._commit_delayed_at = now

    def _send_rest_later(self) -> None:
        if not (self._outbox.is_empty or self._sends_later):
            self._sends_later = True
            self._loop.call_later(OUTBOX_SECONDS, self.guard, self._send_rest)

    def _send_rest(self) -> None:
        self._sends_later = False
        self._outbox.begin_turn()
        self._send()
        self._send_rest_later()

    def _send(self) -> None:
        network, messages = self._network, self._outbox.take()
        if not messages:
            return
        self._check_synced("a message")
        if network is None:
            raise InvariantError(f"a member alone has {len(messages)} messages for others")
        others: list[Message] = []
        for message in messages:
            if message.type == MSG_SNAP:
                assert self._snapshots is not None
                self._snapshots.send(message)
            else:
                others.append(message)
        network.send(others)

    # -- apply

    def _apply_waiting(self) -> bool:
        """Apply queued entries, unless the backend is congested; return whether any were applied."""
        count = len(self._to_apply)
        # A snapshot replaces these entries, and raft has its members already: an older change of them must not follow.
        while self._to_apply and self._apply_state == APPLYING and not self._raft.has_snapshot_pending:
            if self._backend.is_congested():
                if not self._looks_again:
                    self._looks_again = True
                    self._loop.call_later(CONGESTION_POLL_SECONDS, self._look_again)
                break
            self._apply(self._to_apply.popleft())
        return len(self._to_apply) < count

    def _look_again(self) -> None:
        self._looks_again = False
        self.schedule()

    def _apply(self, apply: Apply) -> None:
        """Apply entries in order. One that needs more turns goes back to the queue, with all entries after it."""
        self._has_news = True
        results: list[tuple[int, Result | None]] = []
        apply_entry = self._applier.apply_entry
        times = self._apply_times
        began = ended = first = self._stopwatch()
        give_back_at = first + APPLY_SHARE_SECONDS - self._apply_seconds
        if self._unfinished_began >= 0.0:
            began, self._unfinished_began = self._unfinished_began, -1.0
        for entry in apply.entries:
            if ended > give_back_at and not _may_apply_late(entry, results, ended - give_back_at):
                apply = self._put_back(apply, entry, POSTPONED)
                break
            if entry.type == ENTRY_NORMAL:
                outcome = apply_entry(entry)
                if outcome is None:
                    self._unfinished_began = began
                    apply = self._put_back(apply, entry, UNFINISHED)
                    break
                results.append(outcome)
                ended = self._stopwatch()
                if times is not None:
                    _record(times, entry, outcome[1], ended - began)
            else:
                self._writes.sync()  # the change is answered at once, and new members get messages
                self._synced_listener().on_conf_change(entry)
                ended = self._stopwatch()
            began = ended
        self._apply_seconds += ended - first
        self._writes.sync()  # the disk has worked during the apply; the results wait for it
        if apply.entries:
            self._raft.applied(apply)
            self._settle(results)
            self._respond(results)

    def _settle(self, results: list[tuple[int, Result | None]]) -> None:
        inflight = self._proposals.inflight
        if inflight.is_before(self._raft.term) or self._proposals.backlog:
            self.schedule()  # these entries may show that proposals are lost, or make room for the next retries
        for request_id, _ in results:
            inflight.forget(request_id)

    def _put_back(self, apply: Apply, unfinished: Entry, state: int) -> Apply:
        """Queue an unfinished entry and all after it for the next turn; return the entries that are applied."""
        self._apply_state = _change(self._apply_state, state)
        self.schedule()
        if apply.entries[0] is unfinished:
            self._to_apply.appendleft(apply)
            return Apply([])
        done, rest = apply.split(unfinished.index)
        self._to_apply.appendleft(rest)
        return done


def _change(state: int, new_state: int) -> int:
    assert new_state in NEXT_STATES[state], f"the raft loop in state {state} cannot become {new_state}"
    return new_state


def _may_apply_late(entry: Entry, results: list[tuple[int, Result | None]], late_seconds: float) -> bool:
    if late_seconds > SMALL_PROPOSALS_EXTRA_SECONDS:
        return False
    return _is_small_proposal(entry) and not _ends_with_large_answer(results)


def _is_small_proposal(entry: Entry) -> bool:
    return entry.request is not None and len(entry.data) <= SMALL_PROPOSAL_BYTES


def _ends_with_large_answer(results: list[tuple[int, Result | None]]) -> bool:
    last = results[-1][1] if results else None
    return isinstance(last, Answer) and last.size > SMALL_ANSWER_BYTES


def _record(times: Stopwatch, entry: Entry, result: Result | None, seconds: float) -> None:
    try:
        if times.note(not isinstance(result, EtcdError) or isinstance(result, Compacted), seconds):
            times.tell(entry, result, seconds)
    except Exception as error:
        report_failure("the metric or log line about an entry", error)


def _may_wait_for_answers(effects: Effects) -> bool:
    """Return whether the messages only carry a new commit index, and may be sent after the responses to clients.

    A client that puts one key after another causes the next append at once, and that carries the commit index too:
    this saves half of the messages to followers. The delay is only for entries that this member's own clients wait
    for. Commits of entries that another member proposed are sent at once, and so are those of many entries.
    """
    apply = effects.apply
    if apply is None or effects.write is not None or len(apply.entries) > INLINE_PROPOSALS_MAX:
        return False
    if any(entry.request is None for entry in apply.entries):
        return False
    return all(message.type == MSG_APP and not message.entries for message in effects.messages)
