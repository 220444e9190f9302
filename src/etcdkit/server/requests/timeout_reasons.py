"""Timeout errors: chooses the error for a proposal without a response, by its probable reason.

    the leader changed around the time of the request                      ... previous leader failure
    since then, this member lost the leader, or as leader its quorum       ... connection lost
    neither, or there is no leader                                         timed out

In all three cases it is unknown whether the request will be applied. A request that waited for a leader until its
timeout was never proposed: it gets `NeverProposed`.

Upstream: EtcdServer.parseProposeCtxErr.
"""

from typing import Protocol

from etcdkit.base.errors import (
    DEADLINE_EXCEEDED,
    EtcdError,
    Timeout,
    TimeoutDueToConnectionLost,
    TimeoutDueToLeaderFail,
)
from etcdkit.server.consensus.raft_node import RaftNode


class NeverProposed(EtcdError):
    """There was no leader before the request's timeout; it is not in any log, and never will be."""

    code = DEADLINE_EXCEEDED
    text = "context deadline exceeded"


class Connectivity(Protocol):
    """The peer transport's connections."""

    def active_since(self, member_id: int, /) -> float | None:
        """Return the time since which a member is connected; None if it is not."""


class TimeoutReasons:
    """Finds the timeout error for a request."""

    def __init__(self, member: RaftNode, connectivity: Connectivity, *, election_timeout_seconds: float) -> None:
        self._raft = member
        self._connectivity = connectivity
        self._election_timeout_seconds = election_timeout_seconds
        self._elected_at = float("-inf")

    def on_leader_change(self, leader_id: int, now: float) -> None:
        if leader_id:
            self._elected_at = now

    def find(self, began: float, noticed: float | None = None) -> EtcdError:
        """Return the error for a request that arrived between `began` and `noticed`; without `noticed`, at `began`.

        The exact time is not known, because it is not measured for each request. A connection that was restored in
        this period counts as lost. If a leader was elected in this period, the request counts as sent to that leader.
        """
        noticed = began if noticed is None else noticed
        leader_id = self._raft.leader_id
        lost_at = self._elected_at - 2 * self._election_timeout_seconds
        if lost_at < noticed < self._elected_at:
            return TimeoutDueToLeaderFail()
        if not leader_id:
            return Timeout()
        if leader_id == self._raft.id:
            return Timeout() if self._has_quorum_since(began) else TimeoutDueToConnectionLost()
        return Timeout() if self._is_connected_since(leader_id, began) else TimeoutDueToConnectionLost()

    def _is_connected_since(self, member_id: int, began: float) -> bool:
        since = self._connectivity.active_since(member_id)
        return since is not None and since < began

    def _has_quorum_since(self, began: float) -> bool:
        members = self._raft.conf_state.voters
        connected = [member for member in members if member == self._raft.id or self._is_connected_since(member, began)]
        return len(connected) >= len(members) // 2 + 1
