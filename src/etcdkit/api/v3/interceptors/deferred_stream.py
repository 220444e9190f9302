"""Deferred stream: a streaming call whose handler is opened later, for example once its user is known.

    call arrives > nothing is read > open() > the handler takes over, and everything is read in order

If the client disconnects before that, the handler is never opened.
"""

from collections.abc import Callable

from etcdkit.base.errors import EtcdError
from etcdkit.transport.grpc.call import Call, StreamHandler


class DeferredStream:
    """The transport's StreamHandler until the real handler is opened."""

    def __init__(self, call: Call, opener: Callable[[Call], StreamHandler]) -> None:
        self._call = call
        self._opener = opener
        self._handler: StreamHandler | None = None
        self._is_ended = False
        self._is_closed = False
        call.pause_reading()

    def open(self) -> None:
        """Open the handler now."""
        if self._is_closed:
            return
        if not self._call.closed:
            self._open_now()
        # Also if the client is gone: the end of a call is reported only after its messages were read.
        self._call.resume_reading()

    def _open_now(self) -> None:
        try:
            self._handler = self._opener(self._call)
        except EtcdError as error:
            self.fail(error)
            return
        if self._is_ended:
            self._handler.on_end()

    def fail(self, error: EtcdError) -> None:
        """Do not open the handler: end the call with an error."""
        if not self._is_closed and not self._call.closed:
            self._call.fail(error.code, error.text)

    # -- StreamHandler; before `open` only the end of a call is reported

    def on_message(self, message: bytes, /) -> None:
        if self._handler is not None:
            self._handler.on_message(message)

    def on_end(self) -> None:
        self._is_ended = True
        if self._handler is not None:
            self._handler.on_end()

    def on_close(self, error: int, /) -> None:
        self._is_closed = True
        if self._handler is not None:
            self._handler.on_close(error)

    def on_drain(self) -> None:
        if self._handler is not None:
            self._handler.on_drain()
