"""Reads a member's /metrics."""

# Only https needs them.
__lazy_modules__ = ["etcdkit.client.tls", "ssl"]

import re
import ssl
from math import inf
from time import monotonic
from typing import Final

from etcdkit.admin.http import HttpMessage, Limits, NoResponse, exchange
from etcdkit.base.go.urls import Url
from etcdkit.client.rpc.endpoint import Endpoint
from etcdkit.client.tls import default_context
from etcdkit.transport.http1.request_head import HttpAnswer

METRIC: Final = "process_resident_memory_bytes"
# The name, the value of the last label if there is one, and the number.
_SAMPLE: Final = re.compile(r'(\w+)(?:\{.*="((?:[^"\\]|\\.)*)"\})? (-?[0-9]+(?:\.[0-9]+)?(?:e[-+]?[0-9]{1,2})?)')


class NoMetrics(Exception):
    """The member did not tell it; the text is etcdctl's."""


def read_resident_bytes(text: str, context: ssl.SSLContext | None, *, seconds: float) -> float:
    """Ask the endpoint `text`; wait for `seconds` at most. Raise NoMetrics."""
    found = parse_metrics(fetch_metrics(text, context, seconds=seconds).body).get(METRIC, {}).get("")
    if found is None:
        raise NoMetrics(f"could not find: {METRIC}")
    return found


def parse_metrics(body: bytes) -> dict[str, dict[str, float]]:
    """Return the finite numbers by name, then by the value of their last label; by "" if they have none."""
    metrics: dict[str, dict[str, float]] = {}
    for line in body.decode("utf-8", "replace").split("\n"):
        if sample := _SAMPLE.fullmatch(line):
            metrics.setdefault(sample[1], {})[sample[2] or ""] = float(sample[3])
    return metrics


def fetch_metrics(text: str, context: ssl.SSLContext | None, *, seconds: float) -> HttpAnswer:
    """Return the response of the endpoint `text`, also with an error status. Raise NoMetrics."""
    try:
        return fetch_page(text, "/metrics", context, seconds=seconds)
    except (NoResponse, TimeoutError) as error:
        raise NoMetrics(f"fetch error: {error}") from None


def fetch_page(text: str, path: str, context: ssl.SSLContext | None, *, seconds: float) -> HttpAnswer:
    """Return any page of the endpoint `text`. Raise NoResponse, TimeoutError."""
    endpoint = Endpoint(text)
    scheme = "https" if endpoint.uses_tls(context is not None) else "http"
    if endpoint.network == "unix":
        scheme = "unixs" if scheme == "https" else "unix"
    url = Url(scheme, endpoint.shown, "")
    until = monotonic() + seconds

    def tls(host: str) -> tuple[ssl.SSLContext, str]:
        return context or default_context(), host

    return exchange(url, HttpMessage("GET", path), limits=Limits(until, until, inf), tls=tls)
