"""Free ports of this machine for members that tests start.

They are below 32768, where the kernel picks no port for outgoing connections: a member that is killed and started again
finds its port free. Each process takes them from a block of its own, so tests that run at the same time get different
ones. Another program may take one before the member does; then the start is tried again with new ones.
"""

import os
import socket
import threading
from collections.abc import Iterator
from random import SystemRandom
from typing import Final

HOST: Final = "127.0.0.1"
_FIRST: Final = 12_000
_LAST: Final = 32_000
# Enough for the ports that a few tests use together, and for 200 processes.
_BLOCK_PORTS: Final = 100

_lock = threading.Lock()
# By process id: a forked process needs a block of its own.
_ports: dict[int, Iterator[int]] = {}


def free_port() -> int:
    """Return a port on which no program listens."""
    with _lock:
        return next(_ports.setdefault(os.getpid(), _free_ports()))


def _free_ports() -> Iterator[int]:
    """Yield the free ports of one block after the other. A process owns the block whose first port it has bound."""
    chance = SystemRandom()  # tests may seed the module's own numbers
    while True:
        first = chance.randrange(_FIRST, _LAST, _BLOCK_PORTS)
        with socket.socket() as claim:
            if _can_bind(claim, first):
                yield from filter(_is_free, range(first + 1, first + _BLOCK_PORTS))


def _is_free(port: int) -> bool:
    with socket.socket() as probe:
        probe.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
        return _can_bind(probe, port)


def _can_bind(probe: socket.socket, port: int) -> bool:
    try:
        probe.bind((HOST, port))
    except OSError:
        return False
    return True
