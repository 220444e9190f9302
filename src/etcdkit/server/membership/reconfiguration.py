"""Membership changes: adds, removes, updates and promotes members through raft.

    request -> quorum checks -> ConfChange with a request id -> log -> applied here -> response: the new member list

The checks here are about the cluster's current health. Whether the change is valid is decided when it is applied
(state/apply/membership.py); `on_applied` gets the result. Raft allows one change at a time: if another one is in
progress, the leader drops the new one, and its request times out.

Upstream: server/etcdserver/server.go (AddMember ... configure).
"""

import asyncio
import logging
from collections.abc import Awaitable, Callable, Sequence
from typing import Final

from etcdkit.base.errors import (
    FAILED_PRECONDITION,
    EtcdError,
    LearnerNotReady,
    MemberNotEnoughStarted,
    MemberNotFound,
    NotLeader,
    Stopped,
    Timeout,
    TimeoutWaitAppliedIndex,
    Unhealthy,
)
from etcdkit.base.ids import compute_member_id, format_id
from etcdkit.base.log import log_info, log_warn
from etcdkit.base.request_ids import RequestIdGenerator
from etcdkit.pb import raft_pb2
from etcdkit.pb.raft_values import ENTRY_CONF_CHANGE, Entry
from etcdkit.server.consensus.loop import RaftLoop
from etcdkit.server.consensus.raft_node import RaftNode
from etcdkit.server.membership.peer_requests import PromoterUnknown
from etcdkit.server.membership.quorum_checks import (
    PeerConnections,
    StartedCount,
    count_connected,
    count_if_added,
    count_if_promoted,
    count_if_removed,
    is_connected_for_adding,
    is_connected_for_removing,
    voters_of,
)
from etcdkit.server.requests.recheck import Recheck
from etcdkit.server.requests.timeout_reasons import NeverProposed
from etcdkit.state.members import ClusterMembership, Member, MembershipChange
from etcdkit.state.members.change import add_change, promote_change, remove_change, update_change

# Upstream's readyPercent: how much of the leader's log a learner must hold before it may vote.
LEARNER_READY: Final = 0.9
# Upstream's applyTimeout: the longest wait until committed entries are applied, before a learner is checked.
APPLY_SECONDS_MAX: Final = 1.0
APPLY_POLL_SECONDS: Final = 0.005
# Enough for operators; further requests get the error "too many requests".
WAITING_CHANGES_MAX: Final = 1000

type Members = tuple[Member, ...]
# Asks the leader, over the peer port, to promote the learner with this id. Raise EtcdError.
type ForwardPromotion = Callable[[int, bytes | None], Awaitable[Members]]


class PeersForbidden(EtcdError):
    """This member's peer port is closed, because nothing protects it. The text says how to change that."""

    code = FAILED_PRECONDITION
    text = "etcdserver: this member must have no peers"


