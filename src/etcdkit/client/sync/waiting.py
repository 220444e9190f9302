# Generated from client/aio/waiting.py by tools/generate_sync_client.py. Do not edit.
"""One wait for a lock, a slot, a job, or the next leader. The recipe reads keys, and watches from there on.

Rules
  * After a lost stream, a compaction or a restore, the recipe reads again: the cluster may have another history now.
  * Until the first watch a request fails as any other does. From then on the wait outlasts outages.
  * No request takes much longer than the wait's own timeout.
"""

from collections import deque
from math import inf
from time import monotonic
from typing import Final

from etcdkit.base.errors import Compacted, EtcdError
from etcdkit.client.core.failure import NEEDS_LOGIN, classify, explain, is_transient
from etcdkit.client.core.watch import Output
from etcdkit.client.errors import Closed, LeaseLost
from etcdkit.client.rpc import method
from etcdkit.client.rpc.request import txn_request
from etcdkit.client.rpc.watch import Watcher
from etcdkit.client.sync.lease import Lease
from etcdkit.client.sync.runtime import sleep
from etcdkit.client.sync.scope import Scope
from etcdkit.client.sync.store import Store
from etcdkit.client.values import Event
from etcdkit.pb import rpc_pb2 as rpc

# How often a waiter looks whether its lease still lives. That costs no request.
LOOK_SECONDS: Final = 0.5
# However short the timeout is, a request gets so long: `acquire(blocking=False)` must be able to take a free lock.
REQUEST_SECONDS_MIN: Final = 2.0
RETRY_SECONDS: Final = 0.1
HELD_TEXT: Final = "somebody else has held it all the time"


class Wait:
    """`timeout`: seconds until it ends with `expiry(text)`; None: never. It also ends with `lease`."""

    def __init__(
        self,
        client: Store,
        timeout: float | None = None,
        lease: Lease | None = None,
        text: str = HELD_TEXT,
        expiry: type[TimeoutError] = TimeoutError,
    ) -> None:
        self.scope = Scope(client)
        self._lease = lease
        self._text = text
        self._expiry = expiry
        self._deadline = inf if timeout is None else monotonic() + timeout
        self._has_waited = False
        self._watch: Watcher | None = None
        self._events: deque[Event] = deque()

    def request_seconds(self, least: float = REQUEST_SECONDS_MIN) -> float | None:
        """Return the timeout of a request that begins now."""
        end = min(self._deadline, inf if self._lease is None else self._lease.lost.expires_at)
        seconds = min(max(end - monotonic(), least), self.scope.options.timeout or inf)
        return None if seconds == inf else seconds

    def read(self, *requests: rpc.RangeRequest) -> tuple[rpc.ResponseHeader, list[rpc.RangeResponse]]:
        """Read ranges at one revision."""
        while True:
            seconds = self.request_seconds(LOOK_SECONDS if self._has_waited else REQUEST_SECONDS_MIN)
            try:
                answer = self.scope.call(method.KV_TXN_READ, txn_request([], requests), timeout=seconds)
                return answer.header, [response.response_range for response in answer.responses]
            except EtcdError as error:
                if not (self._has_waited or self.scope.is_closed):
                    raise
                self._outlast(error)

    def watch(self, request: rpc.WatchCreateRequest, after: rpc.ResponseHeader) -> None:
        """Let `next_change` return the changes after a read."""
        self.close()
        self._check()
        request.start_revision = after.revision + 1
        self._watch = self.scope.open_watch(request)
        self._watch.supervise(after)
        self._events.clear()
        self._has_waited = True

    def next_change(self, until: float = inf) -> Event | None:
        """Return the next change; None at that time, or if the keys must be read again."""
        watch = self._watch
        assert watch is not None
        until = min(until, self._deadline) if until < inf else inf  # a last read is better than a timeout
        try:
            watch.start(self.request_seconds(LOOK_SECONDS))
            while monotonic() < until:
                self._check()
                if self._events:
                    return self._events.popleft()
                seconds = min(until - monotonic(), self._deadline - monotonic(), LOOK_SECONDS if self._lease else inf)
                try:
                    update = watch.next_update(None if seconds == inf else max(seconds, 0.0))
                except TimeoutError:
                    continue
                if update.kind is Output.DISCONNECTED and update.error and classify(update.error) in NEEDS_LOGIN:
                    return None  # the gRPC proxy cannot go on with the old token; the next read logs in again
                if update.kind in (Output.DISCONNECTED, Output.ENDED):  # the next read tells why there is no member
                    raise update.error or Closed
                self._events.extend(self.scope.space.events(update.response.events))
        except Compacted:
            pass
        except EtcdError as error:
            self._outlast(explain(error))
        return None

    def end(self) -> None:
        """Let the waiter raise, as at its timeout or at a `close`. It is for another task or thread."""
        self._deadline = -inf
        if (watch := self._watch) is not None:
            watch.close()

    def close(self) -> None:
        """End the watch."""
        watch, self._watch = self._watch, None
        if watch is not None:
            watch.close()

    def _outlast(self, error: EtcdError) -> None:
        if not (is_transient(error) or self.scope.is_closed):
            raise error
        self._check(f"the cluster does not answer: {error}")
        sleep(RETRY_SECONDS)

    def _check(self, cause: str = "") -> None:
        """Raise if the wait is over."""
        if self.scope.is_closed_anywhere:
            raise Closed
        if self._lease is not None and self._lease.lost.is_set():
            raise LeaseLost
        if monotonic() >= self._deadline:
            raise TimeoutError(cause) if cause else self._expiry(self._text)
