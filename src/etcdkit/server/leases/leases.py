"""Leases of one member: renews leases and reports on them for its clients, and, on the leader, ends them.

Clients of a follower get their answers from the leader. Expired leases are revoked by entries in the log, which the
leader proposes after a leadership check: there may be a new leader by now.

The time of leases starts when a new leader has applied the first entry of its term. Before that it has older entries
to apply, perhaps for many seconds, and cannot renew a lease.
"""

import logging
from collections.abc import Callable

from etcdkit.base.errors import EtcdError
from etcdkit.base.ids import format_id
from etcdkit.base.log import log_warn
from etcdkit.base.loop.tasks import TaskOwner
from etcdkit.pb import rpc_pb2
from etcdkit.server.consensus.apply_wait import ApplyWait
from etcdkit.server.leases.checkpoints import Checkpoints
from etcdkit.server.leases.forwarding import LeaseForwarding
from etcdkit.server.leases.leadership_check import LeadershipCheck
from etcdkit.server.leases.primary import LeasePrimary
from etcdkit.server.leases.renewer import ForwardingRenewer
from etcdkit.server.membership.leader_view import LeaderAddress, PeerFetch
from etcdkit.server.requests.service import Service
from etcdkit.server.settings import ServerSettings
from etcdkit.state.lease.expiry import RevokePacer
from etcdkit.state.lease.lessor import Lessor, NotPrimary
from etcdkit.state.request import proposal as kinds


class Leases:
    """`renewer` answers this member's clients, `primary` the other members; `end_expired` needs a timer."""

    def __init__(
        self,
        lessor: Lessor,
        service: Service,
        leader: LeaderAddress,
        apply_wait: ApplyWait,
        *,
        clock: Callable[[], float],
        lease_clock: Callable[[], float],
        fetch: PeerFetch,
        settings: ServerSettings,
        tasks: TaskOwner,
        member_id: int,
        log: logging.Logger,
    ) -> None:
        """`lease_clock` counts the time by which leases expire."""
        self.clock = lease_clock
        self._lessor = lessor
        self._service = service
        self._election_timeout_seconds = settings.election_timeout_seconds
        self._has_fast_failover = settings.fast_failover
        self._leader = leader
        self._tasks = tasks
        self._member_id = member_id
        self._log = log
        self._leadership_check = LeadershipCheck(
            leader.raft,
            confirm=service.wait_linearizable,
            wait_quorum=service.wait_quorum,
            clock=clock,
            fresh_seconds=settings.election_timeout_seconds,
            tasks=tasks,
        )
        self._checkpoints = Checkpoints(lessor, propose=self._commit_checkpoints, clock=lease_clock, tasks=tasks)
        self.primary = LeasePrimary(lessor, self._leadership_check, apply_wait, self._checkpoints, lease_clock)
        self._forwarding = LeaseForwarding(leader, fetch, clock=clock, timeout_seconds=settings.request_timeout_seconds)
        self.renewer = ForwardingRenewer(leader, self.primary, self._forwarding, tasks)
        self._pacer = RevokePacer(lessor)
        self.expired_total = 0
        self.waits_for_term = False  # this member leads, and has not applied an entry of its term yet
        self.needs_timer = False  # a lease may have a deadline here; set it after each grant

    @property
    def are_renewals_stalled(self) -> bool:
        """Whether renewals wait for an overdue leadership check. Leases must not age meanwhile."""
        return self._leadership_check.is_overdue

    def on_leader_change(self, *, is_self: bool) -> None:
        is_deposed = not is_self and (self.waits_for_term or self._lessor.is_primary)
        self.waits_for_term = is_self
        self._lessor.demote()
        self._pacer.on_leader_change()
        self._checkpoints.on_leader_change()
        self._forwarding.leader_takes_batches = True
        if is_deposed or (self._leader.leader_id and self._has_fast_failover):
            self._forwarding.interrupt()

    def start_expiry(self) -> None:
        """This member leads, and has applied an entry of its term: from now on leases can be renewed, and expire."""
        self.waits_for_term = False
        self._lessor.promote(self.clock(), self._election_timeout_seconds)
        self._checkpoints.on_promotion()
        self.needs_timer = True

    def end_expired(self) -> None:
        """Propose the revocation of expired leases, and checkpoints. Call it often while `needs_timer`."""
        now = self.clock()
        self._propose_revokes(now)
        self._checkpoints.propose_due()
        # The pacer must not keep the id of a lease that has gone: a client may grant it again.
        self.needs_timer = self._lessor.is_primary and (len(self._lessor) > 0 or self._pacer.is_due(now))

    async def _commit_checkpoints(self, request: rpc_pb2.LeaseCheckpointRequest) -> None:
        if not self._service.is_leader:  # deposed in this turn: the proposal would be bound to the new term
            raise NotPrimary
        await self._service.call_as_leader(kinds.LEASE_CHECKPOINT, request)

    def _propose_revokes(self, now: float) -> None:
        if self._pacer.is_due(now) and not self._leadership_check.is_confirmed():
            if not self._leadership_check.is_asking:
                self._tasks.start(self._propose_revokes_when_confirmed(now))
            return
        for lease_id in self._pacer.take_due(now):
            self._tasks.start(self._revoke(lease_id))

    async def _propose_revokes_when_confirmed(self, now: float) -> None:
        if not await self._leadership_check.wait_confirmed():
            log_warn(
                self._log,
                "Ignore the lease revoking request because current member isn't a leader",
                local_member_id=format_id(self._member_id),
            )
        elif not self._service.is_stopped:
            self._propose_revokes(now)

    async def _revoke(self, lease_id: int) -> None:
        try:
            await self._service.call_as_leader(kinds.LEASE_REVOKE, rpc_pb2.LeaseRevokeRequest(ID=lease_id))
            self.expired_total += 1
        except EtcdError as error:
            log_warn(self._log, "failed to revoke lease", lease_id=f"{lease_id:016x}", error=error.text)
        finally:
            self._pacer.finish(lease_id)
        if not self._service.is_stopped:
            # Revoke the next lease at once: the pacer limits the rate, not the interval of `end_expired`.
            self._propose_revokes(self.clock())
