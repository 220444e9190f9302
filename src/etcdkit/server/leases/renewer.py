"""Renews leases and reads their remaining TTL, on this member if it leads, otherwise at the leader.

    renew(id, answer)   leadership is confirmed   >  the lessor of this member answers at once
                        the leader takes batches  >  the next batch; what that does not renew goes on below
                        otherwise                 >  a task: waits for the confirmation, or asks the leader

A batch has the keep-alives that arrived while the previous one was in flight. None joins a batch that was sent already,
so the leader renews each lease after its client asked.

Implements `api.v3.lease_keepalive.Renewer`.
"""

import asyncio
from collections.abc import Awaitable, Callable
from functools import partial
from typing import Final, NamedTuple

from etcdkit.base.errors import EtcdError, LeaderChanged
from etcdkit.base.loop.tasks import TaskOwner
from etcdkit.pb import rpc_pb2
from etcdkit.server.leases.batch_format import BATCH_LEASES_MAX, NOT_RENEWED
from etcdkit.server.leases.forwarding import BatchesUnknown, LeaderIsHere, LeaseForwarding
from etcdkit.server.leases.primary import LeasePrimary
from etcdkit.server.membership.leader_view import LeaderView
from etcdkit.state.lease.lessor import NotPrimary

# If the leader changes so often during one request, the client gets an error and must try again.
TURNS_MAX: Final = 3
# How long a batch waits for the previous one, whose connection may hang. With less, a slow leader would get a new
# connection for each batch.
BATCH_WAIT_SECONDS_MAX: Final = 0.5
# How long a periodic keep-alive waits for others. Clients renew with two thirds of the TTL left: over a second.
GATHER_SECONDS: Final = 0.05


class _KeepAlive(NamedTuple):
    lease_id: int
    answer: Callable[[int | EtcdError], None]


class ForwardingRenewer:
    """Answers lease requests of this member's clients."""

    def __init__(self, view: LeaderView, primary: LeasePrimary, forwarding: LeaseForwarding, tasks: TaskOwner) -> None:
        self._view = view
        self._primary = primary
        self._forwarding = forwarding
        self._tasks = tasks
        self._unsent: list[_KeepAlive] = []  # Invariant: empty unless _sending or _is_gathering.
        self._sending: asyncio.Task[None] | None = None  # of the batch for which the next one waits
        self._is_gathering = False

    def renew(self, lease_id: int, answer: Callable[[int | EtcdError], None]) -> None:
        """Renew a lease and call `answer`, now or later, with its TTL or an error."""
        if self._view.is_leader and self._primary.can_answer_now():
            self._answer_or_go_on(lease_id, answer, self._primary.renew_now(lease_id))
        elif self._uses_batches():
            self._unsent.append(_KeepAlive(lease_id, answer))
            self._start_sending()
        else:
            self._renew_singly(lease_id, answer)

    def renew_soon(self, lease_id: int, answer: Callable[[int | EtcdError], None]) -> None:
        """Renew as `renew` does, but let the keep-alive wait a moment for others that can share its batch."""
        if not self._uses_batches():
            self.renew(lease_id, answer)
            return
        self._unsent.append(_KeepAlive(lease_id, answer))
        if not self._is_gathering:
            self._is_gathering = True
            self._tasks.start(self._gather())

    def _uses_batches(self) -> bool:
        return not self._view.is_leader and self._forwarding.leader_takes_batches

    async def _gather(self) -> None:
        await asyncio.sleep(GATHER_SECONDS)
        self._is_gathering = False
        self._start_sending()

    def _start_sending(self) -> None:
        if self._sending is not None or not self._unsent:
            return
        batch: list[_KeepAlive] = []
        sending = self._sending = self._tasks.start_request(self._renew_batch(batch), partial(_refuse, batch))
        timer = asyncio.get_running_loop().call_later(BATCH_WAIT_SECONDS_MAX, self._stop_waiting_for, sending)
        sending.add_done_callback(partial(self._on_sent, timer))

    def _on_sent(self, timer: asyncio.TimerHandle, sending: asyncio.Task[None]) -> None:
        timer.cancel()
        if not sending.cancelled():  # otherwise the member stops
            self._stop_waiting_for(sending)

    def _stop_waiting_for(self, sending: asyncio.Task[None]) -> None:
        if self._sending is sending:
            self._sending = None
            self._start_sending()

    async def _renew_batch(self, batch: list[_KeepAlive]) -> None:
        # Filled only here, so that all keep-alives of one turn of the loop share it.
        batch += self._unsent[:BATCH_LEASES_MAX]
        del self._unsent[:BATCH_LEASES_MAX]
        try:
            ttls = await self._forwarding.renew_batch([each.lease_id for each in batch])
        except BatchesUnknown, LeaderIsHere:
            ttls = [NOT_RENEWED] * len(batch)
        for (lease_id, answer), ttl in zip(batch, ttls, strict=True):
            self._answer_or_go_on(lease_id, answer, ttl)

    def _answer_or_go_on(self, lease_id: int, answer: Callable[[int | EtcdError], None], ttl: int) -> None:
        if ttl == NOT_RENEWED:
            self._renew_singly(lease_id, answer)
        else:
            answer(ttl)

    def _renew_singly(self, lease_id: int, answer: Callable[[int | EtcdError], None]) -> None:
        self._tasks.start_request(self._renew_later(lease_id, answer), answer)

    async def _renew_later(self, lease_id: int, answer: Callable[[int | EtcdError], None]) -> None:
        answer(await self._wherever(partial(self._primary.renew, lease_id), partial(self._forwarding.renew, lease_id)))

    async def time_to_live(self, request: rpc_pb2.LeaseTimeToLiveRequest) -> rpc_pb2.LeaseTimeToLiveResponse:
        """Describe a lease, without a header. Raise LeaseNotFound, or another EtcdError if no leader answered."""
        return await self._wherever(
            partial(self._primary.time_to_live, request), partial(self._forwarding.time_to_live, request)
        )

    async def _wherever[T](self, here: Callable[[], Awaitable[T]], there: Callable[[float], Awaitable[T]]) -> T:
        # The time spent as the leader counts: a client may wait for the error before it tries another member.
        deadline = self._forwarding.make_deadline()
        for _ in range(TURNS_MAX):
            try:
                if not self._view.is_leader:
                    return await there(deadline)
                # `here` waits for this member's disk, which may be frozen. A new leader can answer without it.
                async with self._forwarding.until_interrupted():
                    return await here()
            except LeaderIsHere:
                continue
            except NotPrimary:
                if self._view.is_leader:  # no quorum confirms it: the client should ask another member
                    raise
        raise LeaderChanged


def _refuse(batch: list[_KeepAlive], error: EtcdError) -> None:
    for each in batch:
        each.answer(error)
