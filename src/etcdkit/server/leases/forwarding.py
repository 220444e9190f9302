"""Forwards lease requests from a follower to the leader, over the peer port.

    POST /leases            LeaseKeepAliveRequest -> LeaseKeepAliveResponse
    POST /leases/internal   LeaseInternalRequest  -> LeaseInternalResponse
    POST /leases/batch      see `batch_format`; upstream answers 404
    200; 404: the lease does not exist; 408: the leader has not applied enough yet; any other: it is not the leader

If the leader does not answer, or does not lead any more, the request is sent again, to the same or to the new leader,
until its timeout. All requests are idempotent. A new leader interrupts the attempt in progress, because the old one
may hang.

Upstream: EtcdServer.LeaseRenew, lease/leasehttp.
"""

import asyncio
from collections.abc import AsyncIterator, Callable, Sequence
from contextlib import asynccontextmanager, suppress
from functools import partial
from typing import Final

from google.protobuf.message import DecodeError

from etcdkit.base.errors import EtcdError, LeaseNotFound, NoLeader, Timeout
from etcdkit.pb import lease_pb2, rpc_pb2
from etcdkit.server.leases.batch_format import LEASES_BATCH_PATH, encode_numbers, find_ttls
from etcdkit.server.membership.leader_view import LeaderView, PeerFetch
from etcdkit.server.membership.url_race import UrlRace

LEASES_PATH: Final = "/leases"
LEASES_INTERNAL_PATH: Final = "/leases/internal"
LEASE_NOT_FOUND_TEXT: Final = b"lease not found"
# Upstream's pause after an attempt that failed.
RETRY_SECONDS: Final = 0.05
# Enough for a lease with a million keys of a hundred bytes: the response lists all keys.
ANSWER_BYTES_MAX: Final = 100 * 1024 * 1024
# Single requests in flight; more wait here. Each takes a connection and less than a millisecond of the leader.
REQUESTS_AT_ONCE_MAX: Final = 64


class LeaderIsHere(Exception):
    """This member became the leader before the request was answered."""


class BatchesUnknown(Exception):
    """The leader takes only single keep-alives."""


class LeaseForwarding:
    """Sends a follower's lease requests to the leader."""

    def __init__(
        self, view: LeaderView, fetch: PeerFetch, *, clock: Callable[[], float], timeout_seconds: float
    ) -> None:
        self._view = view
        self._fetch = fetch
        self._clock = clock
        self._timeout_seconds = timeout_seconds
        self._url_race = UrlRace()
        self._slots = asyncio.Semaphore(REQUESTS_AT_ONCE_MAX)
        self._attempts: list[asyncio.Timeout] = []
        self.leader_takes_batches = True  # assumed of each new leader

    def interrupt(self) -> None:
        """Interrupt all attempts, so that their requests look for the leader again."""
        for attempt in self._attempts:
            if not attempt.expired():
                attempt.reschedule(0)

    @asynccontextmanager
    async def until_interrupted(self) -> AsyncIterator[None]:
        """Leave the block early, without an error, at the next `interrupt`."""
        with suppress(TimeoutError):
            async with asyncio.timeout(None) as attempt:
                self._attempts.append(attempt)
                try:
                    yield
                finally:
                    self._attempts.remove(attempt)

    def make_deadline(self) -> float:
        """Return the deadline of a request that arrives now."""
        return self._clock() + self._timeout_seconds

    async def renew(self, lease_id: int, deadline: float | None = None) -> int:
        """Return the TTL that the leader gave the lease. Raise LeaseNotFound, NoLeader, Timeout or LeaderIsHere."""
        body = rpc_pb2.LeaseKeepAliveRequest(ID=lease_id).SerializeToString()

        def read(answer: bytes) -> int | None:
            response = rpc_pb2.LeaseKeepAliveResponse.FromString(answer)
            return response.TTL if response.ID == lease_id else None

        return await self._ask_in_turn(LEASES_PATH, body, read, deadline)

    async def renew_batch(self, lease_ids: Sequence[int]) -> Sequence[int]:
        """Return a TTL or NOT_RENEWED for each lease. Raise BatchesUnknown, NoLeader, Timeout or LeaderIsHere."""
        body = encode_numbers(lease_ids)
        return await self._ask(LEASES_BATCH_PATH, body, partial(find_ttls, body), self.make_deadline())

    async def time_to_live(
        self, request: rpc_pb2.LeaseTimeToLiveRequest, deadline: float | None = None
    ) -> rpc_pb2.LeaseTimeToLiveResponse:
        """Return the leader's response, without its header. Raise as `renew`."""
        wrapped = lease_pb2.LeaseInternalRequest(LeaseTimeToLiveRequest=request)

        def read(answer: bytes) -> rpc_pb2.LeaseTimeToLiveResponse | None:
            response = lease_pb2.LeaseInternalResponse.FromString(answer).LeaseTimeToLiveResponse
            response.ClearField("header")
            return response if response.ID == request.ID else None

        return await self._ask_in_turn(LEASES_INTERNAL_PATH, wrapped.SerializeToString(), read, deadline)

    async def _ask_in_turn[T](
        self, path: str, body: bytes, read: Callable[[bytes], T | None], deadline: float | None
    ) -> T:
        if deadline is None:
            deadline = self.make_deadline()
        async with self._slots:
            return await self._ask(path, body, read, deadline)

    async def _ask[T](self, path: str, body: bytes, read: Callable[[bytes], T | None], deadline: float) -> T:
        async def send(url: str) -> T | None:
            return await self._try(url + path, body, read, max(0.0, deadline - self._clock()))

        error: EtcdError = Timeout() if self._view.leader_peer_urls() else NoLeader()
        while self._clock() < deadline:
            if self._view.is_leader:
                raise LeaderIsHere
            urls = self._view.leader_peer_urls()
            if urls:
                error = Timeout()
            async with self.until_interrupted():
                result = await self._url_race.ask(urls, send)
                if result is not None:
                    return result
                await asyncio.sleep(RETRY_SECONDS)
        raise error

    async def _try[T](
        self, url: str, body: bytes, read: Callable[[bytes], T | None], timeout_seconds: float
    ) -> T | None:
        """Send the request once. Return None if it may succeed at another attempt."""
        try:
            answer = await self._fetch(
                url,
                method="POST",
                body=body,
                headers={"Content-Type": "application/protobuf", "Connection": "keep-alive"},
                timeout_seconds=timeout_seconds,
                body_bytes_max=ANSWER_BYTES_MAX,
            )
        except OSError:
            return None
        if answer.status == 404 and url.endswith(LEASES_BATCH_PATH):
            self.leader_takes_batches = False
            raise BatchesUnknown
        # The text is checked too, because a 404 may come from another program, for example a proxy.
        if answer.status == 404 and LEASE_NOT_FOUND_TEXT in answer.body:
            raise LeaseNotFound
        if answer.status != 200:
            return None
        try:
            return read(answer.body)
        except DecodeError:
            return None
