"""--force-new-cluster: turns a member of a larger cluster into a new cluster with only this member.

All entries of the log become committed, and one ConfChangeRemoveNode for each other member is appended and committed.
This needs no quorum, because the other members are lost for good. A learner is promoted first.

Upstream discards entries after the commit index on disk. Here that index may be lower than what was acknowledged to
clients (see `raft_node`), so all entries are kept: an acknowledged entry must be committed, and one that
was not may be. Only an entry that removes this member itself is dropped, with all entries after it.

The log also has changes that were refused. So the members are found by a dry run, which then checks the new entries.

The dropped voters may have acknowledged writes that this log lacks, so the revision must be bumped (`forced_bump`).
The removals carry a mark that says so, which outlasts a kill. A second voter that never started needs no bump.
A copy by `etcdctl backup` has no members, and lists the other voters of its source as removed. One of them is removed
once more, for the mark; that change is refused, and does nothing.

Upstream: etcdserver.restartAsStandaloneNode, createConfigChangeEnts.
"""

from collections.abc import Iterable
from typing import Final

from etcdkit.base.invariant import LogRefused
from etcdkit.pb import raft_pb2
from etcdkit.pb.raft_values import ENTRY_CONF_CHANGE, ENTRY_NORMAL, ConfState, Entry, HardState
from etcdkit.server.bootstrap.recover import Recovered
from etcdkit.state.apply.membership import apply_change_entry
from etcdkit.state.members import ClusterMembership, Member
from etcdkit.state.members.change import add_change, promote_change, remove_change
from etcdkit.state.members.membership import MEMBERS_PREFIX
from etcdkit.state.request import proposal as kinds
from etcdkit.state.v2store.requests import read_request
from etcdkit.storage.wal.stored_entries import StoredEntries

# Upstream's URLs for a member that is missing in its own log. No other member is left that could use them.
PLACEHOLDER_URLS: Final = ("http://localhost:2380", "http://localhost:7001")


def force_new_cluster(recovered: Recovered, membership: ClusterMembership) -> None:
    """Make a restarted member the only voter, on disk and in memory. Raise LogRefused; then nothing is changed.

    `membership` is that of the snapshot. The dry run changes it.
    """
    member_id, hard_state = recovered.member_id, recovered.hard_state
    kept = _without_own_removal(member_id, recovered.entries, hard_state.commit)
    _dry_run(membership, kept.conf_changes())
    own = membership.find_member(member_id)
    if own is not None and own.is_learner:
        # Release 1.0.0 may have left a removal of the last voter. A snapshot keeps other programs from that entry.
        recovered.is_snapshot_unsaved = True
    last_index = recovered.snapshot.index + len(kept)
    # The hard state's term may be older than that of the last entry, after a torn write.
    term = max(hard_state.term, kept.last_id().term, 1)
    changes = _plan_changes(member_id, membership)
    if own is None and not membership.get_members() and (removed := membership.get_removed_ids()):
        changes.append(remove_change(min(removed)))
        changes[-1].context = _mark(member_id)
    elif is_bump_due(recovered) or _drops_started_voter(member_id, membership, kept):
        for change in changes:
            if change.type == raft_pb2.ConfChangeRemoveNode:
                change.context = _mark(member_id)
    appended = [
        Entry(term, index, ENTRY_CONF_CHANGE, change.SerializeToString())
        for index, change in enumerate(changes, last_index + 1)
    ]
    _dry_run(membership, appended)
    if not membership.has_voters_of(ConfState([member_id])):
        why = "its cluster has removed it" if membership.is_removed(member_id) else "its log has not added it yet"
        raise LogRefused(f"--force-new-cluster cannot make member {member_id:x} a voter: {why}")
    vote = hard_state.vote if term == hard_state.term else 0
    recovered.hard_state = HardState(term, vote, last_index + len(appended))
    recovered.wal.persist(recovered.wal.encode(appended, recovered.hard_state))
    recovered.discarded_count = len(recovered.entries) - len(kept)
    recovered.entries = kept
    recovered.entries.extend(StoredEntries(appended))
    recovered.is_forced = True


def is_bump_due(recovered: Recovered) -> bool:
    """Return whether the log ends with a marked removal, apart from empty entries."""
    last = next((entry for entry in reversed(recovered.entries) if entry.data), None)
    if last is None or last.type != ENTRY_CONF_CHANGE:
        return False
    return raft_pb2.ConfChange.FromString(last.data).context == _mark(recovered.member_id)


def _mark(member_id: int) -> bytes:
    return b"forced by %x" % member_id


def _drops_started_voter(member_id: int, membership: ClusterMembership, entries: StoredEntries) -> bool:
    others = [member for member in membership.get_members() if member.id != member_id and not member.is_learner]
    # Two of them may have started and served while this member was down, so its log cannot tell.
    return len(others) > 1 or any(other.client_urls or _has_published(other.id, entries) for other in others)


def _has_published(member_id: int, entries: StoredEntries) -> bool:
    for proposal in (kinds.decode_entry_data(each.data) for each in entries if each.type == ENTRY_NORMAL and each.data):
        if proposal.kind == kinds.CLUSTER_MEMBER_ATTR_SET and proposal.request.member_ID == member_id:
            return True
        if proposal.kind == kinds.V2 and read_request(proposal.request).path.startswith(
            f"{MEMBERS_PREFIX}/{member_id:x}/"
        ):
            return True
    return False


def _without_own_removal(member_id: int, entries: StoredEntries, commit: int) -> StoredEntries:
    for entry in entries.conf_changes():
        change = raft_pb2.ConfChange.FromString(entry.data)
        if entry.index > commit and change.type == raft_pb2.ConfChangeRemoveNode and change.node_id == member_id:
            return entries[: entry.index - entries[0].index]
    return entries


def _dry_run(membership: ClusterMembership, changes: Iterable[Entry]) -> None:
    for entry in changes:
        apply_change_entry(membership, entry, lambda change: ConfState(), mirror=False)


def _plan_changes(member_id: int, membership: ClusterMembership) -> list[raft_pb2.ConfChange]:
    """Return the changes that leave only `member_id`. It becomes a voter first, so that there always is one."""
    own = membership.find_member(member_id)
    removals = [remove_change(other.id) for other in membership.get_members() if other.id != member_id]
    if own is None:
        return [add_change(Member(id=member_id, peer_urls=PLACEHOLDER_URLS)), *removals]
    if own.is_learner:
        return [promote_change(member_id), *removals]
    return removals
