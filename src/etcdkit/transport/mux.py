"""The connection multiplexer: the first bytes of a connection select the gRPC or the HTTP/1.1 server.

    accepted > (TLS handshake) > FirstBytes --- "PRI * HTTP/2.0" ---> the gRPC server's session
                                           \\--- anything else -----> the HTTP/1.1 server's protocol

Rules
  * At most the length of HTTP/2's preface is examined; all bytes read so far go to the selected server.
  * A port with and without TLS has two muxes: the plain one hands over what begins with a TLS record.
  * A connection that sends nothing is closed after 120 s (grpc-go's connection timeout).
  * Connections above the limit are closed at once. etcd leaves them in the kernel's queue; neither serves them, but
    closing lets a client with several endpoints try the next one. The first one of a port is logged.
  * The limit is one of file descriptors, not of connections: the system always assigns the lowest free number, so a
    high number means that the process has many files open, on any port. The numbers above the limit are reserved for
    the member's files and its own connections; client ports reserve more, for connections from other members.
"""

import asyncio
import logging
import os
import resource
import sys
from collections.abc import Callable
from typing import Final, Protocol

from etcdkit.base.host import system
from etcdkit.base.log import log_warn
from etcdkit.transport.tls import TlsServer

PREFACE: Final = b"PRI * HTTP/2.0"
# The type of the record with which a TLS client begins.
TLS_HANDSHAKE: Final = b"\x16"
FIRST_BYTES_SECONDS: Final = 120.0
# etcd's reservedInternalFDNum: file descriptors that client connections may not use.
RESERVED_BY_CLIENTS: Final = 150
# File descriptors that peer connections may not use: a member has some 30 files open, and a few connections to each
# peer.
RESERVED_BY_PEERS: Final = 75


class ProtocolServer(Protocol):
    """A server for connections of one protocol: GrpcServer, HttpServer."""

    def connection(self) -> asyncio.Protocol:
        """Return the protocol object for a new connection."""

    def connection_count(self) -> int:
        """Return the number of open connections."""


def descriptor_limit(reserved: int) -> int:
    """Return the first file descriptor that no connection may have, `reserved` below the process's limit."""
    soft = system.read_soft_limit(resource.RLIMIT_NOFILE)
    if soft is None:
        return sys.maxsize
    return max(soft // 2, soft - reserved)


def next_descriptor() -> int:
    """Return the file descriptor that the system would assign next."""
    try:
        descriptor = os.open(os.devnull, os.O_RDONLY)
    except OSError:
        return sys.maxsize
    os.close(descriptor)
    return descriptor


class Mux:
    """Creates the protocol of each connection that a listener accepts."""

    def __init__(
        self,
        *,
        loop: asyncio.AbstractEventLoop,
        http2: ProtocolServer | None,
        http1: ProtocolServer | None,
        tls: TlsServer | None = None,
        reserved_descriptors: int = RESERVED_BY_CLIENTS,
        next_descriptor: Callable[[], int] = next_descriptor,
        first_bytes_seconds: float = FIRST_BYTES_SECONDS,
        log: logging.Logger | None = None,
    ) -> None:
        self._log = log
        self._loop = loop
        self._http2 = http2
        self._http1 = http1
        self._tls = tls
        self._limit = descriptor_limit(reserved_descriptors)
        self._next_descriptor = next_descriptor
        self._first_bytes_seconds = first_bytes_seconds
        self.undecided: set[FirstBytes] = set()
        self.refused_count = 0

    def connection(self, secure: Mux | None = None) -> asyncio.Protocol:
        """Return the protocol of a connection that was just accepted. `secure` is the mux with TLS of the same port."""
        if self._next_descriptor() >= self._limit:
            return self._turn_away()
        return FirstBytes(self, secure) if self._tls is None else self.tls_connection()

    def tls_connection(self) -> asyncio.Protocol:
        """Return the protocol of a connection that is within the limit and begins with TLS."""
        assert self._tls is not None
        return self._tls.connection(lambda: FirstBytes(self))

    def _turn_away(self) -> asyncio.Protocol:
        if self._log is not None and not self.refused_count:
            log_warn(
                self._log,
                "too many open files; new connections are closed until others end",
                limit=resource.getrlimit(resource.RLIMIT_NOFILE)[0],
                advice="raise the hard limit of open files (ulimit -Hn, LimitNOFILE=) and restart",
            )
        self.refused_count += 1
        return _Refused()

    def connection_count(self) -> int:
        """Return the number of open connections of all protocols."""
        counts = [server.connection_count() for server in (self._http2, self._http1) if server is not None]
        handshakes = len(self._tls.unfinished) if self._tls is not None else 0
        return handshakes + len(self.undecided) + sum(counts)

    def choose(self, seen: bytes) -> asyncio.Protocol | None:
        """Return the protocol for a connection that began with `seen`, or None if more bytes are needed."""
        start = seen[: len(PREFACE)]
        if not PREFACE.startswith(start):
            return self._http1.connection() if self._http1 is not None else _Refused()
        if len(start) < len(PREFACE):
            return None
        return self._http2.connection() if self._http2 is not None else _Refused()

    def start_timer(self, connection: FirstBytes) -> asyncio.TimerHandle:
        """Return the timer that closes the connection if its protocol is not known in time."""
        return self._loop.call_later(self._first_bytes_seconds, connection.give_up)

    def close(self) -> None:
        """Close the connections whose protocol is not known yet."""
        if self._tls is not None:
            self._tls.close()
        for connection in sorted(self.undecided, key=id):
            connection.give_up()


class FirstBytes(asyncio.Protocol):
    """A connection whose protocol is not known yet."""

    def __init__(self, mux: Mux, secure: Mux | None = None) -> None:
        self._mux = mux
        self._secure = secure
        self._seen = b""
        self._transport: asyncio.Transport | None = None
        self._timer: asyncio.TimerHandle | None = None

    def connection_made(self, transport: asyncio.BaseTransport) -> None:
        self._transport = transport  # type: ignore[assignment]
        self._mux.undecided.add(self)
        self._timer = self._mux.start_timer(self)

    def data_received(self, data: bytes) -> None:
        assert self._transport is not None
        self._seen += data
        protocol: asyncio.Protocol | None
        if self._secure is not None and self._seen.startswith(TLS_HANDSHAKE):
            protocol = self._secure.tls_connection()
        else:
            protocol = self._mux.choose(self._seen)
        if protocol is None:
            return
        self._leave()
        self._transport.set_protocol(protocol)
        protocol.connection_made(self._transport)
        protocol.data_received(self._seen)

    def eof_received(self) -> bool:
        return False

    def connection_lost(self, exc: BaseException | None) -> None:
        self._leave()

    def give_up(self) -> None:
        """Close the connection: its protocol did not become known in time."""
        if self._transport is not None:
            self._transport.abort()

    def _leave(self) -> None:
        self._mux.undecided.discard(self)
        if self._timer is not None:
            self._timer.cancel()
            self._timer = None


class _Refused(asyncio.Protocol):
    """A connection that is closed at once: over the limit, or of a protocol that is not served."""

    def connection_made(self, transport: asyncio.BaseTransport) -> None:
        transport.close()
