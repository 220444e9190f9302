"""Waits for a non-blocking socket in a generator, so that one thread can make several connections side by side."""

import socket
from collections.abc import Callable, Generator
from selectors import EVENT_READ, EVENT_WRITE
from typing import Final

type Wait = tuple[socket.socket, int]  # a socket, and the event of `selectors` that the attempt waits for

# By name, because the ssl module is only loaded if TLS is used.
_EVENT_OF_ERROR: Final = {
    "BlockingIOError": EVENT_READ,
    "SSLWantReadError": EVENT_READ,
    "SSLWantWriteError": EVENT_WRITE,
}


def when_ready[Result](sock: socket.socket, step: Callable[[], Result]) -> Generator[Wait, None, Result]:
    """Repeat a read or a TLS handshake until it needs no more waiting; return its result."""
    while True:
        try:
            return step()
        except OSError as error:
            event = _EVENT_OF_ERROR.get(type(error).__name__)
            if event is None:
                raise
        yield sock, event
