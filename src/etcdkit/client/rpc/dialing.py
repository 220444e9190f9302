"""The settings of a client's connections: time limit, TLS, pings. Both clients use them for every endpoint."""

# TLS loads OpenSSL.
__lazy_modules__ = ["etcdkit.client.tls", "ssl"]

import ssl
from typing import Final

from etcdkit.client.rpc.endpoint import Endpoint
from etcdkit.client.tls import default_context
from etcdkit.transport.grpc.keepalive import Keepalive

DIAL_SECONDS_DEFAULT: Final = 2.0
# For one attempt to connect, as in gRPC. Endpoints are dialled side by side, so a silent one costs nothing; and a busy
# member would never catch up if clients gave up their TLS handshakes early and began new ones.
DIAL_SECONDS: Final = 20.0
# How long a ping is waited for if the last call had no answer.
ANSWER_SECONDS: Final = 1.0


class Dialing:
    """`server_name`: the name in the servers' certificates, if it is not the endpoint's host."""

    __slots__ = ("seconds_max", "server_name", "keepalive", "response_bytes_max", "_ssl_context")

    def __init__(
        self,
        seconds_max: float,
        *,
        ssl_context: ssl.SSLContext | None = None,
        server_name: str = "",
        keepalive: Keepalive | None = None,
        response_bytes_max: int | None = None,
    ) -> None:
        self.seconds_max = seconds_max
        self.server_name = server_name
        self.keepalive = keepalive
        self.response_bytes_max = response_bytes_max
        self._ssl_context = ssl_context

    def ssl_context(self, endpoint: Endpoint) -> ssl.SSLContext | None:
        """Return the TLS settings for an endpoint, or None if it is connected without TLS."""
        if not endpoint.uses_tls(self._ssl_context is not None):
            return None
        if self._ssl_context is not None:
            return self._ssl_context
        return default_context()
