"""The name that a server on a unix socket has in its TLS certificate."""


def certificate_name(path: str) -> str:
    """Return the name that the certificate must have for the socket at `path`: its file name, up to a colon.

    Go splits `localhost:1` as if it were an address, and `unix://localhost:1` is how sockets are named there.
    """
    return path.rpartition("/")[2].partition(":")[0]
