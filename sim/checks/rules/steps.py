"""What one message may do to the member that receives it.

Rules
  * Term and commit index never fall, and a vote lasts for its term.
  * A message of an earlier term changes nothing. One of a later term ends ours. A pre-vote changes nothing.
  * A vote goes only to a candidate whose log is at least as new (the election restriction), and not while the leader is
    active.
  * A member follows only the leader of its term, and never drops an entry that this leader has. An append commits
    nothing beyond its own end.
  * A log has at most one membership change after its commit index.
"""

from typing import NamedTuple

from etcdkit.pb.raft_values import ENTRY_NORMAL, Message
from etcdkit.raft.constants import (
    CAMPAIGN_TRANSFER_CONTEXT,
    LEADER_MESSAGES,
    MSG_APP,
    MSG_PRE_VOTE,
    MSG_PRE_VOTE_RESP,
    MSG_VOTE,
    MSG_VOTE_RESP,
)
from etcdkit.raft.raft import Raft
from sim.checks.rules.member import ObservedMember
from sim.world.network import describe


class RaftFields(NamedTuple):
    term: int
    vote: int
    role: int
    leader_id: int
    committed: int
    last_index: int
    last_term: int
    confirmed_reads: int
    election_elapsed: int


def read_fields(raft: Raft) -> RaftFields:
    log = raft.log
    return RaftFields(
        raft.term,
        raft.vote,
        raft.role,
        raft.leader_id,
        log.committed,
        log.last_index,
        log.term(log.last_index),
        len(raft.read_states),
        raft.election_elapsed,
    )


def is_led(raft: Raft, before: RaftFields, request: Message) -> bool:
    """Return whether an active leader forbids this vote."""
    is_active = before.leader_id != 0 and before.election_elapsed < raft.config.election_tick
    return raft.config.check_quorum and is_active and request.context != CAMPAIGN_TRANSFER_CONTEXT


def check_step(member: ObservedMember, message: Message, before: RaftFields, responses: list[Message]) -> None:
    """`responses`: the new ones that wait for the disk."""
    after = read_fields(member.raft)
    fault = _find_term_fault(member, message, before, after)
    if message.type in (MSG_VOTE, MSG_PRE_VOTE):
        fault = fault or _find_vote_fault(member, message, before, after, responses)
    elif message.type in LEADER_MESSAGES and message.term >= before.term:
        fault = fault or _find_log_fault(member, message, before, after)
    if fault:
        member.fail(f"{fault}: {describe(message)} led from {before} to {after}")


def _find_term_fault(member: ObservedMember, message: Message, before: RaftFields, after: RaftFields) -> str:
    if after.term < before.term or after.committed < before.committed:
        return "goes back"
    if after.term == before.term and before.vote not in (0, after.vote):
        return "changes its vote"
    if 0 < message.term < before.term and after != before:
        return "acts on a message of an earlier term"
    if message.type == MSG_PRE_VOTE and after != before:
        return "acts on a pre-vote"
    if after.term < message.term and _must_adopt_term(member, message, before):
        return "ignores a later term"
    if after.leader_id not in (0, member.context.history.find_leader(after.term)):
        return "follows a member that does not lead its term"
    return ""


def _must_adopt_term(member: ObservedMember, message: Message, before: RaftFields) -> bool:
    if message.type == MSG_VOTE:
        return not is_led(member.raft, before, message)
    if message.type == MSG_PRE_VOTE or (message.type == MSG_PRE_VOTE_RESP and not message.reject):
        return False
    return message.type in LEADER_MESSAGES or message.from_ in member.raft.tracker.progress


def _find_vote_fault(
    member: ObservedMember, request: Message, before: RaftFields, after: RaftFields, responses: list[Message]
) -> str:
    grants = [each for each in responses if each.type in (MSG_VOTE_RESP, MSG_PRE_VOTE_RESP) and not each.reject]
    if request.term > before.term and is_led(member.raft, before, request) and (grants or after != before):
        return "helps to replace an active leader"
    if not grants:
        return ""
    if (request.log_term, request.index) < (before.last_term, before.last_index):
        return "votes for a candidate with an older log"
    if request.type == MSG_VOTE and (after.term, after.vote) != (request.term, request.from_):
        return "does not record its vote"
    return ""


def _find_log_fault(member: ObservedMember, message: Message, before: RaftFields, after: RaftFields) -> str:
    logs = member.context.history.logs
    if after.last_index < before.last_index and logs.find_term(message.term, before.last_index) == before.last_term:
        return "drops entries that its leader has"
    if message.type == MSG_APP and after.committed > max(before.committed, message.index + len(message.entries)):
        return "commits entries that it has not compared with its leader's"
    if after.leader_id != message.from_:
        return "does not follow the leader of its term"
    if any(entry.type != ENTRY_NORMAL for entry in message.entries):
        member.check_one_change()
    return ""
