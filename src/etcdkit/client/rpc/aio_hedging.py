"""A hedged read: if a member takes more than its share of the time, another one is asked, too. The first answer counts.

A member that is cut off from the others lets a read wait for longer than most callers do. The first call is not given
up, because it may only be a large read that needs all the time.
"""

from math import inf
from time import monotonic
from typing import Final, Protocol

from etcdkit.base.errors import EtcdError
from etcdkit.client.core.failure import MEMBER_FAULTS, classify
from etcdkit.client.log import log_retry
from etcdkit.client.rpc import errors
from etcdkit.client.rpc.aio_pool import AsyncConnection, AsyncPool
from etcdkit.client.rpc.health import Health
from etcdkit.transport.grpc.channel import ClientCall
from etcdkit.transport.grpc.client_call import Metadata, unary_result

# How long one call is waited for before the next one gets its turn.
TURN_SECONDS: Final = 0.02
# The pause after a further member has failed, for example during an election.
PAUSE_SECONDS: Final = 0.1


class Members(Protocol):
    health: Health

    def _note_failure(self, connection: AsyncConnection, error: EtcdError, *, is_brief: bool = False) -> None: ...


class AsyncHedgedRead:
    """One read whose first call is slow. `patience`: the seconds after which one more member is asked."""

    def __init__(
        self, client: Members, pool: AsyncPool, path: bytes, body: bytes, deadline: float | None, patience: float
    ) -> None:
        self._client = client
        self._pool = pool
        self._path = path
        self._body = body
        self._deadline = deadline
        self._end = inf if deadline is None else deadline
        self._patience = patience
        self._calls: dict[AsyncConnection, ClientCall] = {}  # in the order of their starts
        self._ask_at = 0.0

    async def finish(self, connection: AsyncConnection, call: ClientCall, metadata: Metadata, is_brief: bool) -> bytes:
        """Return the first answer. Raise EtcdError for a refusal, or if all calls have failed."""
        self._calls[connection] = call
        log_retry(self._path, errors.wait_error(None, [connection.endpoint]))
        try:
            while True:
                if self._ask_at <= monotonic() < self._end:
                    await self._ask_another(connection.place, metadata)
                for asked, running in list(self._calls.items()):
                    is_over = await running.wait(monotonic() + TURN_SECONDS)
                    if is_over and (answer := self._take(asked, is_brief)) is not None:
                        return answer
        finally:
            for running in self._calls.values():
                running.cancel()

    async def _ask_another(self, after: int, metadata: Metadata) -> None:
        self._ask_at = monotonic() + self._patience
        busy = [connection.place for connection in self._calls]
        found = await self._pool.dial(after, min(self._ask_at, self._end), busy)
        if found is not None and not isinstance(found, EtcdError):
            try:
                self._calls[found] = await found.channel.begin(self._path, self._body, self._deadline, metadata)
            except EtcdError as error:
                self._client._note_failure(found, error)

    def _take(self, connection: AsyncConnection, is_brief: bool) -> bytes | None:
        """Return the answer of a call that is over; None if it has failed and others may still answer."""
        earlier = list(self._calls)[: list(self._calls).index(connection)]
        try:
            answer = unary_result(self._calls.pop(connection).stream)
        except EtcdError as error:
            self._client._note_failure(connection, error, is_brief=is_brief)
            if self._calls and classify(error) in MEMBER_FAULTS:
                self._ask_at = min(self._ask_at, monotonic() + PAUSE_SECONDS)
                return None
            raise
        for slow in earlier:
            self._client.health.note_failure(slow.place, errors.wait_error(None, [slow.endpoint]))
        self._client.health.note_success(connection.place)
        return answer
