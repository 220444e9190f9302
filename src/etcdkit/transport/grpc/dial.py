"""The steps of one attempt to connect, on a socket that does not block. `race` runs them."""

import errno
import socket
import sys
from collections.abc import Generator
from contextlib import suppress
from functools import partial
from selectors import EVENT_READ, EVENT_WRITE
from typing import TYPE_CHECKING, Any, Final

from etcdkit.base.host import socket_options
from etcdkit.base.host.forks import keep_private
from etcdkit.transport.dial.lookup import find_places, is_numeric_host, start_lookup
from etcdkit.transport.dial.reasons import socket_error_text

if TYPE_CHECKING:
    from etcdkit.transport.dial.steps import Wait
    from etcdkit.transport.grpc.client_call import Address
    from etcdkit.transport.grpc.race import Steps

_CONNECTING: Final = errno.EWOULDBLOCK if sys.platform == "win32" else errno.EINPROGRESS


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
    keep_private(writer)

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
    if number == _CONNECTING:
        yield sock, EVENT_WRITE
        number = sock.getsockopt(socket.SOL_SOCKET, socket.SO_ERROR)
    if number:
        raise OSError(number, socket_error_text(number))
    if sock.family in (socket.AF_INET, socket.AF_INET6):
        socket_options.tune_socket(sock, socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)


def succeeded() -> Steps:
    """Return an attempt that succeeds at once."""
    yield from ()
