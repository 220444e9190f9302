"""Resident memory of a member, as its /metrics tells it."""

from __future__ import annotations

from math import inf
from time import monotonic
from typing import TYPE_CHECKING, Final

from etcdkit.cli.common.http import HttpMessage, Limits, NoResponse, exchange
from etcdkit.client.rpc.endpoint import Endpoint
from etcdkit.embed.settings.urls import Url

if TYPE_CHECKING:
    import ssl

METRIC: Final = "process_resident_memory_bytes"


class MemoryUnknown(Exception):
    """The member did not tell it; the text is etcdctl's."""


def read_resident_bytes(text: str, context: ssl.SSLContext | None, *, seconds: float) -> float:
    """Ask the endpoint `text`; wait for `seconds` at most. Raise MemoryUnknown."""
    endpoint = Endpoint(text)
    scheme = "https" if endpoint.uses_tls(context is not None) else "http"
    if endpoint.network == "unix":
        scheme = "unixs" if scheme == "https" else "unix"
    url = Url(scheme, endpoint.shown, "")
    until = monotonic() + seconds

    def tls(host: str) -> tuple[ssl.SSLContext, str]:
        from etcdkit.client.tls import default_context

        chosen = context or default_context()
        chosen.set_alpn_protocols(["http/1.1"])  # gRPC clients share the context, and choose HTTP/2 at each connect
        return chosen, host

    try:
        answer = exchange(url, HttpMessage("GET", "/metrics"), limits=Limits(until, until, inf), tls=tls)
    except (NoResponse, TimeoutError) as error:
        raise MemoryUnknown(f"fetch error: {error}") from None
    for line in answer.body.decode("utf-8", "replace").split("\n"):
        if line.startswith(METRIC + " "):
            return float(line.split()[1])
    raise MemoryUnknown(f"could not find: {METRIC}")
