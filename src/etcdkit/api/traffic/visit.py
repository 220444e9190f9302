"""A visit: one request of a client, from its arrival to its answer, in the terms that all APIs share."""

from typing import Final

# How a request has ended.
DONE: Final = "ok"
DENIED: Final = "denied"  # no user, a wrong password, or no permission
LIMITED: Final = "limited"  # too many requests
FAILED: Final = "failed"
UNCERTAIN: Final = "unknown"  # a write that may or may not be applied


class LoadRow:
    """The load of one client or one prefix."""

    def __init__(self) -> None:
        self.requests = 0
        self.writes = 0
        self.refused = 0
        self.bytes_received = 0
        self.bytes_sent = 0

    def add(self, other: LoadRow, times: int) -> None:
        self.requests += other.requests * times
        self.writes += other.writes * times
        self.refused += other.refused * times
        self.bytes_received += other.bytes_received * times
        self.bytes_sent += other.bytes_sent * times


class Allowance:
    """The times until which a client has used up its requests, its bytes, and the bytes of its small requests."""

    def __init__(self) -> None:
        self.requests_until = 0.0
        self.bytes_until = 0.0
        self.small_bytes_until = 0.0


class Visit:
    """Who asks for what. Each API has a subclass."""

    def __init__(self, method: str, weight: int) -> None:
        self.method = method
        self.weight = weight  # the number of requests that this one stands for in `top`; 0: it is not counted
        self.api = "grpc"
        self.peer = ""  # with the port
        self.username = b""  # Invariant: proven by a token, a password or a certificate, never only claimed.
        self.certificate = b""  # the common name
        self.is_small = False  # a short request that names single keys, see `limits`
        self.counted: LoadRow | None = None  # the request alone
        self.rows: list[LoadRow] | None = None  # in which it is counted
        self.allowance: Allowance | None = None  # which pays for its answer

    def count(self) -> None:
        """Count the request in `top`, with its weight. Events and ended leases have no request."""

    @property
    def name(self) -> bytes:
        return self.username or self.certificate

    @property
    def address(self) -> str:
        """The client's IP address, the same in all APIs; `unix` for a unix socket."""
        host, _, port = self.peer.rpartition(":")
        return host.strip("[]").removeprefix("::ffff:") if host and port.isdigit() else "unix"
