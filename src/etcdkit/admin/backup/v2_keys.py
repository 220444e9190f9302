"""Finds out whether a backup lacks keys or users of the v2 API.

Only an etcdkit member puts them into its snapshots, or marks there that it withholds them. No incremental archive has
them, which matters only while the member serves the v2 API. An etcdkit member tells in a metric whether it has any.
A member without that metric, like upstream, must be asked through the v2 API:

    /v2/auth/enable    If authentication is on, there are users. A 401 proves nothing: v3 authentication gives it, too.
    /v2/keys/          lists all keys and directories of the top level, except the hidden ones (`_name`)
    the last events    They name hidden keys, too. If older events are gone, nothing tells whether there are any.
"""

import json
from collections.abc import Iterator
from http import HTTPStatus
from pathlib import Path
from time import monotonic
from typing import Final, NamedTuple
from urllib.parse import quote

from etcdkit.admin.access import ClusterAccess
from etcdkit.admin.http import NoResponse
from etcdkit.admin.member_metrics import fetch_page, parse_metrics
from etcdkit.storage.bolt.v2_trailer import has_trailer, lacks_withheld_store
from etcdkit.transport.http1.request_head import HttpAnswer

# The v3 data is saved already, so the questions must not delay the command for long.
ANSWER_SECONDS: Final = 5.0
# A member sends a past event at once. If there is none, it waits for the next one.
EVENT_SECONDS: Final = 1.0
# Upstream keeps so many.
EVENTS_KEPT: Final = 1000
KEYS_PATH: Final = "/v2/keys/"
IN_USE_METRIC: Final = "etcdkit_v2_in_use"


class MissingV2(NamedTuple):
    """What to report. A backup fails only if the loss is certain."""

    text: str
    is_certain: bool


def find_missing_v2(access: ClusterAccess, endpoint: str, path: Path, backup: str) -> MissingV2 | None:
    """Return what to report about the `backup` at `path`; None without a sign that it lacks v2 keys. Raise OSError."""
    if has_trailer(path):
        return None
    is_withheld = lacks_withheld_store(path)
    try:
        has_content = is_withheld or _Member(access, endpoint).has_content()
    except NoResponse, OSError, ValueError, LookupError, TypeError, AttributeError:
        return None  # A proxy, or another program that is no v2 API.
    if has_content is False:
        return None
    what = "has keys of the v2 API, or its users" if has_content else "may have hidden keys of the v2 API (`_name`)"
    text = (
        f"the v3 data is saved, but {endpoint} {what}, which {backup} cannot have. Save them with "
        "`ETCDCTL_API=2 etcdctl backup`, and pass --allow-missing-v2. Or save a full snapshot of etcdkit 2.0 or later; "
        "with v2 authentication, that needs v3 authentication, too"
    )
    return MissingV2(text, is_certain=bool(has_content))


class _Member:
    """The questions to one member."""

    def __init__(self, access: ClusterAccess, endpoint: str) -> None:
        self._endpoint = endpoint
        self._context = access.ssl_context()

    def has_content(self) -> bool | None:
        """Return whether it serves v2 keys or has v2 authentication; None if that cannot be known."""
        listing = self._get(KEYS_PATH)
        if listing.status == HTTPStatus.NOT_FOUND:
            return False
        if in_use := parse_metrics(self._get("/metrics").body).get(IN_USE_METRIC):
            return any(in_use.values())
        if lists_keys(listing) or json.loads(self._get("/v2/auth/enable").body).get("enabled"):
            return True
        return listing.status == HTTPStatus.OK and self._has_hidden_keys(int(listing.headers["x-etcd-index"]))

    def _has_hidden_keys(self, last_index: int) -> bool | None:
        until = monotonic() + ANSWER_SECONDS
        for name in self._list_changed_names(last_index):
            if name.startswith("_") and self._get(KEYS_PATH + quote(name)).status == HTTPStatus.OK:
                return True
            if last_index > EVENTS_KEPT or monotonic() > until:
                return None
        return False

    def _list_changed_names(self, last_index: int) -> Iterator[str]:
        """Yield the top-level name of each kept event's key. Changes of members use up indexes, too."""
        index = max(last_index - EVENTS_KEPT, 0)
        while index < last_index:
            try:
                answer = self._get(f"{KEYS_PATH}?wait=true&recursive=true&waitIndex={index + 1}", EVENT_SECONDS)
            except TimeoutError:
                return
            if answer.status != HTTPStatus.OK:  # A write has pushed this event out meanwhile.
                yield ""
                return
            node = json.loads(answer.body)["node"]
            index = node["modifiedIndex"]
            yield node["key"].split("/")[1]

    def _get(self, path: str, seconds: float = ANSWER_SECONDS) -> HttpAnswer:
        return fetch_page(self._endpoint, path, self._context, seconds=seconds)


def lists_keys(answer: HttpAnswer) -> bool:
    """Return whether the answer for KEYS_PATH has keys."""
    try:
        return answer.status == HTTPStatus.OK and bool(json.loads(answer.body)["node"].get("nodes"))
    except ValueError, LookupError, TypeError, AttributeError:
        return False  # A proxy, or another program that is no v2 API.
