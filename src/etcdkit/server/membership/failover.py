"""Fast failover: replaces a leader that is known to be gone, without waiting for the election timeout.

    it has exited, or was removed   followers forget it, and start a pre-vote one after the other, by their ids
    it is about to be removed       it transfers its leadership first

transport.peer.down_check decides whether a member has exited.

A wrong suspicion deposes no leader. A pre-vote changes no term, and members that still hear the leader ignore it: a
majority must have lost the leader. So this needs --pre-vote. A leader that is only silent keeps its election timeout.

Reads and leases stay safe. Neither assumes that a leader keeps its role for some time: see raft.reads and
leases.leadership_check. That holds only for an etcdkit leader. Upstream can renew leases for two election timeouts
after it has lost its quorum, and the next leader extends them by only one. Behind a stopped proxy, it looks as if it
had exited. So a leader that is not known to run etcdkit keeps its election timeout, too.
"""

import asyncio
import logging
from typing import Final

from etcdkit.base.ids import format_id
from etcdkit.base.log import log_info
from etcdkit.base.loop.tasks import TaskOwner
from etcdkit.pb import raft_pb2
from etcdkit.pb.raft_values import ENTRY_CONF_CHANGE, Message
from etcdkit.server.consensus.loop import RaftLoop
from etcdkit.server.consensus.raft_node import RaftNode
from etcdkit.server.membership.leader_transfer import LeaderTransfer
from etcdkit.server.settings import ServerSettings
from etcdkit.transport.peer import PeerNetwork

# The first follower waits until the others have noticed the loss, too.
FIRST_DELAY_TICKS: Final = 0.1
# Two followers split the vote if they start less than half a round trip apart, and a tick is at least a round trip.
STAGGER_TICKS: Final = 0.5
# The follower with the longest log may have asked too early. After so many attempts, the election timeout decides.
ATTEMPTS_MAX: Final = 3


class Failover:
    """See the top of the file."""

    def __init__(
        self,
        settings: ServerSettings,
        network: PeerNetwork,
        *,
        raft: RaftNode,
        raft_loop: RaftLoop,
        transfer: LeaderTransfer,
        tasks: TaskOwner,
        log: logging.Logger,
    ) -> None:
        self._settings = settings
        self._network = network
        self._raft = raft
        self._raft_loop = raft_loop
        self._transfer = transfer
        self._tasks = tasks
        self._log = log
        self._own_removals: set[int] = set()  # the ids of the requests for which it has handed over

    def on_member_gone(self, member_id: int) -> None:
        """A member has exited, or was removed."""
        raft, settings = self._raft, self._settings
        if not (settings.fast_failover and settings.pre_vote and raft.is_following(member_id)):
            return
        if not self._network.runs_etcdkit(member_id):
            return
        log_info(self._log, "the leader is gone; electing a new one", leader_member_id=format_id(member_id))
        raft.forget_leader()
        self._raft_loop.schedule()
        voters = sorted(set(raft.conf_state.voters) - {member_id})
        if raft.id in voters:
            self._tasks.start(self._campaign(raft.term, voters))

    async def _campaign(self, term: int, voters: list[int]) -> None:
        raft = self._raft
        delay_ticks = FIRST_DELAY_TICKS + STAGGER_TICKS * voters.index(raft.id)
        for _ in range(ATTEMPTS_MAX):
            await asyncio.sleep(delay_ticks * self._settings.tick_seconds)
            if raft.term != term or raft.leader_id:
                return
            raft.campaign()
            self._raft_loop.schedule()
            delay_ticks = STAGGER_TICKS * len(voters)

    async def prepare_removal(self, member_id: int) -> None:
        """Transfer the leadership, if this member leads and is the one to be removed."""
        if self._must_hand_over(member_id):
            await self._transfer.hand_over()

    def receive_proposal(self, message: Message) -> None:
        """Give another member's MsgProp to raft; after a leader transfer, if it removes this leader.

        Each removal causes at most one transfer. Otherwise two members that are both to be removed could pass the
        leadership, and the proposals, to each other for ever.
        """
        removals = {
            change.id
            for change in _read_changes(message)
            if change.type == raft_pb2.ConfChangeRemoveNode and self._must_hand_over(change.node_id)
        }
        if removals <= self._own_removals:
            self._raft_loop.receive(message)
        else:
            self._own_removals |= removals
            self._tasks.start(self._receive_after_transfer(message))

    async def _receive_after_transfer(self, message: Message) -> None:
        await self._transfer.hand_over()
        self._raft_loop.receive(message)

    def _must_hand_over(self, removed_id: int) -> bool:
        return self._settings.fast_failover and self._raft.is_leader and removed_id == self._raft.id


def _read_changes(message: Message) -> list[raft_pb2.ConfChange]:
    return [raft_pb2.ConfChange.FromString(entry.data) for entry in message.entries if entry.type == ENTRY_CONF_CHANGE]
