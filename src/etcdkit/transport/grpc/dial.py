"""The steps of one attempt to connect, on a socket that does not block. `race` runs them."""

from __future__ import annotations

import errno
import os
import socket
from collections.abc import Generator
from contextlib import suppress
from functools import partial
from selectors import EVENT_READ, EVENT_WRITE
from typing import TYPE_CHECKING, Any

from etcdkit.transport.dial.lookup import find_places, is_numeric_host, start_lookup

if TYPE_CHECKING:
    from etcdkit.transport.dial.steps import Wait
    from etcdkit.transport.grpc.client_call import Address
    from etcdkit.transport.grpc.race import Steps


class NoPreface(OSError):
    """The connection was made, but ended before the server's first bytes. Without a cause: the server closed it."""


def resolve(address: Address) -> Generator[Wait, None, list[tuple[socket.AddressFamily, Any]]]:
    """Return family and socket address of each place where the server may be. Raise OSError, UnicodeError."""
    if address.unix_path:
        return [(socket.AF_UNIX, address.unix_path)]
    if is_numeric_host(address.host):
        return find_places(address.host, address.port)
    outcomes: list[list[tuple[socket.AddressFamily, Any]] | Exception] = []
    reader, writer = socket.socketpair()

    def report(outcome: Any) -> None:
        outcomes.append(outcome)
        with writer, suppress(OSError):  # the reader is closed
            writer.shutdown(socket.SHUT_WR)  # closing is not enough: a forked process may have a copy

    with reader:
        start_lookup(partial(find_places, address.host, address.port), report, may_block=True)
        yield reader, EVENT_READ
    if isinstance(outcomes[0], Exception):
        raise outcomes[0]
    return outcomes[0]


def connect(sock: socket.socket, place: Any) -> Steps:
    """Connect a new socket."""
    sock.setblocking(False)
    number = sock.connect_ex(place)
    if number == errno.EINPROGRESS:
        yield sock, EVENT_WRITE
        number = sock.getsockopt(socket.SOL_SOCKET, socket.SO_ERROR)
    if number:
        raise OSError(number, os.strerror(number))
    if sock.family != socket.AF_UNIX:
        sock.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)


def succeeded() -> Steps:
    """Return an attempt that succeeds at once."""
    yield from ()
