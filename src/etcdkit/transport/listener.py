"""A listening socket: TCP on IPv4 and IPv6, `localhost`, all addresses, or a unix socket.

    listener = Listener("127.0.0.1", 2379, mux.connection, loop=loop)
    await listener.start()          # raises OSError
    listener.close()

Rules
  * Options that accepted sockets inherit (TCP_NODELAY, keepalive) are set on the listening socket: no system call per
    connection.
  * 0.0.0.0, [::] and an empty host all mean every address, IPv4 and IPv6 on one socket if the system can do that.
    `localhost` means its IPv4 address. Both as in Go.
  * The file of a unix socket is removed before use, if one was left behind, and after. Go removes any file of that
    name; this removes only sockets: a mistyped flag must not cost data. A file that another program has put in its
    place meanwhile stays.
  * If the address is not available, the OSError has the text of Go's net package, which names the address:
        listen tcp 127.0.0.1:2379: bind: address already in use
"""

import asyncio
import contextlib
import logging
import os
import socket
import stat
from typing import Final

from etcdkit.base.disk.umask import inherited_umask
from etcdkit.base.host import socket_options
from etcdkit.transport.acceptor import Acceptor, Factory
from etcdkit.transport.dial.lookup import find_places

# The kernel lowers it to net.core.somaxconn, which is what Go asks for.
BACKLOG: Final = 65_535
# etcd's keepalive listener: a client that vanished without closing is noticed in a minute or two.
TCP_KEEPALIVE_SECONDS: Final = 30
EVERYWHERE: Final = ("", "0.0.0.0", "::")
# The system silently takes a larger port modulo 65536.
PORT_MAX: Final = 65_535


class Listener:
    """One address on which connections are accepted."""

    def __init__(
        self,
        host: str,
        port: int,
        factory: Factory,
        *,
        loop: asyncio.AbstractEventLoop,
        unix_path: str = "",
        reuse_port: bool = False,
        reuse_address: bool = True,
        backlog: int = BACKLOG,
        log: logging.Logger | None = None,
    ) -> None:
        self._host = host
        self._port = port
        self._factory = factory
        self._loop = loop
        self._unix_path = unix_path
        self._reuse_port = reuse_port
        self._reuse_address = reuse_address
        self._backlog = backlog
        self._log = log
        self._acceptor: Acceptor | None = None
        self._sock: socket.socket | None = None
        self._file: tuple[int, int] | None = None  # Device and inode of our socket's file.

    async def start(self) -> None:
        """Bind and accept. Raises OSError if the address is in use or does not belong to this machine."""
        self.bind()
        assert self._sock is not None
        if self._acceptor is None:
            self._acceptor = Acceptor(self._sock, self._factory, loop=self._loop, log=self._log)

    def bind(self) -> None:
        """Bind the address without accepting yet, so that an address in use is reported early."""
        if self._sock is not None:
            return
        self._sock = self._unix_socket() if self._unix_path else self._tcp_socket()
        self._sock.setblocking(False)

    @property
    def port(self) -> int:
        """The actual port, also if port 0 was requested."""
        assert self._sock is not None
        return 0 if self._unix_path else int(self._sock.getsockname()[1])

    def pause(self) -> None:
        """Stop accepting until the next `start`; the address stays bound."""
        if self._acceptor is not None:
            self._acceptor.close()
            self._acceptor = None

    def drain(self) -> None:
        """As `close`, but first accept the connections in the kernel's queue: closing would reset them."""
        if self._acceptor is not None:
            self._acceptor.drain(self._backlog)
            self._acceptor = None
        self.close()

    def close(self) -> None:
        """Stop accepting; open connections stay."""
        if self._acceptor is not None:
            self._acceptor.close()
        if self._sock is not None:
            self._sock.close()
        self._acceptor = self._sock = None
        ours, self._file = self._file, None
        with contextlib.suppress(FileNotFoundError):
            if ours is not None and _identify(self._unix_path) == ours:
                os.unlink(self._unix_path)

    def _unix_socket(self) -> socket.socket:
        path = self._unix_path
        try:
            if stat.S_ISSOCK(os.lstat(path).st_mode):
                os.unlink(path)
        except FileNotFoundError:
            pass
        except OSError as error:
            raise OSError(f"remove {path}: {_reason(error)}") from None
        sock = socket.socket(socket.AF_UNIX, socket.SOCK_STREAM)
        try:
            with inherited_umask():
                sock.bind(path)
            self._file = _identify(path)
            sock.listen(self._backlog)
        except OSError as error:
            sock.close()
            raise OSError(f"listen unix {path}: bind: {_reason(error)}") from None
        return sock

    def _tcp_socket(self) -> socket.socket:
        if self._port > PORT_MAX:
            raise OSError(f"listen tcp: address {self._port}: invalid port")
        family, address = self._resolve()
        try:
            return self._listen(family, address)
        except OSError as error:
            host = "0.0.0.0" if self._is_everywhere else f"[{address[0]}]" if family == socket.AF_INET6 else address[0]
            raise OSError(f"listen tcp {host}:{self._port}: bind: {_reason(error)}") from None

    def _listen(self, family: socket.AddressFamily, address: tuple[str, int]) -> socket.socket:
        sock = socket.socket(family, socket.SOCK_STREAM)
        try:
            if self._reuse_address:
                sock.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
            if self._reuse_port:
                sock.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEPORT, 1)
            if family == socket.AF_INET6:
                sock.setsockopt(socket.IPPROTO_IPV6, socket.IPV6_V6ONLY, 0 if self._is_everywhere else 1)
            # Not optional: libuv sets it, too, and drops each connection for which that fails.
            sock.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
            socket_options.set_keepalive(sock, TCP_KEEPALIVE_SECONDS)
            sock.bind(address)
            sock.listen(self._backlog)
        except OSError:
            sock.close()
            raise
        return sock

    @property
    def _is_everywhere(self) -> bool:
        return self._host in EVERYWHERE

    def _resolve(self) -> tuple[socket.AddressFamily, tuple[str, int]]:
        if self._is_everywhere:
            if socket.has_dualstack_ipv6():
                return socket.AF_INET6, ("::", self._port)
            return socket.AF_INET, ("0.0.0.0", self._port)
        # Go listens on the IPv4 address of a name that has both kinds.
        family, address = min(find_places(self._host, self._port), key=lambda place: place[0] != socket.AF_INET)
        return family, (str(address[0]), int(address[1]))


def _identify(path: str) -> tuple[int, int]:
    found = os.lstat(path)
    return found.st_dev, found.st_ino


def _reason(error: OSError) -> str:
    """Return the system's error text in lower case, as in Go."""
    return (error.strerror or str(error)).lower()
