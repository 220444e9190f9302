"""Warns that a snapshot lacks the keys of the v2 API: a member keeps them outside of its database."""

from __future__ import annotations

import json
from http import HTTPStatus
from typing import Final

from etcdkit.admin.access import AdminLog, ClusterAccess
from etcdkit.admin.advice import HOW_TO_SAVE
from etcdkit.admin.http import NoResponse
from etcdkit.admin.member_metrics import fetch_page
from etcdkit.transport.http1.request_head import HttpAnswer

# The snapshot is saved already, so the question must not delay the command for long.
ANSWER_SECONDS: Final = 5.0
KEYS_PATH: Final = "/v2/keys/"


def warn_of_v2_keys(access: ClusterAccess, log: AdminLog, endpoint: str) -> None:
    """Warn if the member lists v2 keys. One that does not serve the v2 API cannot be asked."""
    try:
        answer = fetch_page(endpoint, KEYS_PATH, access.ssl_context(), seconds=ANSWER_SECONDS)
    except (NoResponse, OSError):
        return
    if answer.status == HTTPStatus.UNAUTHORIZED:
        log.warn(f"{endpoint} has users of the v2 API, and perhaps keys; {HOW_TO_SAVE}")
    elif lists_keys(answer):
        log.warn(f"{endpoint} has keys of the v2 API; {HOW_TO_SAVE}")


def lists_keys(answer: HttpAnswer) -> bool:
    """Return whether the answer for KEYS_PATH has keys."""
    try:
        return answer.status == HTTPStatus.OK and bool(json.loads(answer.body)["node"].get("nodes"))
    except (ValueError, LookupError, TypeError, AttributeError):
        return False  # A proxy, or another program that is no v2 API.
