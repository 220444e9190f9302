"""Finds out whether a backup lacks keys of the v2 API.

Only an etcdkit member puts them into its snapshots, and no incremental archive has them.
"""

from __future__ import annotations

import json
from http import HTTPStatus
from typing import Final

from etcdkit.admin.access import ClusterAccess
from etcdkit.admin.http import NoResponse
from etcdkit.admin.member_metrics import fetch_page
from etcdkit.transport.http1.request_head import HttpAnswer

# The v3 data is saved already, so the question must not delay the command for long.
ANSWER_SECONDS: Final = 5.0
KEYS_PATH: Final = "/v2/keys/"


def describe_missing_v2_keys(access: ClusterAccess, endpoint: str, backup: str) -> str | None:
    """Return what to report about a `backup` without v2 keys; None unless the member lists some.

    A 401 proves nothing: a cluster with v3 authentication gives it, too.
    """
    try:
        answer = fetch_page(endpoint, KEYS_PATH, access.ssl_context(), seconds=ANSWER_SECONDS)
    except (NoResponse, OSError):
        return None
    if not lists_keys(answer):
        return None
    return (
        f"the v3 data is saved, but {endpoint} has keys of the v2 API, which {backup} cannot have. Save them with "
        "`ETCDCTL_API=2 etcdctl backup`, or with a full snapshot of etcdkit 2.0 or later, and pass --allow-missing-v2"
    )


def lists_keys(answer: HttpAnswer) -> bool:
    """Return whether the answer for KEYS_PATH has keys."""
    try:
        return answer.status == HTTPStatus.OK and bool(json.loads(answer.body)["node"].get("nodes"))
    except (ValueError, LookupError, TypeError, AttributeError):
        return False  # A proxy, or another program that is no v2 API.
