"""What a member must do with a message. Raft survives one that is ignored, so only a delay would show the fault.

Rules
  * A vote or a pre-vote is granted unless a rule forbids it.
  * A replaced leader, and a pre-candidate of an earlier term, are told the current term.
  * A heartbeat is answered, and its commit index is adopted.
  * An append that fits the log is accepted, with its commit index. One that does not fit is rejected. One with entries
    is answered.
  * A voter campaigns at once when its leader tells it to.
  * A leader counts each acknowledgement, and commits what a quorum has. It sends entries to a follower that lacks some:
    some are in flight after each acknowledgement, and it sends again after each response to a heartbeat.
  * The successor in a leader transfer is told to campaign as soon as it has the whole log, and nobody else is.
  * Reads that wait for the first commit of a leader go on with it.
  * An append with several entries keeps to the size limit.
  * All messages leave in their turn, except those that only carry a commit index.
"""

from typing import Final

from etcdkit.pb.raft_values import Message
from etcdkit.raft.constants import (
    FOLLOWER,
    LEADER,
    MSG_APP,
    MSG_APP_RESP,
    MSG_HEARTBEAT,
    MSG_HEARTBEAT_RESP,
    MSG_PRE_VOTE,
    MSG_TIMEOUT_NOW,
    MSG_VOTE,
)
from etcdkit.raft.progress import SNAPSHOT
from sim.checks.rules.configurations import is_quorum
from sim.checks.rules.member import ObservedMember
from sim.checks.rules.steps import RaftFields, is_led
from sim.world.network import describe

# After so many entries in one turn, further messages may wait.
ENTRIES_PER_TURN: Final = 3000


class ReplyRules:
    """See the top of the file."""

    def __init__(self, member: ObservedMember) -> None:
        self._member = member
        self._raft = member.raft
        self._match = 0  # of the sender, before its message
        self._is_backlogged = False  # a turn has reached its limit, and the outbox has not been empty since

    def note_received(self, message: Message) -> None:
        progress = self._raft.tracker.progress.get(message.from_)
        self._match = 0 if progress is None else progress.match

    def check_step(self, message: Message, before: RaftFields, sent: list[Message]) -> None:
        """`sent`: the messages that this one has caused, also those that wait for the disk."""
        if not message.term:
            return
        replies, fault = [each for each in sent if each.to == message.from_], ""
        if message.term < before.term:
            fault = "does not tell its term" if self._must_tell_term(message) and not replies else ""
        elif message.type in (MSG_VOTE, MSG_PRE_VOTE):
            fault = self._find_refused_vote(message, before, replies)
        elif message.type == MSG_HEARTBEAT:
            is_answered = [each.context for each in replies] == [message.context]
            fault = "" if is_answered and self._raft.log.committed >= message.commit else "ignores a heartbeat"
        elif message.type == MSG_APP:
            fault = self._find_append_fault(message, before, replies)
        elif message.type == MSG_TIMEOUT_NOW and before.role == FOLLOWER:
            fault = "does not campaign" if self._raft.term == message.term and self._may_campaign() else ""
        elif message.type in (MSG_APP_RESP, MSG_HEARTBEAT_RESP) and self._raft.role == LEADER:
            fault = self._find_leader_fault(message, {each.type for each in replies})
            if self._raft.pending_reads and self._raft.log.committed > before.committed:
                fault = "commits, and lets reads wait for that"
        if fault and self._member.is_running:
            self._member.fail(f"{fault}: {describe(message)} at {before}")

    def _must_tell_term(self, message: Message) -> bool:
        """Without both options, our own requests for votes tell it."""
        is_unheard = self._raft.config.check_quorum or self._raft.config.pre_vote
        return message.type == MSG_PRE_VOTE or (is_unheard and message.type in (MSG_APP, MSG_HEARTBEAT))

    def _find_refused_vote(self, request: Message, before: RaftFields, replies: list[Message]) -> str:
        if request.term > before.term:
            is_free = not is_led(self._raft, before, request)
        else:
            is_free = before.vote == request.from_ or before.vote == before.leader_id == 0
        is_due = is_free and (request.log_term, request.index) >= (before.last_term, before.last_index)
        return "refuses a vote without a reason" if is_due and [each.reject for each in replies] != [False] else ""

    def _find_append_fault(self, append: Message, before: RaftFields, replies: list[Message]) -> str:
        log, end = self._raft.log, append.index + len(append.entries)
        if not replies and (append.entries or log.committed == before.committed):
            return "does not answer an append"
        if append.index < before.committed:
            return ""
        does_fit = append.index <= before.last_index and log.term(append.index) == append.log_term
        if does_fit == any(each.reject for each in replies):
            return "rejects an append that fits" if does_fit else "does not reject an append"
        if does_fit and (log.committed < min(append.commit, end) or any(each.index != end for each in replies)):
            return "accepts only a part of an append"
        return ""

    def _may_campaign(self) -> bool:
        member, log = self._member, self._raft.log
        if self._raft.id not in member.voters or log.unstable.snapshot is not None:
            return False
        return all(index > log.committed for index in member.list_changes(log.applied))

    def _find_leader_fault(self, response: Message, reply_types: set[int]) -> str:
        raft, log = self._raft, self._raft.log
        progress = raft.tracker.progress.get(response.from_)
        if progress is None or response.reject:
            return ""
        may_send = progress.state != SNAPSHOT and progress.next >= log.first_index()
        if response.type == MSG_HEARTBEAT_RESP:
            is_forgotten = may_send and progress.match < log.last_index and MSG_APP not in reply_types
            return "sends nothing to a follower that lacks entries" if is_forgotten else ""
        if response.index <= self._match:
            return ""
        if progress.match != response.index:
            return "does not count an acknowledgement"
        if may_send and progress.next <= log.last_index and not (len(progress.inflights) or progress.is_flow_paused):
            return "has entries for a follower, and none in flight"
        if ((response.from_, response.index) == (raft.transferee, log.last_index)) != (MSG_TIMEOUT_NOW in reply_types):
            return "does not tell its successor to campaign, or tells another member"
        holders = [member for member, each in raft.tracker.progress.items() if each.match >= response.index]
        is_due = log.committed < response.index and log.term(response.index) == raft.term
        return "does not commit what a quorum has" if is_due and is_quorum(holders, self._member.voters) else ""

    def check_sent(self, message: Message) -> None:
        raft = self._raft
        if message.type == MSG_APP and len(message.entries) > 1:
            if sum(len(entry.data) for entry in message.entries) > raft.config.max_size_per_message:
                self._member.fail(f"sends too large an append: {describe(message)}")
        elif message.type == MSG_TIMEOUT_NOW and (message.term, message.to) == (raft.term, raft.transferee):
            progress = raft.tracker.progress.get(message.to)
            if progress is not None and progress.match < raft.log.last_index:
                self._member.fail(f"tells {message.to} to campaign, which lacks entries")

    def check_turn(self) -> None:
        outbox = self._member.server.raft_loop._outbox
        if not outbox._messages:
            self._is_backlogged = False
            return
        self._is_backlogged = self._is_backlogged or outbox._entries_sent >= ENTRIES_PER_TURN
        for message in outbox._messages:
            if (message.type != MSG_APP or message.entries) and not self._is_backlogged:
                self._member.fail(f"ends a turn, and holds back {describe(message)}")
