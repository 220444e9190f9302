"""A port that passes each connection on to another one, and delays all bytes. It needs no rights, unlike netem.

It sleeps in threads, because the timers of an event loop are only exact to a millisecond.
"""

import queue
import socket
import threading
import time
from collections.abc import Callable, Iterator
from contextlib import contextmanager, suppress
from typing import Final

HOST: Final = "127.0.0.1"
READ_BYTES: Final = 1 << 16


@contextmanager
def relay(port: int, seconds: float) -> Iterator[int]:
    """Yield a port that leads to `port`, with this delay in each direction. Its connections end with their members."""

    def accept() -> None:
        while True:
            near, _ = listener.accept()
            _start(_connect, near, port, seconds)

    with socket.create_server((HOST, 0)) as listener:
        _start(accept)
        try:
            yield listener.getsockname()[1]
        finally:
            listener.shutdown(socket.SHUT_RDWR)  # closing alone would not end the call of accept


def _connect(near: socket.socket, port: int, seconds: float) -> None:
    with near, socket.create_connection((HOST, port)) as far:
        back = _start(_carry, far, near, seconds)
        _carry(near, far, seconds)
        back.join()


def _carry(source: socket.socket, target: socket.socket, seconds: float) -> None:
    under_way: queue.SimpleQueue[tuple[float, bytes]] = queue.SimpleQueue()

    def receive() -> None:
        with suppress(OSError):
            while data := source.recv(READ_BYTES):
                under_way.put((time.monotonic() + seconds, data))
        under_way.put((0.0, b""))

    _start(receive)
    with suppress(OSError):
        target.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        while (piece := under_way.get())[1]:
            time.sleep(max(piece[0] - time.monotonic(), 0.0))
            target.sendall(piece[1])
    with suppress(OSError):
        target.shutdown(socket.SHUT_RDWR)


def _start(work: Callable[..., None], *arguments: object) -> threading.Thread:
    def run() -> None:
        with suppress(OSError):  # a member is not there yet, or has ended
            work(*arguments)

    thread = threading.Thread(target=run, daemon=True)
    thread.start()
    return thread
