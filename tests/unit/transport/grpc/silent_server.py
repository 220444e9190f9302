"""A server that accepts connections, says what it is told to, and then nothing more."""

import contextlib
import socket
import threading
from collections.abc import Iterator
from typing import Final

# An empty SETTINGS frame: what an HTTP/2 server begins with.
SETTINGS: Final = b"\0\0\0\4\0\0\0\0\0"


@contextlib.contextmanager
def silent_server(words: bytes) -> Iterator[str]:
    """Yield its address."""
    accepted: list[socket.socket] = []

    def accept() -> None:
        with contextlib.suppress(OSError):  # The test is over.
            while True:
                accepted.append(listening.accept()[0])
                accepted[-1].sendall(words)

    with socket.create_server(("127.0.0.1", 0)) as listening:
        thread = threading.Thread(target=accept)
        thread.start()
        try:
            yield f"127.0.0.1:{listening.getsockname()[1]}"
        finally:
            listening.shutdown(socket.SHUT_RDWR)
            thread.join()
            for connection in accepted:
                connection.close()
