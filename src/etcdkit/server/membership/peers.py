"""Peers: gives the messages of other members to the raft loop, and tells the transport who the other members are.

The transport's peers follow the cluster membership: `sync` updates them after each membership change, and after a
snapshot replaced the membership.

Implements `transport.peer.Receiver`.
"""

import asyncio
import logging
from collections.abc import Callable, Sequence
from typing import Final

from etcdkit.base.ids import format_id
from etcdkit.base.invariant import StorageError
from etcdkit.base.log import log_warn
from etcdkit.pb.raft_values import ENTRY_CONF_CHANGE, ENTRY_NORMAL, Message
from etcdkit.raft.constants import MSG_APP, MSG_HEARTBEAT, MSG_PROP, MSG_SNAP
from etcdkit.server.consensus.loop import RaftLoop
from etcdkit.server.membership.failover import Failover
from etcdkit.server.membership.newer_members import NewerMembers
from etcdkit.server.membership.reconfiguration import Reconfiguration
from etcdkit.server.membership.removals import Removals
from etcdkit.state.members import ClusterMembership, Member
from etcdkit.transport.peer import PeerNetwork, Receiver

OTHER_LEADER_TEXT: Final = "this member has no peers, but %s leads a cluster with the same ID, and calls it as a member"
LOST_DATA_ADVICE: Final = (
    "its data directory was lost or replaced. Move the directory aside. At the other members, run "
    "`etcdctl member remove` and `etcdctl member add`, and start this one with the settings that they print"
)


class Peers:
    """The other members, as this one knows them. `network` sends to them."""

    def __init__(
        self,
        connect: Callable[[Receiver], PeerNetwork],
        *,
        member_id: int,
        raft_loop: RaftLoop,
        membership: ClusterMembership,
        removals: Removals,
        on_removed: Callable[[], None],
        log: logging.Logger,
    ) -> None:
        """`connect` makes the network; `on_removed` is called if another member says that this one was removed."""
        self._member_id = member_id
        self._raft_loop = raft_loop
        self._membership = membership
        self._removed_ids = membership.removed_ids  # each message asks
        self._removals = removals
        self._on_removed = on_removed
        self._log = log
        self._known: dict[int, Sequence[str]] = {}
        self._remotes: Sequence[Member] = ()
        # The peer URLs of a caller from another cluster. One is enough: callers dial again and again.
        self.foreign_calls: asyncio.Queue[Sequence[str]] = asyncio.Queue(maxsize=1)
        # Set on a small volume: whether the member has no room for more entries at the moment.
        self.ignores_entries: Callable[[], bool] | None = None
        self.network = connect(self)
        self.newer = NewerMembers(membership, member_id, self.network.server_version)

    def report_to(self, failover: Failover, reconfiguration: Reconfiguration) -> None:
        """Call this before `start`. Both need `network`, so they are built later."""
        self._failover = failover
        self._reconfiguration = reconfiguration

    def start(self, remotes: Sequence[Member]) -> None:
        """Add the members to the transport, and `remotes`: members that our log does not contain yet.

        They get streams, too. With single posts, the first append would wait behind a heartbeat for each read.
        """
        self._remotes = remotes
        self.sync()

    def sync(self) -> None:
        """Make the transport's peers equal to the cluster membership."""
        remotes = [remote for remote in self._remotes if not self._membership.is_removed(remote.id)]
        members = [*remotes, *self._membership.get_members()]
        wanted = {member.id: member.peer_urls for member in members if member.id != self._member_id}
        for member_id in sorted(self._known.keys() - wanted.keys()):
            self.network.remove_peer(member_id)
        for member_id, urls in wanted.items():
            if member_id not in self._known:
                self.network.add_peer(member_id, urls)
            elif self._known[member_id] != urls:
                self.network.update_peer(member_id, urls)
        self._known = dict(wanted)

    # -- transport.peer.Receiver

    def receive(self, message: Message) -> None:
        if self._is_from_stranger(message):
            self._stop_for_other_leader(message)
        elif message.type == MSG_SNAP:
            # Raft may get a snapshot only through `receive_snapshot`, with its database file.
            log_warn(self._log, "dropped a snapshot message that came without a database")
        elif message.type == MSG_PROP and any(entry.type != ENTRY_NORMAL for entry in message.entries):
            self._failover.receive_proposal(message)
        elif self.ignores_entries is None or not (message.type == MSG_APP and self.ignores_entries()):
            self._raft_loop.receive(message)

    def _is_from_stranger(self, message: Message) -> bool:
        """Only a member without peers can tell: any other may be behind, and not know a new member yet.

        A member that was just removed is still heard, until `is_removed` lets the transport refuse it. The first member
        of a grown cluster has no peers at the beginning of its replay, but its log has them.
        """
        if self._known or self._membership.find_member(self._member_id) is None:
            return False
        return not (self._membership.is_removed(message.from_) or self._raft_loop.has_unapplied_conf_changes)

    def _stop_for_other_leader(self, message: Message) -> None:
        """A cluster that has grown from one member calls that member, also after it has begun again without data.

        Both would serve under one cluster ID. Before this member leads, it serves nothing.
        """
        if message.type in (MSG_HEARTBEAT, MSG_APP) and self._raft_loop.leads_with_all_applied:
            self._raft_loop.fail(StorageError(f"{OTHER_LEADER_TEXT % format_id(message.from_)}: {LOST_DATA_ADVICE}"))

    def is_removed(self, member_id: int) -> bool:
        """Whether a member was removed, and may be told so. A member that has failed tells nothing."""
        is_removed = member_id in self._removed_ids and self._removals.may_tell(member_id)
        return is_removed and not self._raft_loop.has_failed and not self._is_learner_of_one_voter()

    def _is_learner_of_one_voter(self) -> bool:
        voters = [member.id for member in self._membership.get_members() if not member.is_learner]
        return len(voters) == 1 and voters != [self._member_id]

    def may_run_upstream(self) -> bool:
        """Return whether any other member is not known to run etcdkit."""
        others = [member.id for member in self._membership.get_members() if member.id != self._member_id]
        return not all(self.network.runs_etcdkit(member_id) for member_id in others)

    def report_unreachable(self, member_id: int) -> None:
        self._raft_loop.report_unreachable(member_id)

    def report_unsent(self, proposal: Message) -> None:
        self._raft_loop.report_unsent(proposal.entries)
        for entry in proposal.entries:
            if entry.type == ENTRY_CONF_CHANGE:
                self._reconfiguration.on_unsent(entry)

    def report_down(self, member_id: int) -> None:
        self._failover.on_member_gone(member_id)

    def report_snapshot(self, member_id: int, ok: bool) -> None:
        self._raft_loop.report_snapshot(member_id, ok)

    def on_removed_here(self) -> None:
        """Another member says that this one was removed."""
        self._reconfiguration.on_removed_here()
        self._on_removed()

    def on_foreign_call(self, peer_urls: Sequence[str]) -> None:
        if not self.foreign_calls.full():
            self.foreign_calls.put_nowait(peer_urls)

    async def receive_snapshot(self, message: Message, path: str) -> bool:
        """Give the message to raft, which decides whether to install it. The installer finds the file by its index."""
        if self._is_from_stranger(message):
            return False
        self._raft_loop.receive(message)
        return message.snapshot is not None and self._raft_loop.pending_snapshot_index == message.snapshot.index
