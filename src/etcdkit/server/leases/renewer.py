"""Renews leases and reads their remaining TTL, on this member if it leads, otherwise at the leader.

    renew(id, answer)   leadership is confirmed   >  the lessor of this member answers at once
                        otherwise                 >  a task: waits for the confirmation, or asks the leader

Implements `api.v3.lease_keepalive.Renewer`.
"""

from __future__ import annotations

from collections.abc import Awaitable, Callable
from typing import Final, TypeVar

from etcdkit.base.errors import EtcdError, LeaderChanged, LeaseNotFound
from etcdkit.base.tasks import TaskOwner
from etcdkit.pb import rpc_pb2
from etcdkit.server.leases.forwarding import LeaderIsHere, LeaseForwarding
from etcdkit.server.leases.primary import LeasePrimary
from etcdkit.server.membership.leader_view import LeaderView
from etcdkit.state.lease.lessor import NotPrimary

# If the leader changes so often during one request, the client gets an error and must try again.
TURNS_MAX: Final = 3

T = TypeVar("T")


class ForwardingRenewer:
    """Answers lease requests of this member's clients."""

    def __init__(self, view: LeaderView, primary: LeasePrimary, forwarding: LeaseForwarding, tasks: TaskOwner) -> None:
        self._view = view
        self._primary = primary
        self._forwarding = forwarding
        self._tasks = tasks

    def renew(self, lease_id: int, answer: Callable[[int | EtcdError], None]) -> None:
        """Renew a lease and call `answer`, now or later, with its TTL or an error."""
        if self._view.is_leader and self._primary.can_answer_now():
            try:
                ttl = self._primary.renew_now(lease_id)
            except LeaseNotFound:
                self._tasks.start_request(self._renew_later(lease_id, answer), answer)
            except EtcdError as error:
                answer(error)
            else:
                answer(ttl)
        else:
            self._tasks.start_request(self._renew_later(lease_id, answer), answer)

    async def _renew_later(self, lease_id: int, answer: Callable[[int | EtcdError], None]) -> None:
        answer(await self._wherever(lambda: self._primary.renew(lease_id), lambda: self._forwarding.renew(lease_id)))

    async def time_to_live(self, request: rpc_pb2.LeaseTimeToLiveRequest) -> rpc_pb2.LeaseTimeToLiveResponse:
        """Describe a lease, without a header. Raise LeaseNotFound, or another EtcdError if no leader answered."""
        return await self._wherever(
            lambda: self._primary.time_to_live(request), lambda: self._forwarding.time_to_live(request)
        )

    async def _wherever(self, here: Callable[[], Awaitable[T]], there: Callable[[], Awaitable[T]]) -> T:
        for _ in range(TURNS_MAX):
            try:
                return await (here() if self._view.is_leader else there())
            except LeaderIsHere:
                continue
            except NotPrimary:
                if self._view.is_leader:  # no quorum confirms it: the client should ask another member
                    raise
        raise LeaderChanged
