"""Linearizable reads. A stale read needs a replaced leader and an unlucky client; a missing witness shows at once.

Rules
  * Each round has a new context.
  * A leader confirms a round only with an index of its own term, and with a quorum of witnesses: itself, the member
    that asks, and those that have answered a heartbeat which first left after the round began.
  * The index is at least what any leader had committed when the round began.
"""

import math

from etcdkit.pb.raft_values import Message
from etcdkit.raft.constants import LEADER, MSG_HEARTBEAT, MSG_HEARTBEAT_RESP, MSG_READ_INDEX, MSG_READ_INDEX_RESP
from sim.checks.agreement import BegunRound
from sim.checks.rules.configurations import is_quorum
from sim.checks.rules.leading import LeaderRules
from sim.checks.rules.member import ObservedMember
from sim.faults.cues import MemberAction, Rare


class ReadRules:
    """Implements `server.consensus.interfaces.ReadRounds`, between the raft loop and the server's reads."""

    def __init__(self, member: ObservedMember, leading: LeaderRules) -> None:
        self._member = member
        self._leading = leading
        self._history = member.context.history
        self._schedule = member.context.schedule
        self._contexts: set[bytes] = set()
        self._answered_by_others: set[bytes] = set()
        self._first_sent: dict[tuple[int, bytes], int] = {}  # event number, by term and context of the heartbeat
        self._heard: dict[int, dict[int, int]] = {}  # by term and follower: the newest of those that it has answered
        self.former_voters: frozenset[int] = frozenset()  # a change may be applied before a confirmation leaves
        self.confirmed = (0, -math.inf)  # term and beginning of the newest round that confirmed this member as leader

    def close_read_round(self) -> bytes | None:
        context = self._member.server.reads.close_read_round()
        if context is not None:
            if context in self._contexts:
                self._member.fail(f"uses the context {context!r} for a second round of reads")
            self._contexts.add(context)
            begun = BegunRound(self._schedule.number, self._schedule.now, self._history.committed_index)
            self._history.read_rounds[self._member.raft.id, context] = begun
            self._note_request()
        return context

    def on_reads_confirmed(self, context: bytes, index: int) -> None:
        member = self._member
        begun = self._history.read_rounds[member.raft.id, context]
        if index < begun.committed:
            member.fail(f"reads at {index}, but {begun.committed} was committed before")
        if context not in self._answered_by_others:
            self._leading.look()
            term = self._leading.led.term
            self._check_confirmation(member.raft.id, context, index)
            self.confirmed = max(self.confirmed, (term, begun.time))
            self._history.promises.note_confirmed(term, begun.time)
        member.give(MemberAction.READ)
        if index > member.server.raft.applied_index:
            member.give(Rare.READ_BEFORE_APPLY)
        member.server.reads.on_reads_confirmed(context, index)

    def note_received(self, message: Message) -> None:
        """Call it before the member handles the message."""
        if message.type == MSG_HEARTBEAT_RESP and message.context:
            heard = self._heard.setdefault(message.term, {})
            sent = self._first_sent.get((message.term, message.context), 0)
            heard[message.from_] = max(heard.get(message.from_, 0), sent)
        elif message.type == MSG_READ_INDEX:
            self._note_request()

    def note_accepted(self, response: Message) -> None:
        """Raft has accepted a MsgReadIndexResp."""
        self._answered_by_others.add(response.entries[0].data)

    def _note_request(self) -> None:
        member, led = self._member, self._leading.led
        if member.raft.role == LEADER and led.committed < led.first_index:
            member.give(Rare.READ_BEFORE_FIRST_COMMIT)
        elif member.raft.role == LEADER and member.is_replaced:
            member.give(Rare.READ_AT_OLD_LEADER)

    def check_sent(self, message: Message) -> None:
        if message.type == MSG_HEARTBEAT and message.context:
            self._first_sent.setdefault((message.term, message.context), self._schedule.number)
        elif message.type == MSG_READ_INDEX_RESP:
            self._check_confirmation(message.to, message.entries[0].data, message.index)

    def _check_confirmation(self, asker: int, context: bytes, index: int) -> None:
        member, led = self._member, self._leading.led
        began = self._history.read_rounds[asker, context].event
        witnesses = {member.raft.id, asker}
        witnesses.update(follower for follower, sent in self._heard.get(led.term, {}).items() if sent >= began)
        if not (is_quorum(witnesses, member.voters) or is_quorum(witnesses, self.former_voters)):
            member.fail(f"confirms a read of {asker} by {sorted(witnesses)}, among {sorted(member.voters)}")
        if not led.first_index <= index <= member.raft.log.committed:
            member.fail(f"confirms a read at {index}; its term begins at {led.first_index}")
