"""A loopback address that drops packets, as a firewall does."""

import socket
from contextlib import contextmanager


@contextmanager
def dropping(host="127.0.0.1", port=0):
    """Yield the port. Linux drops new connections while the queue of a listener is full."""
    with socket.create_server((host, port), backlog=0) as listener, socket.create_connection(listener.getsockname()):
        yield listener.getsockname()[1]
