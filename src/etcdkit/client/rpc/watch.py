"""A watch of the synchronous client: iterate over it without end, or call `read` with a timeout.

    for response in client.watch(watch_request(b"k", prefix=True)):
        for event in response.events: ...

If the stream is lost, it is opened again, on another endpoint if necessary, and continues after the last event seen
(`watch_state`). If the server cancels the watch, iteration ends after the response that reports it.
"""

from __future__ import annotations

import os
import time
from collections.abc import Iterator
from typing import TYPE_CHECKING

from etcdkit.base.errors import DEADLINE_EXCEEDED, UNAVAILABLE, EtcdError
from etcdkit.client.rpc import errors, method, retry
from etcdkit.client.rpc.dialing import DIAL_SECONDS_DEFAULT
from etcdkit.client.rpc.heartbeat import Heartbeat
from etcdkit.client.rpc.watch_state import PROGRESS_REQUEST, WatchState
from etcdkit.pb import rpc_pb2 as rpc

if TYPE_CHECKING:
    from etcdkit.client.rpc.client import RpcClient
    from etcdkit.transport.grpc.blocking import BlockingStream


class Watcher:
    """One watch on a stream of its own."""

    def __init__(self, client: RpcClient, request: rpc.WatchCreateRequest) -> None:
        self._client = client
        self._pid = os.getpid()
        self._state = WatchState(request)
        self._stream: BlockingStream | None = None
        self._kept: rpc.WatchResponse | None = None  # read by `start`
        self._heartbeat: Heartbeat | None = None  # of `_stream`

    @property
    def state(self) -> WatchState:
        """How far the watch has come."""
        return self._state

    def start(self, timeout: float | None = None) -> None:
        """Return once the server watches: changes from now on are seen. Raises EtcdError if that takes too long."""
        deadline = self._client.deadline(timeout)
        try:
            while not (self._state.is_created or self._state.canceled or self._kept):
                self._kept = self._step(deadline, deadline)
        except TimeoutError:
            raise errors.wait_error(None, self._client.endpoints) from None

    def read(self, timeout: float | None = None) -> rpc.WatchResponse | None:
        """Return the next response, or None after a cancellation. Raises TimeoutError if none comes in time."""
        now = time.monotonic()
        deadline = None if timeout is None else now + timeout
        # Who reads for short times must get a new stream nevertheless, after TLS and a check of the password.
        open_deadline = None if timeout is None else now + max(timeout, DIAL_SECONDS_DEFAULT)
        while self._kept is None and not self._state.canceled:
            try:
                self._kept = self._step(deadline, open_deadline)
            except EtcdError as error:
                if timeout is not None and error.code == DEADLINE_EXCEEDED and self._state.resumes:
                    raise TimeoutError(error.reason) from None
                raise
        seen, self._kept = self._kept, None
        return seen

    def _step(self, deadline: float | None, open_deadline: float | None) -> rpc.WatchResponse | None:
        """Read one response; return it if it is for the user. After a lost stream, pause and return None."""
        try:
            stream = self._open(open_deadline)
            if self._heartbeat is not None:
                message = self._heartbeat.read(deadline)
            else:
                message = stream.read(None if deadline is None else max(deadline - time.monotonic(), 0.0))
            if message is None:
                raise EtcdError("the server ended the watch stream", UNAVAILABLE)
            response = rpc.WatchResponse.FromString(message)
            if self._client.has_user:
                self._state.check_token(response)
        except EtcdError as error:
            lost, self._stream, was_open = self._stream, None, self._state.is_open
            if lost is not None:
                lost.cancel()
            if self._state.canceled:
                return None
            if not self._state.note_loss(error, had_stream=lost is not None, endpoints=len(self._client.endpoints)):
                raise errors.client_error(error) from None
            self._client.note_lost(lost, method.WATCH_PATH, error)
            if was_open and not self._state.resumes:
                raise errors.client_error(error) from None
            time.sleep(retry.WATCH_PAUSE_SECONDS)
            return None
        self._client.note_answer()
        return self._state.take(response)

    def request_progress(self) -> None:
        """Ask the server for the watch's revision; the answer is a response without events."""
        self._open().write(PROGRESS_REQUEST)

    def close(self) -> None:
        """End the watch. A forked process leaves that of its parent alone."""
        if os.getpid() != self._pid:
            return
        self._state.canceled = True
        if self._stream is not None:
            self._stream.cancel()

    def __iter__(self) -> Iterator[rpc.WatchResponse]:
        while (response := self.read()) is not None:
            yield response

    def __enter__(self) -> Watcher:
        return self

    def __exit__(self, *exc_info: object) -> None:
        self.close()

    def __del__(self) -> None:
        """A loop that was left by `break` or an exception must not leave the watch at the server."""
        if self._stream is not None and os.getpid() == self._pid:
            self._stream.cancel()

    def _open(self, deadline: float | None = None) -> BlockingStream:
        if self._stream is None:
            self._stream = self._client.open_stream(method.WATCH_PATH, deadline, renews_token=False)
            self._heartbeat = Heartbeat(self._client, self._stream, self._state) if self._state.is_supervised else None
            self._stream.write(self._state.create_request().SerializeToString())
        return self._stream
