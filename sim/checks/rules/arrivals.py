"""Names the rare states in which a message finds its receiver."""

from collections.abc import Iterator

from etcdkit.pb.raft_values import ENTRY_NORMAL, Message, Snapshot
from etcdkit.raft.constants import (
    CANDIDATE,
    LEADER,
    LEADER_MESSAGES,
    MSG_APP,
    MSG_APP_RESP,
    MSG_HEARTBEAT_RESP,
    MSG_PRE_VOTE,
    MSG_PRE_VOTE_RESP,
    MSG_PROP,
    MSG_READ_INDEX,
    MSG_READ_INDEX_RESP,
    MSG_VOTE,
    MSG_VOTE_RESP,
)
from sim.checks.rules.member import ObservedMember
from sim.checks.rules.steps import RaftFields, is_led
from sim.faults.cues import Rare


def find_rare_states(member: ObservedMember, message: Message, own: RaftFields) -> Iterator[Rare]:
    """Call it before the member handles the message."""
    if 0 < message.term < own.term:
        yield from _of_earlier_term(message, own)
    elif message.type == MSG_APP:
        yield from _of_append(member, message, own)
    elif message.snapshot is not None:
        yield from _of_snapshot(member, message.snapshot, own)
    elif message.type in (MSG_VOTE, MSG_PRE_VOTE):
        yield from _of_vote_request(member, message, own)
    elif message.type == MSG_PRE_VOTE_RESP and own.role == CANDIDATE and not message.reject:
        yield Rare.PRE_VOTE_AT_CANDIDATE
    elif own.role == LEADER:
        yield from _of_request(member, message)


def _of_earlier_term(message: Message, own: RaftFields) -> Iterator[Rare]:
    if message.type in LEADER_MESSAGES:
        yield Rare.OLD_LEADER
    elif message.type == MSG_VOTE_RESP and not message.reject:
        yield Rare.LATE_VOTE
    elif message.type == MSG_APP_RESP and own.role == LEADER:
        yield Rare.LATE_ACKNOWLEDGEMENT
    elif message.type == MSG_READ_INDEX_RESP or (message.type == MSG_HEARTBEAT_RESP and message.context):
        yield Rare.LATE_CONFIRMATION
    elif message.type == MSG_PROP:
        yield Rare.LATE_PROPOSAL


def _of_vote_request(member: ObservedMember, request: Message, own: RaftFields) -> Iterator[Rare]:
    if request.term > own.term and is_led(member.raft, own, request):
        yield Rare.VOTE_UNDER_A_LEADER
    elif request.term == own.term and own.vote not in (0, request.from_):
        yield Rare.SECOND_CANDIDATE
        found = member.server.recovered.hard_state
        if (found.term, found.vote) == (own.term, own.vote):
            yield Rare.VOTE_AFTER_RESTART
    elif request.log_term < own.last_term and request.index >= own.last_index:
        yield Rare.LONGER_BUT_OLDER_LOG
    elif request.log_term == own.last_term and request.index < own.last_index:
        yield Rare.SHORTER_LOG


def _of_append(member: ObservedMember, append: Message, own: RaftFields) -> Iterator[Rare]:
    log, logs = member.raft.log, member.context.history.logs
    end = append.index + len(append.entries)
    if not own.committed <= append.index < own.last_index + 1:
        return
    if log.term(append.index) != append.log_term:
        yield Rare.APPEND_AFTER_CONFLICT
    elif end < min(append.commit, own.last_index):
        yield Rare.COMMIT_BEYOND_APPEND
    elif logs.find_term(append.term, own.last_index) == own.last_term:
        if append.entries and end < own.last_index:
            yield Rare.REPEATED_APPEND
    elif any(entry.index <= own.last_index and entry.term != log.term(entry.index) for entry in append.entries):
        yield Rare.REPLACED_WRITE if log.unstable.tail else Rare.REPLACED_ENTRIES


def _of_snapshot(member: ObservedMember, snapshot: Snapshot, own: RaftFields) -> Iterator[Rare]:
    if snapshot.index <= own.committed:
        yield Rare.OLD_SNAPSHOT
    elif member.raft.log.term_or_zero(snapshot.index) == snapshot.term:
        yield Rare.SNAPSHOT_OF_MATCHING_LOG
    else:
        if member.context.history.logs.find_term(snapshot.term, own.last_index) != own.last_term:
            yield Rare.SNAPSHOT_OF_OTHER_LOG
        if member.server.raft.applied_index < own.committed:
            yield Rare.SNAPSHOT_BEFORE_APPLY
        if member.server.snapshots.creator.is_busy or member.raft.log.unstable.snapshot is not None:
            yield Rare.SNAPSHOT_DURING_SNAPSHOT


def _of_request(leader: ObservedMember, message: Message) -> Iterator[Rare]:
    if message.type == MSG_READ_INDEX and message.from_ not in leader.voters:
        yield Rare.READ_OF_LEARNER
    elif message.type == MSG_PROP and any(entry.type != ENTRY_NORMAL for entry in message.entries):
        if leader.list_changes(leader.server.raft.applied_index):
            yield Rare.TWO_CHANGES
