"""Looks host names up. `host_names` does that for an event loop, and `grpc.dial` for the blocking client."""

import socket
from typing import Any


def find_places(host: str, port: int | str | None) -> list[tuple[int, Any]]:
    """Return family and socket address of each address of a host. Block. Raise OSError; UnicodeError for a..b."""
    found = socket.getaddrinfo(host, port, type=socket.SOCK_STREAM)
    return list(dict.fromkeys((family, place) for family, _, _, _, place in found))
