"""A watch of the synchronous client that threads can share."""

import os
import threading
from collections.abc import Iterator
from contextlib import contextmanager
from functools import partial
from time import monotonic

from etcdkit.base.errors import EtcdError
from etcdkit.base.host.forks import in_this_process, park_if_inherited
from etcdkit.base.host.timeouts import WAIT_SECONDS_MAX, system_timeout
from etcdkit.client.core.failure import Failure, classify
from etcdkit.client.core.watch import Update
from etcdkit.client.deadlines import seconds_until
from etcdkit.client.rpc.client import RpcClient
from etcdkit.client.rpc.dialing import DIAL_SECONDS, DIAL_SECONDS_DEFAULT
from etcdkit.client.rpc.method import RpcTimeout
from etcdkit.client.rpc.watch import Watcher
from etcdkit.pb import rpc_pb2 as rpc
from etcdkit.transport.grpc.blocking import BlockingStream


class _Opening:
    """A stream that a thread opens, because a read is too short for TLS and a login."""

    def __init__(self) -> None:
        self.is_over = threading.Event()  # until then, that thread owns the connection
        self.outcome: BlockingStream | Exception | None = None  # None: its time was over


class OwnWatcher(Watcher):
    """A watch on a connection of its own: any thread may read it, one at a time, and any may close it."""

    def __init__(self, client: RpcClient, request: rpc.WatchCreateRequest) -> None:
        super().__init__(client, request)
        self._mutex = threading.Lock()  # held by the thread that uses the connection
        self._opening: _Opening | None = None

    def start(self, timeout: RpcTimeout = None) -> None:
        with self._locked(None):
            super().start(timeout)

    def next_update(self, timeout: float | None = None) -> Update:
        with self._locked(timeout):
            return super().next_update(timeout)

    def request_progress(self) -> None:
        with self._locked(None):
            super().request_progress()

    def close(self) -> None:
        """End the watch; a thread that reads it gets None."""
        self.state.close()
        self._client.interrupt()
        self._disconnect()

    def __del__(self) -> None:
        if hasattr(self, "_client"):  # the constructor may have been interrupted
            self._client.close()

    def _step(self, deadline: float | None, *, is_start: bool) -> None:
        self._check_process()  # a greenlet may have begun its read before the fork
        super()._step(deadline, is_start=is_start)

    def _open(self, deadline: float | None, *, is_start: bool) -> BlockingStream:
        is_short = deadline is not None and deadline < monotonic() + DIAL_SECONDS_DEFAULT
        # A watch "from now" must reach the cluster in its first read: it would miss what its caller writes next.
        if self._opening is None and is_short and not is_start and self.state.next_revision:
            self._opening = _Opening()
            work = in_this_process(partial(self._open_in_background, self._opening))
            threading.Thread(target=work, name="watch", daemon=True).start()
        if self._opening is None:
            return super()._open(deadline, is_start=is_start)
        if not self._opening.is_over.wait(system_timeout(seconds_until(deadline))):
            raise TimeoutError("the watch is not connected yet")
        outcome, self._opening = self._opening.outcome, None
        if isinstance(outcome, Exception):
            raise outcome
        self._stream = outcome
        return outcome or self._open(deadline, is_start=is_start)

    def _open_in_background(self, opening: _Opening) -> None:
        try:
            opening.outcome = self._create_stream(monotonic() + DIAL_SECONDS)
        except Exception as error:
            if not (isinstance(error, EtcdError) and classify(error) is Failure.TIMED_OUT):
                opening.outcome = error
        opening.is_over.set()
        if self.is_closed:
            self._disconnect()

    def _check_process(self) -> None:
        if self._pid != os.getpid():
            park_if_inherited()
            raise EtcdError("the watch belongs to the parent process: make a new one with client.watch()")

    @contextmanager
    def _locked(self, timeout: float | None) -> Iterator[None]:
        self._check_process()
        if not self._mutex.acquire(timeout=-1 if timeout is None else min(timeout, WAIT_SECONDS_MAX)):
            raise TimeoutError("another thread reads the watch")
        try:
            yield
        finally:
            self._mutex.release()
            if self.is_closed:
                self._disconnect()

    def _disconnect(self) -> None:
        """Close the connection, unless a thread still uses it: that one does it when it releases the mutex."""
        if self._mutex.acquire(blocking=False):
            if self._opening is None or self._opening.is_over.is_set():
                self._client.close()
            self._mutex.release()
