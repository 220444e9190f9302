"""v2 requests over HTTP/1.1 to two members at once, and what of the answers must be equal.

Cluster ids, dates and times to live differ; so does the order of a directory's nodes, unless it was asked for.
"""

import http.client
import json
import re
from dataclasses import dataclass, field
from typing import Any, Final

from tests.support.patience import PATIENCE_SECONDS

COMPARED_FIELDS: Final = (
    "Allow",
    "Content-Type",
    "Location",
    "X-Content-Type-Options",
    "X-Etcd-Index",
    "X-Raft-Term",
    "Access-Control-Allow-Origin",
)
_TIMES: Final = re.compile(r'"expiration":"[^"]*"|"ttl":-?\d+')


@dataclass(frozen=True, kw_only=True)
class Call:
    """One request. `target` is escaped as it goes over the wire."""

    method: str
    target: str
    body: bytes = b""
    headers: dict[str, str] = field(default_factory=dict)

    @property
    def is_sorted(self) -> bool:
        return "sorted=true" in self.target


@dataclass(frozen=True)
class Reply:
    status: int
    fields: tuple[tuple[str, str | None], ...]
    body: str | list[Any]
    raft_index: int | None  # since the client began; None: not told


class V2Client:
    """One member; a connection is kept as long as the member keeps it."""

    def __init__(self, endpoint: str) -> None:
        self.endpoint = endpoint
        self._connection = http.client.HTTPConnection(endpoint, timeout=PATIENCE_SECONDS)
        # The health checks of 3.4 are entries of the log.
        self._first_raft_index = int(self._look()["X-Raft-Index"])

    def ask(self, call: Call) -> Reply:
        response = self.begin(call)
        return reply_of(response, response.read(), self._first_raft_index, is_sorted=call.is_sorted)

    def begin(self, call: Call) -> http.client.HTTPResponse:
        """Send a request; return when the head of its answer is here."""
        self._connection.request(call.method, call.target, body=call.body or None, headers=call.headers)
        return self._connection.getresponse()

    def index(self) -> int:
        """Return the store's index now."""
        return int(self._look()["X-Etcd-Index"])

    def _look(self) -> http.client.HTTPMessage:
        response = self.begin(Call(method="HEAD", target="/v2/keys/"))
        response.read()
        return response.headers

    def close(self) -> None:
        self._connection.close()


def ask_once(member, method, target, body=None):
    """Send one request to a member of a cluster; return status and body."""
    connection = http.client.HTTPConnection(member.endpoint, timeout=PATIENCE_SECONDS)
    try:
        connection.request(method, target, body, {"Content-Type": "application/json"} if body else {})
        response = connection.getresponse()
        return response.status, response.read().decode()
    finally:
        connection.close()


def reply_of(
    response: http.client.HTTPResponse, body: bytes, first_raft_index: int, *, is_sorted: bool = False
) -> Reply:
    """Return what is compared of an answer."""
    text = mask_times(body.decode())
    fields = [(name, response.headers.get(name)) for name in COMPARED_FIELDS]
    fields.append(("X-Etcd-Cluster-Id", "..." if "X-Etcd-Cluster-Id" in response.headers else None))
    shown = text if is_sorted or '"nodes"' not in text else [_in_order(json.loads(text, object_pairs_hook=list))]
    raft_index = response.headers.get("X-Raft-Index")
    return Reply(
        response.status, tuple(fields), shown, None if raft_index is None else int(raft_index) - first_raft_index
    )


def mask_times(text: str) -> str:
    return _TIMES.sub(lambda found: found[0].partition(":")[0] + ':"..."', text)


def _in_order(value: Any) -> Any:
    """Sort directories; an object is the list of its pairs, so that their order counts."""
    if isinstance(value, list):
        return [_in_order(item) for item in value]
    if isinstance(value, tuple):
        name, content = value
        return (name, sorted(map(_in_order, content), key=str) if name == "nodes" else _in_order(content))
    return value
