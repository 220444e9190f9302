"""Applies v2 requests of the log: member attributes, the cluster version, and requests of v2 clients.

Upstream: server/etcdserver/apply_v2.go.
"""

import json
from typing import Final

from etcdkit.base.invariant import InvariantError
from etcdkit.base.loop.tracebacks import without_frames
from etcdkit.state.members import ClusterMembership
from etcdkit.state.mvcc.answer import Answer
from etcdkit.state.v2store import V2Error, V2Event, V2Store
from etcdkit.state.v2store.requests import RequestV2
from etcdkit.state.v2store.requests import apply_request as apply_keys_request

# The methods that members propose for v2 clients. 3.5 also proposes QGET for its own health check.
METHODS: Final = ("QGET", "PUT", "POST", "DELETE", "SYNC")

type Outcome = V2Event | V2Error | None


class V2Answer(Answer):
    """The answer to a v2 request. `outcome` is None for attributes, the cluster version, and SYNC."""

    __slots__ = ("outcome",)

    def __init__(self, revision: int, outcome: Outcome) -> None:
        super().__init__(revision, b"")
        self.outcome = outcome


def apply_request(v2store: V2Store, membership: ClusterMembership, request: RequestV2, *, mirror: bool) -> Outcome:
    """Apply a v2 request. A client's mistake is returned as a V2Error, the same one on every member."""
    path, value = request.path, request.value
    if request.method in METHODS and not path.startswith("/0/"):
        try:
            return apply_keys_request(v2store, request)
        except V2Error as error:
            return without_frames(error)
    if request.method == "PUT" and path.startswith("/0/members/") and path.endswith("/attributes"):
        attributes = json.loads(value)
        member_id = int(path.split("/")[3], 16)
        name, client_urls = attributes.get("name", ""), attributes.get("clientURLs") or ()
        membership.update_attributes(member_id, name, client_urls, mirror=mirror)
        membership.record_start(member_id, is_newer=False)
    elif request.method == "PUT" and path == "/0/version":
        membership.set_version(value, mirror=mirror)
    else:
        raise InvariantError(f"v2 request {request.method!r} {path!r} is none that a 3.5 member makes")
    return None
