"""What a member's ports show without a login: metrics, clock, certificate, flags, and whether they serve keys."""

import asyncio
import json
import re
import socket
import ssl
import time
from email.utils import parsedate_to_datetime
from http import HTTPStatus
from typing import Final

from etcdkit.admin.backup.v2_keys import KEYS_PATH, lists_keys
from etcdkit.admin.http import NoResponse
from etcdkit.admin.member_metrics import fetch_metrics, fetch_page, parse_metrics
from etcdkit.base.certificates.x509 import read_der
from etcdkit.base.errors import EtcdError, PermissionDenied, UserEmpty, UserNotFound
from etcdkit.base.go.urls import is_local, split_host_port
from etcdkit.client.rpc.aio import AsyncRpcClient
from etcdkit.client.rpc.endpoint import Endpoint
from etcdkit.transport.dial.context import make_context

# The header Date has whole seconds, and a server may keep one for a second.
DATE_AGE_SECONDS_MAX: Final = 2.0
_WAIT_REASON: Final = re.compile(r"does not serve clients yet: (.{1,2000})")
_RETENTION_FLAG: Final = re.compile(r"-auto-compaction-retention[= ][0.]*[1-9]")


def read_metrics(
    endpoint: str, context: ssl.SSLContext | None, seconds: float
) -> tuple[dict[str, dict[str, float]], tuple[float, float] | None]:
    """Return the metrics, and the least and the most by which the member's clock is ahead. Raise NoMetrics."""
    before = time.time()
    response = fetch_metrics(endpoint, context, seconds=seconds)
    after = time.time()
    try:
        date = parsedate_to_datetime(response.headers["date"]).timestamp()
    except KeyError, ValueError:
        return parse_metrics(response.body), None
    return parse_metrics(response.body), (date - after, date + DATE_AGE_SECONDS_MAX - before)


def read_wait_reason(endpoint: str, context: ssl.SSLContext | None, seconds: float) -> str:
    """Return why a member's start waits for its peers; nothing if it does not say."""
    try:
        page = fetch_page(endpoint, "/readyz", context, seconds=seconds).body
    except NoResponse, OSError:
        return ""
    found = _WAIT_REASON.search(page.decode(errors="replace"))
    return found[1] if found else ""


def read_expiry(url: str, seconds: float) -> int:
    """Return when the certificate that a port shows expires, trusted or not. Raise OSError, ValueError."""
    endpoint = Endpoint(url)
    if endpoint.network != "tcp":
        raise ValueError("it is on a unix socket")
    host, port = split_host_port(endpoint.shown)
    with (
        socket.create_connection((host, int(port)), seconds) as plain,
        make_context(None, verify=False).wrap_socket(plain, server_hostname=host) as secure,
    ):
        certificate = read_der(secure.getpeercert(binary_form=True) or b"")
    if certificate is None:
        raise ValueError("its date cannot be read")
    return certificate.expiry


def has_retention_flag(endpoint: str, context: ssl.SSLContext | None, seconds: float) -> bool:
    """Return whether the member shows a command line that turns automatic compaction on."""
    try:
        words = json.loads(fetch_page(endpoint, "/debug/vars", context, seconds=seconds).body)["cmdline"]
        return bool(_RETENTION_FLAG.search(" ".join(words)))
    except NoResponse, OSError, ValueError, LookupError, TypeError:
        return False


def is_peer_port_open(url: str, seconds: float) -> bool:
    """Return whether a peer port beyond loopback answers without a certificate, and its network is not trusted.

    A port that is out of reach counts as closed: that is what a firewall does.
    """
    if is_local(url):
        return False
    try:
        answer = fetch_page(url, "/trusted-network", make_context(None, verify=False), seconds=seconds)
    except NoResponse, OSError:
        return False
    return answer.status == HTTPStatus.NOT_FOUND or answer.body == b"false"  # upstream has no such page


async def find_open_apis(url: str, seconds: float, *, uses_tls: bool, is_peer: bool) -> tuple[bool, bool]:
    """Return whether a client without a password and a certificate may read v3 keys, and whether it gets v2 keys.

    Raise ConnectionError if the port neither serves nor refuses it. The server is not verified: send it no secret.
    """
    # Go's peer port begins TLS twice for gRPC, so no request arrives.
    may_be_silent, has_v2_keys = is_peer and uses_tls, False
    try:
        context = make_context(None, verify=False) if uses_tls else None
        has_v2_keys = lists_keys(await asyncio.to_thread(fetch_page, url, KEYS_PATH, context, seconds=seconds))
    except TimeoutError:
        raise ConnectionError("no answer in time") from None
    except NoResponse as error:
        if str(error).startswith("dial "):
            raise ConnectionError(str(error)) from None
        may_be_silent = may_be_silent or uses_tls  # It wants a certificate.
    context = make_context(None, verify=False) if uses_tls else None
    async with AsyncRpcClient([url], dial_timeout=seconds, command_timeout=seconds, ssl_context=context) as client:
        try:
            await client.kv.get(b"\0", count_only=True, serializable=True)
        except EtcdError as error:
            if may_be_silent or error.code == PermissionDenied.code or isinstance(error, UserEmpty | UserNotFound):
                return False, has_v2_keys
            raise ConnectionError(str(error)) from None
    return True, has_v2_keys
