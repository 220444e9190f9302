"""Warns that a snapshot lacks the keys of the v2 API: a member keeps them outside of its database."""

from __future__ import annotations

import json
from http import HTTPStatus
from typing import Final

from etcdkit.admin.access import AdminLog, ClusterAccess
from etcdkit.admin.advice import HOW_TO_SAVE
from etcdkit.admin.http import NoResponse
from etcdkit.admin.member_metrics import fetch_page

# The snapshot is saved already, so the question must not delay the command for long.
ANSWER_SECONDS: Final = 5.0


def warn_of_v2_keys(access: ClusterAccess, log: AdminLog, endpoint: str) -> None:
    """Warn if the member lists v2 keys. One that does not serve the v2 API cannot be asked."""
    context = access.make_ssl_context()
    try:
        answer = fetch_page(endpoint, "/v2/keys/", context, seconds=ANSWER_SECONDS)
        if answer.status == HTTPStatus.UNAUTHORIZED:
            log.warn(f"{endpoint} has users of the v2 API, and perhaps keys; {HOW_TO_SAVE}")
        elif answer.status == HTTPStatus.OK and json.loads(answer.body)["node"].get("nodes"):
            log.warn(f"{endpoint} has keys of the v2 API; {HOW_TO_SAVE}")
    except (NoResponse, OSError, ValueError, LookupError, TypeError, AttributeError):
        return  # A proxy, or another program that is no v2 API.
