"""What a member's ports show without a login: metrics, clock, certificate, and whether they serve keys."""

from __future__ import annotations

import socket
import ssl
import time
from email.utils import parsedate_to_datetime
from typing import Final

from etcdkit.admin.member_metrics import fetch_metrics, parse_metrics
from etcdkit.base.certificate_expiry import find_expiry
from etcdkit.base.errors import EtcdError
from etcdkit.client.rpc.aio import AsyncRpcClient
from etcdkit.client.rpc.endpoint import Endpoint
from etcdkit.embed.settings.urls import split_host_port

# The header Date has whole seconds, and a server may keep one for a second.
DATE_AGE_SECONDS_MAX: Final = 2.0


def read_metrics(
    endpoint: str, context: ssl.SSLContext | None, seconds: float
) -> tuple[dict[str, dict[str, float]], tuple[float, float] | None]:
    """Return the metrics, and the least and the most by which the member's clock is ahead. Raise NoMetrics."""
    before = time.time()
    response = fetch_metrics(endpoint, context, seconds=seconds)
    after = time.time()
    try:
        date = parsedate_to_datetime(response.headers["date"]).timestamp()
    except (KeyError, ValueError):
        return parse_metrics(response.body), None
    return parse_metrics(response.body), (date - after, date + DATE_AGE_SECONDS_MAX - before)


def read_expiry(url: str, seconds: float) -> int:
    """Return when the certificate that a port shows expires, trusted or not. Raise OSError, ValueError."""
    endpoint = Endpoint(url)
    if endpoint.network != "tcp":
        raise ValueError("it is on a unix socket")
    host, port = split_host_port(endpoint.shown)
    with (
        socket.create_connection((host, int(port)), seconds) as plain,
        _anonymous_context().wrap_socket(plain, server_hostname=host) as secure,
    ):
        expiry = find_expiry(secure.getpeercert(binary_form=True) or b"")
    if expiry is None:
        raise ValueError("its date cannot be read")
    return expiry


async def is_open(url: str, seconds: float, *, uses_tls: bool) -> bool:
    """Return whether a client without a password and without a certificate may read keys."""
    context = _anonymous_context() if uses_tls else None
    async with AsyncRpcClient([url], dial_timeout=seconds, command_timeout=seconds, ssl_context=context) as client:
        try:
            await client.kv.get(b"\0", count_only=True, serializable=True)
        except EtcdError:
            return False
    return True


def _anonymous_context() -> ssl.SSLContext:
    """It verifies nothing, so no secret may be sent with it."""
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    context.check_hostname = False
    context.verify_mode = ssl.CERT_NONE
    return context