class Reconfiguration:
    """Adds, removes, updates and promotes members. Each call returns the new member list, or raises EtcdError."""

    def __init__(
        self,
        *,
        loop: asyncio.AbstractEventLoop,
        raft_loop: RaftLoop,
        raft: RaftNode,
        membership: ClusterMembership,
        connections: PeerConnections,
        request_ids: RequestIdGenerator,
        member_id: int,
        is_strict: bool,
        timeout_seconds: float,
        wall_ns: Callable[[], int],
        forward_promotion: ForwardPromotion,
        prepare_removal: Callable[[int], Awaitable[None]],
        log: logging.Logger,
    ) -> None:
        self._loop = loop
        self._raft_loop = raft_loop
        self._raft = raft
        self._membership = membership
        self._connections = connections
        self._ids = request_ids
        self._member_id = member_id
        self._is_strict = is_strict
        self._timeout_seconds = timeout_seconds
        self._wall_ns = wall_ns
        self._log = log
        self._waiting: dict[int, asyncio.Future[Members]] = {}
        self._is_stopped = False
        self._forward_promotion = forward_promotion
        self._prepare_removal = prepare_removal
        self._own_removals: set[int] = set()  # the waiting requests that remove this member
        self.obstacle_to_peers = ""  # if set, the error of each addition
        self.promotions_succeeded = 0
        self.promotions_failed: dict[str, int] = {}  # by the text of the refusal

    # -- requests

    async def add_member(self, peer_urls: Sequence[str], *, is_learner: bool) -> tuple[Member, Members]:
        """Add a member; its id is computed from its sorted URLs and the time. Return it, and the new member list."""
        if self.obstacle_to_peers:
            raise PeersForbidden(self.obstacle_to_peers)
        member_id = compute_member_id(peer_urls, "", self._wall_ns() // 10**9)
        newcomer = Member(id=member_id, peer_urls=tuple(sorted(peer_urls)), is_learner=is_learner)
        if self._is_strict:
            self._check_adding(newcomer)
        return newcomer, await self._change(add_change(newcomer))

    async def remove_member(self, member_id: int, recheck: Recheck) -> Members:
        self._check_removal(member_id)
        await self._prepare_removal(member_id)
        recheck()
        self._check_removal(member_id)  # a leader transfer takes time, in which a member may have failed
        return await self._change(remove_change(member_id))

    async def update_member(self, member_id: int, peer_urls: Sequence[str]) -> Members:
        return await self._change(update_change(member_id, tuple(peer_urls)))

    async def promote_member(self, member_id: int, token: bytes | None = None, *, recheck: Recheck) -> Members:
        """Promote a learner to a voter. Only the leader knows whether it is ready: other members ask the leader."""
        try:
            members = await self.promote_as_leader(member_id, recheck)
        except NotLeader:
            return await self._promote_as_follower(member_id, token, recheck)
        except EtcdError as error:
            self.promotions_failed[error.text] = self.promotions_failed.get(error.text, 0) + 1
            raise
        self.promotions_succeeded += 1
        return members

    async def _promote_as_follower(self, member_id: int, token: bytes | None, recheck: Recheck) -> Members:
        recheck()
        try:
            return await self._forward_promotion(member_id, token)
        except PromoterUnknown:
            # Only this member knows the user: by a certificate, or by a token that has expired unused at the leader.
            # The leader's other checks have passed, so the change is proposed here, like any other.
            recheck()
            return await self._change(promote_change(member_id))

    async def promote_as_leader(self, member_id: int, recheck: Recheck) -> Members:
        """Promote a learner to a voter. On other members, raise NotLeader: a request is not forwarded twice.

        `recheck` runs last, so that PromoterUnknown tells a follower that the learner is ready.
        """
        await self._check_learner_is_ready(member_id)
        if self._is_strict:
            count = count_if_promoted(self._membership.get_members())
            if not count.is_enough:
                self._warn_of_quorum("promote", count)
                self._warn_of_request("promote", {"requested_member_remove_id": format_id(member_id)})
                raise MemberNotEnoughStarted
        recheck()
        return await self._change(promote_change(member_id))

    # -- checks

    def _check_adding(self, newcomer: Member) -> None:
        members = self._membership.get_members()
        requested = {"requested_member_add": newcomer.go_text()}
        count = count_if_added(members)
        if not newcomer.is_learner and not count.is_enough:
            self._warn_of_quorum("add", count)
            self._warn_of_request("add", requested)
            raise MemberNotEnoughStarted
        voters = voters_of(members)
        if not is_connected_for_adding(voters, self._count_connected(voters)):
            log_warn(
                self._log,
                "rejecting member add request; local member has not been connected to majority peers, "
                "reconfigure breaks active quorum",
                local_member_id=format_id(self._member_id),
                **requested,
                error=Unhealthy.text,
            )
            raise Unhealthy

    def _check_removal(self, member_id: int) -> None:
        self._check_somebody_is_left(member_id)
        if self._is_strict:
            self._check_removing(member_id)

    def _check_somebody_is_left(self, member_id: int) -> None:
        """Refuse to remove the last voter, also without --strict-reconfig-check: upstream panics, and at each start."""
        if [member.id for member in voters_of(self._membership.get_members())] == [member_id]:
            count = count_if_removed(self._membership.get_members(), member_id)
            self._warn_of_quorum("remove", count)
            self._warn_of_request("remove", {"requested_member_remove_id": format_id(member_id)})
            raise MemberNotEnoughStarted

    def _check_removing(self, member_id: int) -> None:
        members = self._membership.get_members()
        leaving = self._membership.find_member(member_id)
        if leaving is not None and leaving.is_learner:
            return
        count = count_if_removed(members, member_id)
        if not count.is_enough:
            self._warn_of_quorum("remove", count)
            self._warn_of_request("remove", {"requested_member_remove_id": format_id(member_id)})
            raise MemberNotEnoughStarted
        if member_id != self._member_id and self._connections.active_since(member_id) is None:
            return  # it is down, so the connected quorum does not include it
        voters = voters_of(members)
        connected = self._count_connected(voters)
        if not is_connected_for_removing(voters, connected):
            log_warn(
                self._log,
                "rejecting member remove request; local member has not been connected to all peers, "
                "reconfigure breaks active quorum",
                local_member_id=format_id(self._member_id),
                requested_member_remove=format_id(member_id),
                active_peers=connected,
                error=Unhealthy.text,
            )
            raise Unhealthy

    async def _check_learner_is_ready(self, member_id: int) -> None:
        await self._wait_applied()
        status = self._raft.status()
        if not status.progress:
            raise NotLeader
        learner = status.progress.get(member_id)
        if learner is None:
            raise MemberNotFound
        leader = status.progress.get(status.id)  # None: the leader was removed, and its proposals are refused
        if leader is not None and learner.match < leader.match * LEARNER_READY:
            raise LearnerNotReady

    async def _wait_applied(self) -> None:
        """Wait until all entries committed by now are applied, so that the member list is current."""
        wanted = self._raft.committed_index
        give_up = self._loop.time() + APPLY_SECONDS_MAX
        while self._raft.applied_index < wanted:
            if self._loop.time() > give_up:
                raise TimeoutWaitAppliedIndex
            await asyncio.sleep(APPLY_POLL_SECONDS)

    def _count_connected(self, voters: Sequence[Member]) -> int:
        return count_connected(voters, self_id=self._member_id, connections=self._connections, now=self._loop.time())

    def _warn_of_quorum(self, verb: str, count: StartedCount) -> None:
        log_warn(
            self._log,
            f"rejecting member {verb}; started member will be less than quorum",
            number_of_started_member=count.started,
            quorum=count.quorum,
            cluster_id=format_id(self._membership.cluster_id),
            local_member_id=format_id(self._member_id),
        )

    def _warn_of_request(self, verb: str, requested: dict[str, str]) -> None:
        log_warn(
            self._log,
            f"rejecting member {verb} request; not enough healthy members",
            local_member_id=format_id(self._member_id),
            **requested,
            error=MemberNotEnoughStarted.text,
        )

    # -- through raft

    async def _change(self, change: raft_pb2.ConfChange) -> Members:
        """Propose `change` and wait until it is applied here."""
        if self._is_stopped:
            raise Stopped
        if len(self._waiting) >= WAITING_CHANGES_MAX:
            raise EtcdError("etcdserver: too many requests")
        kind = raft_pb2.ConfChangeType.Name(change.type)
        request_id = change.id = self._ids.next_id()
        future: asyncio.Future[Members] = self._loop.create_future()
        self._waiting[request_id] = future
        if change.type == raft_pb2.ConfChangeRemoveNode and change.node_id == self._member_id:
            self._own_removals.add(request_id)
        entry = Entry(0, 0, ENTRY_CONF_CHANGE, change.SerializeToString())
        self._raft_loop.propose(entry)
        try:
            async with asyncio.timeout(self._timeout_seconds):
                return await future
        except TimeoutError:
            raise (NeverProposed if self._raft_loop.take_back(entry) else Timeout) from None
        finally:
            del self._waiting[request_id]
            self._own_removals.discard(request_id)
            if future.done() and not future.cancelled() and not isinstance(future.exception(), (Stopped, Unhealthy)):
                log_info(
                    self._log,
                    "applied a configuration change through raft",
                    local_member_id=format_id(self._member_id),
                    raft_conf_change=kind,
                    raft_conf_change_node_id=format_id(change.node_id),
                )

    def on_applied(self, result: MembershipChange) -> None:
        """Answer the request for this change, if this member proposed it."""
        future = self._waiting.get(result.request_id)
        if future is None or future.done():
            return
        if result.error is None:
            future.set_result(result.members)
        else:
            future.set_exception(result.error)

    def on_unsent(self, entry: Entry) -> None:
        """A change never left this member, because the leader is unreachable: its quorum check is outdated."""
        future = self._waiting.get(raft_pb2.ConfChange.FromString(entry.data).id)
        if future is not None and not future.done():
            future.set_exception(Unhealthy())

    def on_removed_here(self) -> None:
        """Another member has applied the removal of this one, and sends it no more entries."""
        others = tuple([member for member in self._membership.get_members() if member.id != self._member_id])
        for request_id in sorted(self._own_removals):
            if not self._waiting[request_id].done():
                self._waiting[request_id].set_result(others)

    def stop(self) -> None:
        """Refuse new requests, and answer waiting ones with `server stopped`."""
        self._is_stopped = True
        for future in self._waiting.values():
            if not future.done():
                future.set_exception(Stopped())
