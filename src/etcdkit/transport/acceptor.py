"""Accepts the connections of a listening socket, several in each turn of the event loop.

uvloop's own servers accept one a turn. On a busy member, whose turns are long, clients and peers would wait in the
kernel's queue until their timeouts end.

If `accept` fails, usually for lack of file descriptors, connections wait in that queue and it is tried again later.
"""

import asyncio
import logging
import socket
from collections.abc import Callable
from typing import Final

from etcdkit.base.log import log_warn

# Each may bring a TLS handshake of a millisecond or two into the next turn, which must not delay a heartbeat.
ACCEPTS_PER_TURN_MAX: Final = 32
RETRY_SECONDS: Final = 0.1

type Factory = Callable[[], asyncio.BaseProtocol]


class Acceptor:
    """Accepts from its creation until `close`. The socket must be non-blocking, and stays its owner's."""

    def __init__(
        self, sock: socket.socket, factory: Factory, *, loop: asyncio.AbstractEventLoop, log: logging.Logger | None
    ) -> None:
        self._sock = sock
        self._factory = factory
        self._loop = loop
        self._log = log
        self._is_closed = self._is_drained = self._has_failed = False
        self._attaching: dict[asyncio.Task[None], socket.socket] = {}
        self._resume()

    def close(self) -> None:
        """Stop accepting; open connections stay."""
        self._is_closed = True
        self._loop.remove_reader(self._sock.fileno())

    def drain(self, count_max: int) -> None:
        """Accept the connections that wait now, then stop accepting. All accepted connections get their protocol."""
        self._accept(count_max)
        self._is_drained = True
        self.close()

    def _resume(self) -> None:
        if not self._is_closed:
            self._loop.add_reader(self._sock.fileno(), self._accept)

    def _accept(self, count_max: int = ACCEPTS_PER_TURN_MAX) -> None:
        for _ in range(count_max):
            try:
                connection, _ = self._sock.accept()
            except BlockingIOError:
                return
            except ConnectionAbortedError:
                continue
            except OSError as error:
                self._pause(error)
                return
            # The protocol is made now: the mux decides by the file descriptors in use, without the rest of this batch.
            task = self._loop.create_task(self._attach(connection, self._factory()))
            self._attaching[task] = connection
            task.add_done_callback(self._on_attached)

    def _pause(self, error: OSError) -> None:
        self._loop.remove_reader(self._sock.fileno())
        self._loop.call_later(RETRY_SECONDS, self._resume)
        if self._log is not None and not self._has_failed:
            log_warn(self._log, "cannot accept connections; they wait until it is possible", error=str(error))
        self._has_failed = True

    async def _attach(self, connection: socket.socket, protocol: asyncio.BaseProtocol) -> None:
        if self._is_closed and not self._is_drained:
            raise ConnectionAbortedError
        await self._loop.connect_accepted_socket(lambda: protocol, connection)

    def _on_attached(self, task: asyncio.Task[None]) -> None:
        connection = self._attaching.pop(task)
        error = None if task.cancelled() else task.exception()
        if task.cancelled() or error is not None:
            connection.close()
        if error is not None and not isinstance(error, OSError):
            raise error
