"""Lease requests on the leader, from its own clients and from the other members.

    leadership is confirmed  >  all committed entries are applied  >  the lessor answers

Both conditions are nearly always true, and then the answer comes at once; otherwise the request waits for a short time.
Only before it answers that a lease does not exist, the leader always asks a quorum. A keep-alive of a lease with a
checkpoint also waits until the log has reset that (see `checkpoints`).

A keep-alive extends its lease before it waits, or the lease could expire meanwhile. That needs no confirmation, because
a lease may live longer than promised. It is renewed again with the response, from which the client counts.

So the leader's disk delays the responses, and a client may give up a lease whose keep-alive is not answered within its
TTL. While the leader lags by more than the election timeout, leases age more slowly, and none is revoked for its
expiry. A leader that is deposed meanwhile forwards the keep-alive, or fails it after the request timeout.

Upstream: EtcdServer.LeaseRenew, EtcdServer.leaseTimeToLive, lease/leasehttp.
"""

from collections.abc import Callable, Sequence
from contextlib import suppress

from etcdkit.base.errors import LeaseNotFound
from etcdkit.base.loop.isolation import isolated
from etcdkit.pb import rpc_pb2
from etcdkit.server.consensus.apply_wait import ApplyWait
from etcdkit.server.leases.batch_format import NOT_RENEWED
from etcdkit.server.leases.checkpoints import Checkpoints
from etcdkit.server.leases.leadership_check import LeadershipCheck
from etcdkit.state.lease.lessor import Lessor, NotPrimary
from etcdkit.state.mvcc.answer import Answer

# The TTL in the response for a lease that does not exist.
TTL_OF_NONE = -1


class LeasePrimary:
    """Renews and describes leases on the leader; on other members it raises NotPrimary."""

    def __init__(
        self,
        lessor: Lessor,
        leadership_check: LeadershipCheck,
        apply_wait: ApplyWait,
        checkpoints: Checkpoints,
        clock: Callable[[], float],
    ) -> None:
        self._lessor = lessor
        self._leadership_check = leadership_check
        self._apply_wait = apply_wait
        self._checkpoints = checkpoints
        self._clock = clock

    def can_answer_now(self) -> bool:
        """Return whether `renew_now` may be called."""
        return self._lessor.is_primary and self._apply_wait.is_done and self._leadership_check.is_confirmed()

    def renew_now(self, lease_id: int) -> int:
        """Renew a lease and return its TTL, or NOT_RENEWED: then only `renew` can tell. Raise NotPrimary."""
        if self._checkpoints.may_shorten(lease_id):
            return NOT_RENEWED
        try:
            return self._lessor.renew(lease_id, self._clock())
        except LeaseNotFound:
            return NOT_RENEWED

    async def renew(self, lease_id: int) -> int:
        """Renew a lease and return its TTL. Raise LeaseNotFound, NotPrimary or TimeoutWaitAppliedIndex."""
        self._lessor.extend(lease_id, self._clock())
        with suppress(LeaseNotFound):
            return await self._renew_confirmed(lease_id, anew=False)
        return await self._renew_confirmed(lease_id, anew=True)

    async def _renew_confirmed(self, lease_id: int, *, anew: bool) -> int:
        late_seconds = await self._wait_renewable(anew=anew)
        while self._checkpoints.may_shorten(lease_id):
            await self._checkpoints.wait_reset(lease_id)
            late_seconds = await self._wait_renewable()
        ttl = self._lessor.renew(lease_id, self._clock()) - late_seconds
        if ttl <= 0:  # a client would take that for the end of its lease
            raise NotPrimary
        return ttl

    async def renew_batch(self, lease_ids: Sequence[int]) -> list[int]:
        """Renew leases under the conditions of `renew`. Return each TTL, or NOT_RENEWED: then only `renew` can tell."""
        arrived_at = self._clock()
        for lease_id in lease_ids:
            self._lessor.extend(lease_id, arrived_at)
        late_seconds = await self._wait_renewable()
        ttls = [self.renew_now(lease_id) for lease_id in lease_ids]
        return [ttl - late_seconds if ttl > late_seconds else NOT_RENEWED for ttl in ttls]

    async def time_to_live(self, request: rpc_pb2.LeaseTimeToLiveRequest) -> rpc_pb2.LeaseTimeToLiveResponse:
        """Describe a lease; the caller adds the header. Raise as `renew`."""
        await self._wait_ready()
        with suppress(LeaseNotFound):
            return await self._describe(request)
        await self._wait_ready(anew=True)
        return await self._describe(request)

    async def _describe(self, request: rpc_pb2.LeaseTimeToLiveRequest) -> rpc_pb2.LeaseTimeToLiveResponse:
        if request.keys and self._lessor.are_keys_changing:
            answer = await self._describe_after_write(request)
        else:
            answer = self._lessor.time_to_live(request, self._clock())
        response = rpc_pb2.LeaseTimeToLiveResponse.FromString(answer.body)
        if response.TTL == TTL_OF_NONE and not response.grantedTTL:
            raise LeaseNotFound
        return response

    async def _describe_after_write(self, request: rpc_pb2.LeaseTimeToLiveRequest) -> Answer:
        """Read the lease between two entries: under load, a write is in progress at the end of every turn."""
        answers: list[Answer] = []

        def read() -> None:
            if self._lessor.is_primary:
                with isolated("the description of a lease"):
                    answers.append(self._lessor.time_to_live(request, self._clock()))

        self._lessor.call_after_write(read)
        await self._wait_ready()
        if not answers:
            raise NotPrimary
        return answers[0]

    async def _wait_renewable(self, *, anew: bool = False) -> int:
        """Return the seconds of a TTL that this leader cannot promise."""
        await self._wait_ready(anew=anew)
        # Another member may have been elected while this one waited for its disk.
        late_seconds = await self._leadership_check.wait_lateness()
        if late_seconds is None:
            raise NotPrimary
        return late_seconds

    async def _wait_ready(self, *, anew: bool = False) -> None:
        own_round = self._leadership_check.next_round
        if await self._leadership_check.wait_confirmed(anew=anew):
            await self._apply_wait.wait()
        # A slow round is enough if it began after this request. It has applied all that was committed by then.
        elif not self._leadership_check.was_confirmed_since(own_round):
            raise NotPrimary
