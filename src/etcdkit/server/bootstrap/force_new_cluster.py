"""--force-new-cluster: turns a member of a larger cluster into a new cluster with only this member.

All entries of the log become committed, and one ConfChangeRemoveNode for each other member is appended and committed.
This needs no quorum, because the other members are lost for good.

Upstream discards entries after the commit index on disk. Here that index may be lower than what was acknowledged to
clients (see `raft_node`), so all entries are kept: an acknowledged entry must be committed, and one that
was not may be. Only an entry that removes this member itself is dropped, with all entries after it.

Upstream: etcdserver.restartAsStandaloneNode, createConfigChangeEnts.
"""

from __future__ import annotations

from collections.abc import Sequence
from typing import Final

from etcdkit.pb import raft_pb2
from etcdkit.pb.raft_values import ENTRY_CONF_CHANGE, ConfState, Entry, HardState
from etcdkit.server.bootstrap.new_cluster import encode_add_node
from etcdkit.state.members import Member

# Upstream's URLs for a member that is missing in its own log. No other member is left that could use them.
PLACEHOLDER_URLS: Final = ("http://localhost:2380", "http://localhost:7001")


class Forced:
    """The new log of the only remaining member."""

    def __init__(
        self, *, kept: Sequence[Entry], appended: list[Entry], hard_state: HardState, discarded_count: int
    ) -> None:
        self.kept = kept
        self.appended = appended  # Invariant: continues `kept`. Must be written together with `hard_state`.
        self.hard_state = hard_state  # Invariant: all entries are committed.
        self.discarded_count = discarded_count


def force_new_cluster(
    member_id: int, conf_state: ConfState, entries: Sequence[Entry], hard_state: HardState, *, snapshot_index: int
) -> Forced:
    """Return the new log of `member_id`. `conf_state` has the members of the snapshot before the first entry."""
    kept = _without_own_removal(member_id, entries, hard_state.commit)
    last_index = kept[-1].index if kept else snapshot_index
    # The hard state's term may be newer than that of the last entry, for example after a lost election.
    term = max(hard_state.term, 1)
    appended = [
        Entry(term, index, ENTRY_CONF_CHANGE, data)
        for index, data in enumerate(_changes(member_id, _collect_ids(conf_state, kept)), last_index + 1)
    ]
    return Forced(
        kept=kept,
        appended=appended,
        hard_state=HardState(term, hard_state.vote, last_index + len(appended)),
        discarded_count=len(entries) - len(kept),
    )


def _without_own_removal(member_id: int, entries: Sequence[Entry], commit: int) -> Sequence[Entry]:
    for position, entry in enumerate(entries):
        if entry.index > commit and entry.type == ENTRY_CONF_CHANGE:
            change = raft_pb2.ConfChange.FromString(entry.data)
            if change.type == raft_pb2.ConfChangeRemoveNode and change.node_id == member_id:
                return entries[:position]
    return entries


def _collect_ids(conf_state: ConfState, entries: Sequence[Entry]) -> set[int]:
    ids = {*conf_state.voters, *conf_state.learners}
    for entry in entries:
        if entry.type != ENTRY_CONF_CHANGE:
            continue
        change = raft_pb2.ConfChange.FromString(entry.data)
        if change.type in (raft_pb2.ConfChangeAddNode, raft_pb2.ConfChangeAddLearnerNode):
            ids.add(change.node_id)
        elif change.type == raft_pb2.ConfChangeRemoveNode:
            ids.discard(change.node_id)
    return ids


def _changes(member_id: int, ids: set[int]) -> list[bytes]:
    """Return the changes that leave only `member_id`. If it must be added, that is first: there is always a voter."""
    changes = []
    if member_id not in ids:
        changes.append(encode_add_node(Member(id=member_id, peer_urls=PLACEHOLDER_URLS)))
    return changes + [
        raft_pb2.ConfChange(id=0, type=raft_pb2.ConfChangeRemoveNode, node_id=other).SerializeToString()
        for other in sorted(ids - {member_id})
    ]
