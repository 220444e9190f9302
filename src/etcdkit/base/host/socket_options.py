"""The options of sockets that not every system has, each with a fallback. The rules are those of `system`.

They are apart from it because each start of etcdctl needs them, and nothing else of that module.
"""

import socket
import sys
from contextlib import suppress
from typing import Final

_IS_LINUX: Final = sys.platform == "linux"
_TCP_KEEPIDLE: Final = 4
_TCP_KEEPINTVL: Final = 5
_TCP_USER_TIMEOUT: Final = 18
_TCP_NOTSENT_LOWAT: Final = 25 if _IS_LINUX else getattr(socket, "TCP_NOTSENT_LOWAT", None)


def tune_socket(sock: socket.socket, level: int, option: int, value: int) -> None:
    """Set an option that the socket also works without."""
    with suppress(OSError):
        sock.setsockopt(level, option, value)


def set_keepalive(sock: socket.socket, seconds: int) -> None:
    """Send TCP keep-alive probes after this idle time, and at this interval. The fallback keeps the system's times."""
    tune_socket(sock, socket.SOL_SOCKET, socket.SO_KEEPALIVE, 1)
    if _IS_LINUX:
        tune_socket(sock, socket.IPPROTO_TCP, _TCP_KEEPIDLE, seconds)
        tune_socket(sock, socket.IPPROTO_TCP, _TCP_KEEPINTVL, seconds)


def set_user_timeout(sock: socket.socket, milliseconds: int) -> None:
    """Close the connection if sent data is not acknowledged in this time. The fallback keeps the system's time."""
    if _IS_LINUX:
        tune_socket(sock, socket.IPPROTO_TCP, _TCP_USER_TIMEOUT, milliseconds)


def limit_unsent_bytes(sock: socket.socket, size_bytes: int) -> None:
    """Let the kernel hold about so much data that it has not sent yet. The fallback keeps the system's limit."""
    if _TCP_NOTSENT_LOWAT is not None:
        tune_socket(sock, socket.IPPROTO_TCP, _TCP_NOTSENT_LOWAT, size_bytes)
