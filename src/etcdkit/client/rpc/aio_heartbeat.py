"""Reads the stream of a watch, and notices within seconds that its member hangs.

    silence > a progress request on the stream > no answer > a health check on its connection > no answer > lost

Go's etcd does not answer a progress request before the first write after the watch has begun, so the health check
decides. HTTP/2 pings would be simpler, but members allow them only every 5 s.
"""

from __future__ import annotations

from time import monotonic
from typing import TYPE_CHECKING, Final

from etcdkit.base.errors import DEADLINE_EXCEEDED, EtcdError
from etcdkit.client.core.failure import DEADLINE_TEXT
from etcdkit.client.rpc.watch_state import PROGRESS_REQUEST, WatchState

if TYPE_CHECKING:
    from etcdkit.client.rpc.aio import AsyncRpcClient
    from etcdkit.transport.grpc.channel import ClientCall, ClientStream

HEALTH_PATH: Final = b"/grpc.health.v1.Health/Check"
# How long a member may take to confirm the watch.
OPENING_SECONDS: Final = 2.0
# The three waits of the line above.
SILENCE_SECONDS: Final = 2.0
PROGRESS_SECONDS: Final = 0.5
HEALTH_SECONDS: Final = 1.5
# What has arrived is read before a member counts as silent: the caller may not have read for a long time.
LOOK_SECONDS: Final = 0.0005


class AsyncHeartbeat:
    """Belongs to one stream. A read may be short, or cancelled: the next one goes on at the same step."""

    def __init__(self, client: AsyncRpcClient, stream: ClientStream, state: WatchState) -> None:
        self._client = client
        self._stream = stream
        self._state = state
        self._due = monotonic() + OPENING_SECONDS * state.patience_factor
        self._has_asked = False
        self._check: ClientCall | None = None

    async def read(self, deadline: float | None) -> bytes | None:
        """Return the next message. Raise TimeoutError at the deadline, and EtcdError if the stream is lost."""
        while True:
            until = self._due if deadline is None else min(self._due, deadline)
            try:
                message = await self._client.pool.read(self._stream, max(until - monotonic(), LOOK_SECONDS))
            except TimeoutError:
                if monotonic() >= self._due:
                    self._due = await self._escalate() + monotonic()
                if deadline is not None and monotonic() >= deadline:
                    raise
            else:
                self._due, self._has_asked, self._check = monotonic() + SILENCE_SECONDS, False, None
                return message

    async def _escalate(self) -> float:
        """Take the next step; return how long to wait for its answer."""
        check, self._check = self._check, None
        has_others = len(self._client.endpoints) > 1
        if not self._state.is_open or (check is not None and check.stream.http_status is None):
            raise EtcdError(DEADLINE_TEXT, DEADLINE_EXCEEDED)
        if not self._has_asked:
            self._has_asked = True
            await self._stream.write(PROGRESS_REQUEST)
            return PROGRESS_SECONDS
        if check is None and has_others:
            seconds = HEALTH_SECONDS * self._state.patience_factor
            # The deadline only ends a call that is not waited for any more.
            channel = self._client.connection_of(self._stream).channel
            self._check = await channel.begin(HEALTH_PATH, b"", monotonic() + 10 * seconds, ())
            return seconds
        self._has_asked = False
        return SILENCE_SECONDS
