"""The members of a stopped member's cluster, as its files show them."""

from collections.abc import Iterable
from contextlib import suppress

from etcdkit.pb import raft_pb2
from etcdkit.pb.raft_values import Entry
from etcdkit.server.datadir.facts import RESTORE_TERM, Facts, LogFacts
from etcdkit.server.datadir.peers import LocalMember
from etcdkit.state.members import Member
from etcdkit.state.members.member import is_promotion
from etcdkit.state.members.membership import read_members
from etcdkit.state.v2store import V2Store


def read_local_member(facts: Facts) -> LocalMember:
    """Return what an intact log shows, without the additions that the store knows to be refused."""
    log, database = facts.log, facts.database

    def was_refused(entry: Entry) -> bool:
        is_applied = database.is_intact and entry.term > RESTORE_TERM and entry.index <= database.index
        change = raft_pb2.ConfChange.FromString(entry.data)
        is_removal = change.type == raft_pb2.ConfChangeRemoveNode
        return is_applied and not is_removal and change.node_id not in database.member_ids

    changes = [entry for entry in log.entries.conf_changes() if not was_refused(entry)]
    return replay_changes(log, read_members(load_v2store(log)), changes)


def load_v2store(log: LogFacts) -> V2Store:
    v2store = V2Store()
    if not log.snapshot.is_empty():
        v2store.recovery(log.snapshot.data)
    return v2store


def replay_changes(log: LogFacts, of_snapshot: list[Member], changes: Iterable[Entry]) -> LocalMember:
    """Each change counts, even if it was refused or never committed."""
    members = {member.id: member for member in of_snapshot}
    for change in [raft_pb2.ConfChange.FromString(each.data) for each in changes]:
        with suppress(ValueError, KeyError):
            if change.type == raft_pb2.ConfChangeRemoveNode:
                del members[change.node_id]
            elif is_promotion(change.context):
                members[change.node_id] = members[change.node_id].as_voter()
            elif change.type == raft_pb2.ConfChangeAddLearnerNode:  # it never turns a voter into a learner
                members.setdefault(change.node_id, Member.from_json(change.context))
            else:
                members[change.node_id] = Member.from_json(change.context)
    return LocalMember(cluster_id=log.cluster_id, member_id=log.member_id, members=list(members.values()))
