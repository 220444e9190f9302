"""The state of one watch: builds the request for a new stream, and decides which responses the user gets.

Rules
  * After a lost stream the watch continues at the same place: `create_request()` always contains the next revision, so
    no event is lost or delivered twice. Before the first event it repeats the user's own start revision; a watch that
    starts "now" keeps the revision at which the server created it.
  * The `created` response is not passed to the user, unless it also cancels the watch.
  * Fragments of one response are joined.

Upstream: client/v3/watch.go.
"""

from __future__ import annotations

from etcdkit.pb import rpc_pb2 as rpc


class WatchState:
    """Invariant: every event with a revision below `next_revision` was delivered (when next_revision > 0)."""

    def __init__(self, request: rpc.WatchCreateRequest) -> None:
        self._request = request
        self._fragments: rpc.WatchResponse | None = None
        self.next_revision = request.start_revision
        self.is_created = False  # the server watches: whatever happens from now on is seen
        self.canceled = False
        self.streams = 0  # how many were opened

    def create_request(self) -> rpc.WatchRequest:
        """Return the first request for a new stream; fragments received so far are dropped."""
        self._fragments = None
        self.streams += 1
        request = rpc.WatchCreateRequest()
        request.CopyFrom(self._request)
        request.start_revision = self.next_revision
        return rpc.WatchRequest(create_request=request)

    def take(self, response: rpc.WatchResponse) -> rpc.WatchResponse | None:
        """Process a response of the server; return the response for the user, or None."""
        if response.canceled:
            self.canceled = True
            return response
        if response.created:
            self.is_created = True
            if self.next_revision == 0:
                self.next_revision = response.header.revision + 1
            return None
        whole = self._join(response)
        if whole is not None and whole.events:
            self.next_revision = whole.events[-1].kv.mod_revision + 1
        elif whole is not None and whole.header.revision >= self.next_revision:
            # A progress notification: all events up to its revision have been received.
            self.next_revision = whole.header.revision + 1
        return whole

    def _join(self, response: rpc.WatchResponse) -> rpc.WatchResponse | None:
        if self._fragments is not None:
            self._fragments.events.extend(response.events)
            self._fragments.header.CopyFrom(response.header)
            whole = self._fragments
        else:
            whole = response
        if response.fragment:
            self._fragments = whole
            return None
        self._fragments = None
        whole.fragment = False
        return whole


def cancel_text(response: rpc.WatchResponse) -> str:
    """Return why a watch was cancelled, with the texts of etcd's client."""
    if response.compact_revision:
        return "etcdserver: mvcc: required revision has been compacted"
    return response.cancel_reason or "etcdserver: mvcc: required revision is a future revision"
