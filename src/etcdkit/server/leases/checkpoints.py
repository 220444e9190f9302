"""Proposes lease checkpoints on the leader, and resets them before a keep-alive is answered.

A checkpoint is a lease's remaining TTL in the log. The next leader gives the lease only that time. So a keep-alive can
promise the whole TTL only if no checkpoint counts: none is applied, and none is on its way through the log.

Rules
  * One proposal is in flight at a time, and only in this leader's term. So once it is applied, each earlier one is
    applied or lost.
  * A member forgets checkpoints that are not persisted when it restarts or gets a snapshot, while others keep them. So
    a new leader takes each long lease for checkpointed, until it has written a checkpoint or a reset itself.
  * Resets go first, because clients wait for them.

Upstream: lessor.Renew, which waits for the reset of an applied checkpoint, but overlooks one in flight.
"""

import asyncio
from collections.abc import Awaitable, Callable
from contextlib import suppress
from itertools import islice

from etcdkit.base.errors import EtcdError, LeaseNotFound
from etcdkit.base.loop.tasks import TaskOwner
from etcdkit.pb.rpc_pb2 import LeaseCheckpoint, LeaseCheckpointRequest
from etcdkit.state.lease.lessor import CHECKPOINTS_PER_BATCH_MAX, Lessor, NotPrimary


class Checkpoints:
    """See the top of the file. `propose_due` needs a timer."""

    def __init__(
        self,
        lessor: Lessor,
        *,
        propose: Callable[[LeaseCheckpointRequest], Awaitable[object]],
        clock: Callable[[], float],
        tasks: TaskOwner,
    ) -> None:
        """`propose` returns when the request is applied, or raises EtcdError. It must not reach a later term."""
        self._lessor = lessor
        self._propose = propose
        self._clock = clock
        self._tasks = tasks
        self._unapplied: set[int] = set()  # leases with a proposed checkpoint that may still be applied
        self._inherited: set[int] = set()  # leases whose checkpoint of an earlier term only others may know
        self._resets: dict[int, asyncio.Future[bool]] = {}  # by lease; the result is whether the reset has succeeded
        self._proposing: asyncio.Task[None] | None = None

    def may_shorten(self, lease_id: int) -> bool:
        """Return whether the next leader could give this lease less than its whole TTL."""
        lease = self._lessor.find(lease_id)
        if lease is None:
            return False
        return lease.remaining_ttl > 0 or lease_id in self._unapplied or lease_id in self._inherited

    async def wait_reset(self, lease_id: int) -> None:
        """Wait until the log has cleared the lease's checkpoint. Raise NotPrimary if this leader cannot do that."""
        if not self._lessor.is_primary:
            raise NotPrimary
        reset = self._resets.setdefault(lease_id, asyncio.get_running_loop().create_future())
        self.propose_due()
        if not await asyncio.shield(reset):
            raise NotPrimary

    def propose_due(self) -> None:
        if self._proposing is not None:
            return
        if self._resets:
            due = [(lease_id, 0) for lease_id in islice(self._resets, CHECKPOINTS_PER_BATCH_MAX)]
        elif due := self._lessor.due_checkpoints(self._clock()):
            self._unapplied.update(lease_id for lease_id, _ in due)
        if due:
            checkpoints = [LeaseCheckpoint(ID=lease_id, remaining_TTL=seconds) for lease_id, seconds in due]
            self._proposing = self._tasks.start(self._commit(LeaseCheckpointRequest(checkpoints=checkpoints)))

    def on_promotion(self) -> None:
        self._inherited = self._lessor.find_long_leases()

    def on_leader_change(self) -> None:
        """A leader renews leases only after it has applied all entries of earlier terms, so it can forget them."""
        if self._proposing is not None:
            self._proposing.cancel()
        self._unapplied.clear()
        self._give_up()

    async def _commit(self, request: LeaseCheckpointRequest) -> None:
        try:
            # The entry stops at a lease that has ended. The resets after that one are proposed again.
            with suppress(LeaseNotFound):
                await self._propose(request)
                self._inherited.difference_update(checkpoint.ID for checkpoint in request.checkpoints)
        except EtcdError:
            self._give_up()
            return
        self._proposing = None
        self._unapplied.clear()
        for lease_id in [each for each in self._resets if not self.may_shorten(each)]:
            self._resets.pop(lease_id).set_result(True)
        self.propose_due()

    def _give_up(self) -> None:
        self._proposing = None
        for reset in self._resets.values():
            reset.set_result(False)
        self._resets.clear()
