"""Warns that a snapshot lacks the keys of the v2 API: a member keeps them outside of its database."""

from __future__ import annotations

import json
import ssl
import time
from http import HTTPStatus
from typing import Final

from etcdkit.admin.access import AdminLog, ClusterAccess
from etcdkit.admin.advice import HOW_TO_SAVE
from etcdkit.admin.http import HttpMessage, Limits, NoResponse, exchange
from etcdkit.client.rpc.endpoint import Endpoint
from etcdkit.embed.settings.urls import Url

# The snapshot is saved already, so the question must not delay the command for long.
ANSWER_SECONDS: Final = 5.0


def warn_of_v2_keys(access: ClusterAccess, log: AdminLog, endpoint: str) -> None:
    """Warn if the member lists v2 keys. One that does not serve the v2 API cannot be asked."""
    deadline = time.monotonic() + ANSWER_SECONDS
    context = access.make_ssl_context()
    try:
        answer = exchange(
            _url_of(Endpoint(endpoint), has_tls=context is not None),
            HttpMessage("GET", "/v2/keys/"),
            limits=Limits(deadline, deadline, deadline),
            tls=lambda host: (context or ssl.create_default_context(), host),
        )
        if answer.status == HTTPStatus.UNAUTHORIZED:
            log.warn(f"{endpoint} has users of the v2 API, and perhaps keys; {HOW_TO_SAVE}")
        elif answer.status == HTTPStatus.OK and json.loads(answer.body)["node"].get("nodes"):
            log.warn(f"{endpoint} has keys of the v2 API; {HOW_TO_SAVE}")
    except (NoResponse, OSError, ValueError, LookupError, TypeError, AttributeError):
        return  # A proxy, or another program that is no v2 API.


def _url_of(endpoint: Endpoint, *, has_tls: bool) -> Url:
    scheme = "unix" if endpoint.network == "unix" else "http"
    return Url(scheme + "s" if endpoint.uses_tls(has_tls) else scheme, endpoint.shown, "")
