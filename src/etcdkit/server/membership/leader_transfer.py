"""Leader transfer: at an operator's request, and before a leader stops.

    MoveLeader     leader -> the requested voter; done once this member sees it as the leader
    stopping       leader -> the voter with the longest connection to this member; done, or aborted after a timeout

Raft itself aborts a transfer after an election timeout; until then it drops proposals. A request that takes longer than
the request timeout gets an error.

Upstream: server/etcdserver/server.go (MoveLeader, TransferLeadership).
"""

from __future__ import annotations

import asyncio
import logging
from collections.abc import Iterable

from etcdkit.base.errors import BadLeaderTransferee, EtcdError, NotLeader, Unhealthy
from etcdkit.base.ids import format_id
from etcdkit.base.log import Duration, log_info, log_warn
from etcdkit.server.consensus.loop import RaftLoop
from etcdkit.server.consensus.raft_node import RaftNode
from etcdkit.server.membership.quorum_checks import PeerConnections, voters_of
from etcdkit.state.members import ClusterMembership, Member


class TimeoutLeaderTransfer(EtcdError):
    text = "etcdserver: request timed out, leader transfer took too long"


class LeaderTransfer:
    """Transfers leadership from this member to another one."""

    def __init__(
        self,
        *,
        loop: asyncio.AbstractEventLoop,
        raft: RaftNode,
        raft_loop: RaftLoop,
        membership: ClusterMembership,
        connections: PeerConnections,
        member_id: int,
        tick_seconds: float,
        timeout_seconds: float,
        log: logging.Logger,
    ) -> None:
        self._loop = loop
        self._raft = raft
        self._raft_loop = raft_loop
        self._membership = membership
        self._connections = connections
        self._member_id = member_id
        self._tick_seconds = tick_seconds
        self._timeout_seconds = timeout_seconds
        self._log = log

    async def move_leader(self, transferee: int, *, deadline: float | None = None) -> None:
        """Transfer leadership to `transferee` and wait until it leads; `deadline` is the client's, in loop time."""
        if not self._raft.is_leader:
            raise NotLeader
        target = self._membership.find_member(transferee)
        if target is None or target.is_learner:
            raise BadLeaderTransferee
        started = self._loop.time()
        give_up = started + self._timeout_seconds
        if deadline is not None:
            give_up = min(give_up, deadline)
        ids = {"local_member_id": format_id(self._member_id)}
        leader = format_id(self._raft.leader_id)
        log_info(
            self._log,
            "leadership transfer starting",
            **ids,
            current_leader_member_id=leader,
            transferee_member_id=format_id(transferee),
        )
        await self._wait_handed_over(transferee, give_up)
        log_info(
            self._log,
            "leadership transfer finished",
            **ids,
            old_leader_member_id=leader,
            new_leader_member_id=format_id(transferee),
            took=Duration(self._loop.time() - started),
        )

    async def _wait_handed_over(self, transferee: int, give_up: float) -> None:
        self._raft.transfer_leader(transferee)
        self._raft_loop.schedule()
        while self._raft.leader_id != transferee:
            left = give_up - self._loop.time()
            if left <= 0:
                raise TimeoutLeaderTransfer
            await asyncio.sleep(min(self._tick_seconds, left))

    async def try_transfer_leadership(self) -> None:
        """Transfer leadership before this member stops, if possible. Failures are logged, not raised."""
        ids = {
            "local_member_id": format_id(self._member_id),
            "current_leader_member_id": format_id(self._raft.leader_id),
        }
        if not self._raft.is_leader:
            log_info(self._log, "skipped leadership transfer; local server is not leader", **ids)
            return
        if self._membership.is_removed(
            self._member_id
        ):  # the others ignore its messages, and elect a leader themselves
            return
        voters = voters_of(self._membership.get_members())
        if len(voters) < 2:
            log_info(self._log, "skipped leadership transfer for single voting member cluster", **ids)
            return
        try:
            await self.move_leader(self._find_longest_connected(voters))
        except EtcdError as error:
            log_warn(
                self._log,
                "leadership transfer failed",
                local_member_id=format_id(self._member_id),
                error=error.text,
            )

    def _find_longest_connected(self, voters: Iterable[Member]) -> int:
        since = {member.id: self._connections.active_since(member.id) for member in voters}
        connected = [(moment, member_id) for member_id, moment in since.items() if moment is not None]
        if not connected:
            raise Unhealthy
        return min(connected)[1]
