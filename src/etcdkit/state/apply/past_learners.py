"""Tells a replay which requests for a learner the cluster has accepted. That depended on the --max-learners of then.

The log also has the refused requests, and requests for one URL within one second have the same member ID. So each entry
gets its own verdict. The cluster accepts at most one addition of an ID, and two kinds of evidence show which:

    the roster      has the ID if it was added up to the roster's index, in the role that follows from that addition
    a later entry   that publishes or promotes the member shows that it was added before

Rules
  * An addition that contradicts the evidence was refused.
  * If the ID was certainly added, the last addition that fits passes the limit. If the replay has accepted an earlier
    one, it still fails as a duplicate.
  * Today's flag decides about all others. So with an unchanged flag, each entry has the result that it had.
"""

from collections import defaultdict
from collections.abc import Callable, Iterable, Iterator
from dataclasses import dataclass
from itertools import takewhile

from etcdkit.base.ids import format_id
from etcdkit.pb import raft_pb2
from etcdkit.pb.raft_values import ENTRY_NORMAL, Entry
from etcdkit.state.members.member import is_promotion
from etcdkit.state.members.membership import MEMBERS_PREFIX, AdditionVerdict, PastLearners
from etcdkit.state.members.roster import MemberRole, Roster
from etcdkit.state.request import proposal as kinds
from etcdkit.state.v2store.requests import read_request

type EntriesAfter = Callable[[int], Iterable[Entry]]


@dataclass(frozen=True, slots=True, kw_only=True)
class _Request:
    """An entry that asks for a role."""

    term: int
    index: int
    role: MemberRole
    is_addition: bool


def find_past_learners(
    conf_changes: Iterable[Entry], roster: Roster, entries_after: EntriesAfter = lambda index: ()
) -> PastLearners:
    """Without `entries_after`, only the roster is evidence."""
    by_member: dict[int, list[_Request]] = defaultdict(list)
    for entry in conf_changes:
        change = raft_pb2.ConfChange.FromString(entry.data)
        if change.type != raft_pb2.ConfChangeUpdateNode:
            by_member[change.node_id].append(_read_request(entry, change))
    return {
        (addition.term, addition.index): verdict
        for member_id, requests in by_member.items()
        if any(request.role is MemberRole.LEARNER for request in requests)
        for addition, verdict in _judge(member_id, requests, roster, entries_after)
    }


def _read_request(entry: Entry, change: raft_pb2.ConfChange) -> _Request:
    if change.type == raft_pb2.ConfChangeRemoveNode:
        role, is_addition = MemberRole.REMOVED, False
    elif change.type == raft_pb2.ConfChangeAddLearnerNode:
        role, is_addition = MemberRole.LEARNER, True
    else:
        role, is_addition = MemberRole.VOTER, not _promotes(change)
    return _Request(term=entry.term, index=entry.index, role=role, is_addition=is_addition)


def _judge(
    member_id: int, requests: list[_Request], roster: Roster, entries_after: EntriesAfter
) -> Iterator[tuple[_Request, AdditionVerdict]]:
    """Yield the verdicts that the evidence allows, for the additions of one ID."""
    additions = [request for request in requests if request.is_addition]
    recorded = [request for request in requests if request.index <= roster.index]
    is_listed = member_id in roster.ids
    if is_listed:
        role = roster.find_role(member_id)
        possible = [addition for addition in additions if addition in recorded] or additions
        # If none fits, the role is unknown or outdated: an old etcd has not stored its promotions.
        fitting = [addition for addition in possible if _role_after(addition, recorded) is role] or possible
    else:
        fitting = [addition for addition in additions if addition not in recorded]
    for addition in additions:
        if addition not in fitting:
            yield addition, AdditionVerdict.REFUSED if is_listed else AdditionVerdict.UNLISTED
    if not fitting:
        return
    later = entries_after(fitting[0].index)
    if is_listed:  # the rest of the log has no further evidence, and may be long
        later = takewhile(lambda entry: entry.index < fitting[-1].index, later)
    proof = next((entry for entry in later if _shows_member(entry, member_id)), None)
    if proof is not None:
        yield [addition for addition in fitting if addition.index < proof.index][-1], AdditionVerdict.ACCEPTED
    elif is_listed:
        yield fitting[-1], AdditionVerdict.ACCEPTED


def _role_after(addition: _Request, requests: list[_Request]) -> MemberRole:
    """Return the member's role after these requests, if `addition` was the accepted one."""
    later = {request.role for request in requests if request.index > addition.index and not request.is_addition}
    if MemberRole.REMOVED in later:
        return MemberRole.REMOVED
    return MemberRole.VOTER if MemberRole.VOTER in later else addition.role


def _promotes(change: raft_pb2.ConfChange) -> bool:
    try:
        return change.type == raft_pb2.ConfChangeAddNode and is_promotion(change.context)
    except ValueError, AttributeError:  # the replay reports an unreadable entry
        return False


def _shows_member(entry: Entry, member_id: int) -> bool:
    if entry.type != ENTRY_NORMAL:
        change = raft_pb2.ConfChange.FromString(entry.data)
        return change.node_id == member_id and _promotes(change)
    if not entry.data:
        return False
    proposal = kinds.decode_entry_data(entry.data)
    if proposal.kind == kinds.V2:
        return read_request(proposal.request).path == f"{MEMBERS_PREFIX}/{format_id(member_id)}/attributes"
    return proposal.kind == kinds.CLUSTER_MEMBER_ATTR_SET and proposal.request.member_ID == member_id
