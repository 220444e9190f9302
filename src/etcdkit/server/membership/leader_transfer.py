"""Leader transfer: at an operator's request, and before a leader stops.

    MoveLeader     leader -> the requested voter; done once this member sees it as the leader
    stopping       leader -> the connected voter with the longest log, or else the next one; done once another leads

Raft itself aborts a transfer after an election timeout; until then it drops proposals. A request that takes longer than
the request timeout gets an error.

Upstream: server/etcdserver/server.go (MoveLeader, TransferLeadership).
"""

import asyncio
import logging
from collections.abc import Sequence

from etcdkit.base.errors import BadLeaderTransferee, EtcdError, NotLeader, Unhealthy
from etcdkit.base.ids import format_id
from etcdkit.base.log import Duration, log_info, log_warn
from etcdkit.server.consensus.loop import RaftLoop
from etcdkit.server.consensus.raft_node import RaftNode
from etcdkit.server.membership.quorum_checks import PeerConnections, voters_of
from etcdkit.state.members import ClusterMembership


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
        self._begin(transferee)
        while self._raft.leader_id != transferee:
            await self._wait_tick(give_up)
        self._log_finished(started)

    async def hand_over(self, candidates: Sequence[int] = (), *, extra_seconds: float = 0.0) -> None:
        """Let one of `candidates` lead (default: any other voter), if this member leads. Failures are only logged.

        Each candidate gets an election timeout, plus `extra_seconds`.
        """
        if not self._raft.is_leader or len(voters_of(self._membership.get_members())) < 2:
            return
        if self._membership.is_removed(self._member_id):
            return  # the others ignore its messages, and elect a leader themselves
        try:
            await self._try_each(candidates or self.rank_voters(), extra_seconds)
        except EtcdError as error:
            log_warn(
                self._log,
                "leadership transfer failed",
                local_member_id=format_id(self._member_id),
                error=error.text,
            )

    async def try_transfer_leadership(self) -> None:
        """Transfer leadership before this member stops, if possible. Failures are logged, not raised."""
        ids = {
            "local_member_id": format_id(self._member_id),
            "current_leader_member_id": format_id(self._raft.leader_id),
        }
        if not self._raft.is_leader:
            log_info(self._log, "skipped leadership transfer; local server is not leader", **ids)
        elif len(voters_of(self._membership.get_members())) < 2:
            log_info(self._log, "skipped leadership transfer for single voting member cluster", **ids)
        else:
            await self.hand_over()

    async def _try_each(self, candidates: Sequence[int], extra_seconds: float) -> None:
        """A voter may hang, or stop at the same time as this member. Raise EtcdError if none takes over."""
        started = self._loop.time()
        for transferee in candidates:
            self._begin(transferee)
            prolong_until = self._loop.time() + extra_seconds
            while self._is_in_progress(transferee):
                if self._loop.time() < prolong_until:
                    self._raft.prolong_transfer()
                await self._wait_tick(started + self._timeout_seconds + extra_seconds)
            if self._raft.is_leader:
                continue
            if not self._raft.leader_id:
                break
            self._log_finished(started)
            return
        raise Unhealthy

    def rank_voters(self) -> list[int]:
        """Return the connected voters, by the length of their logs and then by the age of their connections."""
        progress = self._raft.status().progress
        ranked = []
        for member in voters_of(self._membership.get_members()):
            since = self._connections.active_since(member.id)
            if since is not None and member.id in progress:
                ranked.append((-progress[member.id].match, since, member.id))
        return [member_id for _, _, member_id in sorted(ranked)]

    def _is_in_progress(self, transferee: int) -> bool:
        if self._connections.active_since(transferee) is None:
            return False
        if self._raft.is_leader:
            return self._raft.status().transferee == transferee
        return not self._raft.leader_id  # the election may need this member's vote

    def _begin(self, transferee: int) -> None:
        log_info(
            self._log,
            "leadership transfer starting",
            local_member_id=format_id(self._member_id),
            current_leader_member_id=format_id(self._raft.leader_id),
            transferee_member_id=format_id(transferee),
        )
        self._raft.transfer_leader(transferee)
        self._raft_loop.schedule()

    async def _wait_tick(self, give_up: float) -> None:
        left = give_up - self._loop.time()
        if left <= 0:
            raise TimeoutLeaderTransfer
        await asyncio.sleep(min(self._tick_seconds, left))

    def _log_finished(self, started: float) -> None:
        log_info(
            self._log,
            "leadership transfer finished",
            local_member_id=format_id(self._member_id),
            old_leader_member_id=format_id(self._member_id),
            new_leader_member_id=format_id(self._raft.leader_id),
            took=Duration(self._loop.time() - started),
        )
