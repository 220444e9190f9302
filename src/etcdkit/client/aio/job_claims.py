"""Claims a job with a lease that the next take uses again, so that a job costs two log entries: claim and removal.

A claim may be sent twice, and its second copy may arrive at any later time. It must not take a job for a lease that
lives on:
  * The claim of a single job is harmless once the job has left its key. After any other end, the lease is revoked.
  * A chain claims the first of several jobs that is still free. It counts up the key `NAME/workers/<lease>`, and runs
    only at the count that it expects.

A take that ends before its block withdraws its claim, whose outcome may be unknown. One transaction deletes the record
of the attempt and counts that key up. A single claim checks the count too, so no claim succeeds afterwards.

A lease takes new jobs only for one TTL. A restore can bring back an old claim with it, which would last as long as the
worker is busy.
"""

from contextlib import suppress
from time import monotonic
from typing import NamedTuple

from etcdkit.base.errors import EtcdError
from etcdkit.client.aio.hold import attempt_seconds
from etcdkit.client.aio.lease import STOP_SECONDS, AsyncLease
from etcdkit.client.aio.store import AsyncStore, borrow_rpc
from etcdkit.client.aio.waiting import AsyncWait
from etcdkit.client.core.attempts import KEEP_ALIVES_PER_TTL
from etcdkit.client.errors import LeaseLost
from etcdkit.client.queues.backlog import Backlog, SpareLease
from etcdkit.client.queues.format import HAS_NEIGHBOURS, PAUSED, TAKEN, WORKERS, name_of
from etcdkit.client.rpc.method import USE_DEFAULT
from etcdkit.client.rpc.request import compare, delete_request, put_request, range_request, txn_request
from etcdkit.client.writes import IDEMPOTENT_TXN
from etcdkit.pb import rpc_pb2 as rpc


class Claim(NamedTuple):
    revision: int
    job: rpc.RangeResponse  # its first key, and the count of its keys: the job, and one for each attempt


class AsyncWorkerLease(AsyncLease):
    """Takes over the lease of an earlier job, if there is one."""

    _starts_late = True

    def __init__(self, client: AsyncStore, ttl: int, prefix: bytes, backlog: Backlog) -> None:
        super().__init__(client, ttl)
        self._prefix = prefix
        self._backlog = backlog
        self._retires_at = 0.0
        self.claim_value = backlog.claim_value
        self.chains = 0
        self.unbegun: list[bytes] = []  # the jobs that it may have claimed for a block that has not begun

    def has_ended(self) -> bool:
        """Return whether it has a block in which it was lost."""
        return self._renewing is not None and self.lost.is_set()

    async def _obtain(self) -> tuple[int, int, float]:
        began_at = monotonic()
        if spare := self._backlog.take_lease():
            self.chains, self._retires_at = spare.chains, spare.retires_at
            if spare.expires_at - began_at > spare.ttl - spare.ttl / KEEP_ALIVES_PER_TTL:
                return spare.id, spare.ttl, spare.expires_at
            with suppress(EtcdError):
                timeout = self._grant_timeout
                seconds = timeout if timeout is USE_DEFAULT else min(attempt_seconds(spare.ttl), timeout or spare.ttl)
                await borrow_rpc(self._client).lease.keep_alive_once(spare.id, timeout=seconds)
                return spare.id, spare.ttl, began_at + spare.ttl
        self.chains, self._retires_at = 0, began_at + self.ttl
        return await super()._obtain()

    async def _revoke(self, number: int, deadline: float) -> bool:
        """The withdrawal comes first: the next worker counts the attempts as soon as the job is free."""
        if deletes := [delete_request(attempt_key(key, number)) for key in self.unbegun]:
            withdrawal = txn_request([], [put_request(_counter_key(self._prefix, number), lease=number), *deletes])
            if not await self._clean_up(IDEMPOTENT_TXN, withdrawal, deadline):
                return False
        return await super()._revoke(number, deadline)

    async def pass_on(self) -> None:
        """End its block, and leave the lease to the next take. If this is interrupted, call it again."""
        if self._renewing is not None:
            await self._renewing.stop(self.lost.set, STOP_SECONDS)
        renewing, self._renewing = self._renewing, None
        if renewing is not None:
            self._in_block.release()
            if not renewing.home.is_forked:
                self._backlog.keep_lease(
                    SpareLease(self.id, self.ttl, self.lost.expires_at, self._retires_at, self.chains)
                )


async def claim_job(
    wait: AsyncWait, prefix: bytes, keys: list[bytes], lease: AsyncWorkerLease, *, has_neighbours: bool
) -> Claim | None:
    """Claim the first of the jobs that is still free. Raise LeaseLost if the lease must claim no more."""
    record = lease.claim_value + (HAS_NEIGHBOURS if has_neighbours else b"")
    chain: list[rpc.TxnRequest] = []
    for key in reversed(keys):
        claim = prefix + TAKEN + name_of(key)
        is_free = compare("version", key, ">", 0), compare("version", claim, "=", 0)
        writes = (
            put_request(claim, lease.claim_value, lease=lease.id),
            put_request(attempt_key(key, lease.id), record),
        )
        chain = [txn_request(is_free, [*writes, _job_request(key)], chain)]
    request, counter, is_chain = chain[0], _counter_key(prefix, lease.id), len(keys) > 1
    if is_chain:
        request = txn_request([], [put_request(counter, lease=lease.id), request])
    request.compare.extend(
        [compare("version", counter, "=", lease.chains), compare("version", prefix + PAUSED, "=", 0)]
    )
    lease.unbegun = keys.copy()
    response = await wait.scope.call(IDEMPOTENT_TXN, request, timeout=wait.request_seconds())
    lease.chains += is_chain
    if response.succeeded and is_chain:
        found = _read_chain(response)
    elif response.succeeded:
        found = Claim(response.header.revision, response.responses[-1].response_range)
    else:
        found = await _find_claim(wait, prefix, keys, lease.id)
    if found is None:
        lease.unbegun = []
        if not response.succeeded:  # a late copy could succeed, and a chain's count may never fit again
            raise LeaseLost
    return found


def _read_chain(response: rpc.TxnResponse) -> Claim | None:
    link = response
    while link.responses:
        link = rpc.TxnResponse.FromString(link.responses[-1].response_txn)
        if link.succeeded:
            return Claim(response.header.revision, link.responses[-1].response_range)
    return None


def attempt_key(job: bytes, lease: int) -> bytes:
    return b"%s/%x" % (job, lease)


def _counter_key(prefix: bytes, lease: int) -> bytes:
    return b"%s%s%x" % (prefix, WORKERS, lease)


async def _find_claim(wait: AsyncWait, prefix: bytes, keys: list[bytes], lease: int) -> Claim | None:
    """Return what an earlier copy of the request has claimed."""
    _, (claims,) = await wait.read(range_request(prefix + TAKEN, prefix=True))
    own = {name_of(kv.key): kv.create_revision for kv in claims.kvs if kv.lease == lease}
    for key in keys:
        if name_of(key) in own:
            _, (job,) = await wait.read(_job_request(key))
            return Claim(own[name_of(key)], job) if job.kvs and job.kvs[0].key == key else None
    return None


def _job_request(key: bytes) -> rpc.RangeRequest:
    return range_request(key, prefix=True, limit=1)
