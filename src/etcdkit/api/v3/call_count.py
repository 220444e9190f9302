"""Call counter: counts calls of the JSON gateway like those over a socket, for grpc_server_* in /metrics.

etcd's gateway is a client of its own server, so the server counts its calls. Calls that Lock and Election make inside
the server are not counted, in etcd and here.
"""

import time

from etcdkit.state.mvcc.answer import Content, size_of
from etcdkit.transport.http2.server import Method


class CallCount:
    """Counts one call; does nothing without a method."""

    __slots__ = ("_method", "_began", "_has_ended")

    def __init__(self, method: Method | None, client_version: bytes | None = None) -> None:
        self._method = method
        self._began = time.perf_counter()
        self._has_ended = method is None
        if method is not None:
            method.count_begun(client_version)

    def received(self, message: bytes) -> None:
        if self._method is not None:
            self._method.messages_received += 1
            self._method.bytes_received += len(message)

    def sent(self, message: Content) -> None:
        if self._method is not None:
            self._method.messages_sent += 1
            self._method.bytes_sent += size_of(message)

    def ended(self, code: int) -> None:
        """The call has a status. Only the first one counts."""
        if self._has_ended:
            return
        self._has_ended = True
        assert self._method is not None
        self._method.count_ended(code)
        if self._method.observe is not None:
            self._method.observe(time.perf_counter() - self._began)
