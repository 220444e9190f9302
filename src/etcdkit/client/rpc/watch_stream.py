# Generated from client/rpc/aio_watch_stream.py by tools/generate_sync_client.py. Do not edit.
"""The I/O of a watch; `core.watch` makes its decisions. A lost stream is opened again, at any endpoint."""

import os
from abc import ABC, abstractmethod
from collections.abc import Iterator
from math import inf
from time import monotonic
from typing import Final

from etcdkit.base.errors import UNAVAILABLE, EtcdError
from etcdkit.client.core.failure import Failure, classify
from etcdkit.client.core.watch import Output, Phase, Update, WatchState
from etcdkit.client.rpc import errors, method
from etcdkit.client.rpc.caller import Caller
from etcdkit.client.rpc.request import ZERO_BYTE, range_request
from etcdkit.pb import rpc_pb2 as rpc
from etcdkit.transport.grpc.blocking import BlockingCall, BlockingStream
from etcdkit.transport.grpc.client_call import never_sent
from etcdkit.transport.grpc.keepalive import HEALTH_PATH

PROGRESS_REQUEST: Final = rpc.WatchRequest(progress_request=rpc.WatchProgressRequest()).SerializeToString()
# It only ends a health check that is not waited for any more.
HEALTH_SECONDS_MAX: Final = 60.0
# What has arrived is read even if no time is left: the caller may not have read for a long time.
LOOK_SECONDS: Final = 0.001
VERIFY_SECONDS_MIN: Final = 1.0


class WatchStream(ABC):
    """A read may be short, or cancelled: the next one goes on at the same step."""

    _stream: BlockingStream | None = None  # `__del__` reads it, even after an interrupted constructor

    def __init__(self, client: Caller, request: rpc.WatchCreateRequest) -> None:
        self._client = client
        self._pid = os.getpid()
        self._check: BlockingCall | None = None  # the last health check
        self.state = WatchState(request, len(client.endpoints), can_log_in=client.has_user)

    @property
    def revision(self) -> int:
        """All changes up to it were received."""
        return max(self.state.next_revision - 1, 0)

    @property
    def is_closed(self) -> bool:
        return self.state.canceled

    def supervise(self, after: rpc.ResponseHeader | None = None) -> None:
        """Notice a member that hangs, and a cluster that goes back behind `after` or behind a response."""
        self.state.supervise(after or rpc.ResponseHeader())

    def start(self, timeout: method.RpcTimeout = None) -> None:
        """Return once the server watches: changes from now on are seen. Raises EtcdError if that takes too long."""
        deadline = self._client.deadline(timeout)
        try:
            while not (self.state.is_created or self.is_closed or self.state.updates):
                self._step(deadline, is_start=True)
        except TimeoutError:
            raise errors.wait_error(None, self._client.endpoints) from None

    def next_update(self, timeout: float | None = None) -> Update:
        """Return what happens next. Raise TimeoutError if nothing does in time, and EtcdError if no retry can help."""
        deadline = None if timeout is None else monotonic() + timeout
        while not (self.state.updates or self.is_closed):
            self._step(deadline, is_start=False)
        return self.state.updates.popleft() if self.state.updates else Update(Output.ENDED)

    def read(self, timeout: float | None = None) -> rpc.WatchResponse | None:
        """Return the next response, or None after a cancellation. Raises TimeoutError if none comes in time."""
        began_at = monotonic()
        while True:
            update = self.next_update(None if timeout is None else max(began_at + timeout - monotonic(), 0.0))
            if update.kind in (Output.EVENTS, Output.PROGRESS) or update.response.canceled:
                return update.response
            if update.kind is Output.ENDED:
                return None

    def __iter__(self) -> Iterator[rpc.WatchResponse]:
        while (response := self.read()) is not None:
            yield response

    def request_progress(self) -> None:
        """Ask the server for the watch's revision; the answer is a response without events."""
        stream = self._stream or self._open(None, is_start=True)
        stream.write(PROGRESS_REQUEST)

    def close(self) -> None:
        """End the watch; its reader gets None. A forked process leaves that of its parent alone."""
        if os.getpid() == self._pid:
            self.state.close()
            if self._stream is not None:
                self._stream.cancel()

    @abstractmethod
    def _open(self, deadline: float | None, *, is_start: bool) -> BlockingStream:
        """Call `_open_new`, so that short reads get a stream, too. A late read raises TimeoutError."""

    def _open_new(self, deadline: float | None) -> BlockingStream:
        self._stream = self._create_stream(deadline)
        return self._stream

    def _create_stream(self, deadline: float | None) -> BlockingStream:
        if self.is_closed:
            raise errors.closed_error()
        stream = self._client.open_stream(method.WATCH_PATH, deadline, renews_token=False)
        try:
            stream.write(self.state.create_request(monotonic()).SerializeToString())
        except BaseException:  # for example a cancelled task
            stream.cancel()
            raise
        return stream

    def _step(self, deadline: float | None, *, is_start: bool) -> None:
        """Give the state one input."""
        end = inf if deadline is None else deadline
        try:
            if self.state.phase is Phase.VERIFYING:
                self._verify(end)
            else:
                self._receive(self._stream or self._open(deadline, is_start=is_start), end)
        except EtcdError as error:
            lost, self._stream = self._stream, None
            if lost is not None:
                lost.cancel()
            if self.is_closed:
                return
            if lost is None and classify(error) is Failure.TIMED_OUT:  # no member could be reached
                raise errors.client_error(error) from None
            self.state.note_loss(errors.client_error(error), monotonic())
            self._client._pool.pause(self._client.retry(self.state.attempts, lost, method.WATCH_PATH, error), end)
            if monotonic() >= end:
                raise TimeoutError(error.reason) from None

    def _receive(self, stream: BlockingStream, end: float) -> None:
        seconds = max(min(self.state.due, end) - monotonic(), LOOK_SECONDS)
        try:
            message = self._client._pool.read(stream, None if seconds == inf else seconds)
        except TimeoutError:
            if monotonic() >= self.state.due:
                self._probe(stream)
            if monotonic() >= end:
                raise
            return
        if message is None:
            raise EtcdError("the server ended the watch stream", UNAVAILABLE)
        self.state.note_response(rpc.WatchResponse.FromString(message), monotonic())
        self._client._note_answer()
        if not self.is_closed:
            self._client.on_attempt(None)

    def _probe(self, stream: BlockingStream) -> None:
        check = self._check if self.state.phase is Phase.CHECKING else None
        self.state.note_silence(monotonic(), is_healthy=check is not None and check.stream.http_status == b"200")
        if self.state.phase is Phase.PROBING:
            stream.write(PROGRESS_REQUEST)
        elif self.state.phase is Phase.CHECKING:
            if not stream.channel.is_connected:  # dialling here would ignore the timeout of the read
                raise never_sent()
            self._check = stream.channel.begin(HEALTH_PATH, b"", monotonic() + HEALTH_SECONDS_MAX, ())

    def _verify(self, end: float) -> None:
        request = range_request(self.state.key or ZERO_BYTE, count_only=True)
        timeout = method.USE_DEFAULT if end == inf else max(end - monotonic(), VERIFY_SECONDS_MIN)
        response = self._client.call(method.KV_RANGE, request, timeout)
        self.state.note_verified(response.header, monotonic())
