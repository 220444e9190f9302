"""The renewals of one lease. Every keep-alive of the clients and of etcdctl is made here."""

from math import inf
from time import monotonic
from typing import Final

from etcdkit.base.errors import UNAVAILABLE, EtcdError
from etcdkit.client.core.attempts import KEEP_ALIVE, KEEP_ALIVES_PER_TTL, Attempts
from etcdkit.client.core.failure import Failure, classify, timeout_error
from etcdkit.client.rpc import method
from etcdkit.client.rpc.aio_caller import AsyncCaller
from etcdkit.client.rpc.aio_pool import CANCELLATION
from etcdkit.pb import rpc_pb2 as rpc
from etcdkit.transport.grpc.channel import ClientStream

# A member gets at least this long for its response before another one is asked.
ATTEMPT_SECONDS_MIN: Final = 1.0
# What is assumed to be left of a lease whose TTL is not known yet.
LEFT_SECONDS_DEFAULT: Final = 5.0


class AsyncRenewal:
    """Keeps one stream between renewals, and opens another one if it is lost or silent."""

    def __init__(self, client: AsyncCaller, lease_id: int) -> None:
        self._client = client
        self._request = rpc.LeaseKeepAliveRequest(ID=lease_id).SerializeToString()
        self._stream: ClientStream | None = None
        self._left_seconds = LEFT_SECONDS_DEFAULT  # of the lease, when a renewal is due
        self.sent_at = -inf  # of the last request; if that is answered, the lease lasts at least one TTL from then

    async def renew(self, seconds: method.RpcTimeout) -> rpc.LeaseKeepAliveResponse:
        """Renew the lease within that time; a TTL of 0 in the response says that it does not exist. Raise EtcdError."""
        deadline = self._client.deadline(seconds)
        endpoints = len(self._client.endpoints)
        left_seconds = self._left_seconds if deadline is None else deadline - monotonic()
        attempt_timeout = max(left_seconds / max(endpoints, 2), ATTEMPT_SECONDS_MIN)
        # It doubles with each silence, so that a cluster that is slow everywhere gets the time that it needs.
        timeout_max = self._client.patience_seconds
        attempts = Attempts(KEEP_ALIVE, endpoints, deadline, can_log_in=self._client.has_user)
        pool = self._client._pool
        while True:
            began_at = monotonic()
            try:
                pool.check_open()
                response = await self._attempt(deadline, min(attempt_timeout, timeout_max))
            except EtcdError as error:
                lost = self._stream
                self.close()
                pause = self._client.retry(attempts, lost, method.LEASE_KEEP_ALIVE_PATH, error)
                await pool.pause(min(pause, left_seconds / 10), deadline)
                if classify(error) is Failure.TIMED_OUT:
                    timeout_max *= 2
            except BaseException as error:
                if self._stream is not None and isinstance(error, CANCELLATION):
                    self._client._note_cancelled(self._client.connection_of(self._stream), began_at)
                self.close()  # the next renewal would take the answer to this one for its own
                raise
            else:
                self._left_seconds = response.TTL - response.TTL / KEEP_ALIVES_PER_TTL
                self._client.on_attempt(None)
                return response

    def close(self) -> None:
        """End the stream; a later renewal opens another one."""
        stream, self._stream = self._stream, None
        if stream is not None:
            stream.cancel()

    def __enter__(self) -> AsyncRenewal:
        return self

    def __exit__(self, *exc_info: object) -> None:
        self.close()

    async def _attempt(self, deadline: float | None, attempt_timeout: float) -> rpc.LeaseKeepAliveResponse:
        if self._stream is None:
            self._stream = await self._client.open_stream(method.LEASE_KEEP_ALIVE_PATH, deadline, renews_token=False)
        stream = self._stream
        if len(self._client.endpoints) == 1 and stream.channel is self._client.connection_of(stream).channel:
            attempt_timeout = inf  # there is no better way to the cluster
        self.sent_at = monotonic()
        await stream.write(self._request)
        seconds = attempt_timeout if deadline is None else min(attempt_timeout, max(deadline - monotonic(), 0.0))
        try:
            message = await self._client._pool.read(stream, None if seconds == inf else seconds)
        except TimeoutError:
            raise timeout_error() from None
        if message is None:
            raise EtcdError("the server ended the keep-alive stream without an answer", UNAVAILABLE)
        return rpc.LeaseKeepAliveResponse.FromString(message)
