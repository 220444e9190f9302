"""The state of one watch: builds the request for a new stream, and decides which responses the user gets.

Rules
  * After a lost stream the watch continues at the same place: `create_request()` always contains the next revision, so
    no event is lost or delivered twice. Before the first event it repeats the user's own start revision; a watch that
    starts "now" keeps the revision at which the server created it.
  * The `created` response is not passed to the user, unless it also cancels the watch.
  * Fragments of one response are joined.
  * A supervised watch asks for its progress (`heartbeat`). Before 3.5.13, etcd may answer that ahead of events. So such
    an answer counts only when the next one follows without an event between them.

Upstream: client/v3/watch.go.
"""

from __future__ import annotations

from typing import Final

from etcdkit.base.errors import (
    DEADLINE_EXCEEDED,
    UNAUTHENTICATED,
    Compacted,
    EtcdError,
    InvalidAuthToken,
    PermissionDenied,
)
from etcdkit.client.rpc import errors, retry
from etcdkit.pb import rpc_pb2 as rpc

PROGRESS_REQUEST: Final = rpc.WatchRequest(progress_request=rpc.WatchProgressRequest()).SerializeToString()
# The watch id in the answer to it.
WHOLE_STREAM: Final = -1
PATIENCE_FACTOR_MAX: Final = 32


class WatchState:
    """Invariant: every event with a revision below `next_revision` was delivered (when next_revision > 0)."""

    def __init__(self, request: rpc.WatchCreateRequest) -> None:
        self._request = request
        self._fragments: rpc.WatchResponse | None = None
        self.next_revision = request.start_revision
        self.is_created = False  # the server watches: whatever happens from now on is seen
        self.canceled = False
        self.streams = 0  # how many were opened
        self.is_open = False  # the present stream is confirmed
        self.is_supervised = False
        self.resumes = True  # otherwise the loss of a confirmed stream is an error
        # Doubles with each stream that was given up for its silence: a slow member, or a slow link, gets its time.
        self.patience_factor = 1
        self.header = rpc.ResponseHeader()  # of the newest response of a supervised watch
        self.doubted: rpc.ResponseHeader | None = None  # the newest one before a stream that may have another history
        self._progress = 0  # the revision in the last response, if that was an answer to a progress request
        self._refusals = 0  # of tokens, in a row

    @property
    def key(self) -> bytes:
        return self._request.key

    def supervise(self, *, resumes: bool) -> None:
        """From now on, notice a member that hangs and a cluster that goes back. Empty responses reach the user."""
        self.is_supervised, self.resumes, self._request.progress_notify = True, resumes, True

    def note_loss(self, error: EtcdError, *, had_stream: bool, endpoints: int) -> bool:
        """A stream has failed, or could not be opened. Return whether another one may succeed."""
        is_silent = had_stream and error.code == DEADLINE_EXCEEDED
        if is_silent:
            self.patience_factor = min(2 * self.patience_factor, PATIENCE_FACTOR_MAX)
        self.is_open, self._progress = False, 0
        self._refusals += retry.is_stale_token(error)
        return is_silent or retry.may_resume(error, failures=self._refusals, endpoints=endpoints)

    def check_token(self, response: rpc.WatchResponse) -> None:
        """Raise InvalidAuthToken for a refusal that a new token may mend. Older members say "permission denied"."""
        if response.created and response.canceled and self._refusals + 1 < retry.TOKENS_MAX:
            text = response.cancel_reason.rpartition(" desc = ")[2]
            if retry.is_stale_token(EtcdError(text)) or (text == PermissionDenied.text and not self._refusals):
                raise InvalidAuthToken(code=UNAUTHENTICATED)
        self._refusals = 0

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
            self.is_created = self.is_open = True
            if self.next_revision == 0:
                self.next_revision = response.header.revision + 1
            return response if self.is_supervised and self._maybe_doubt(response.header) else None
        if self.is_supervised:
            self.patience_factor = 1
            self.header = response.header if response.header.revision >= self.header.revision else self.header
            earlier, self._progress = self._progress, 0
            if response.watch_id == WHOLE_STREAM and not response.events:
                self._progress = response.header.revision
                self.next_revision = max(self.next_revision, earlier + 1)
                return response
        whole = self._join(response)
        if whole is not None and whole.events:
            self.next_revision = whole.events[-1].kv.mod_revision + 1
        elif whole is not None and whole.header.revision >= self.next_revision:
            # A progress notification: all events up to its revision have been received.
            self.next_revision = whole.header.revision + 1
        return whole

    def _maybe_doubt(self, header: rpc.ResponseHeader) -> bool:
        """Compare the first header of a stream with the last one before. A lower revision may only be a slow member."""
        known, self.header = self.header, header
        if not is_other_history(header, known):
            return False
        self.doubted = self.doubted or known
        self.header = known
        return True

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


def is_other_history(header: rpc.ResponseHeader, known: rpc.ResponseHeader) -> bool:
    """Return whether a response is behind an earlier one, or comes from another cluster. A proxy may send zeros."""
    is_other_cluster = header.cluster_id != known.cluster_id and 0 not in (header.cluster_id, known.cluster_id)
    return is_other_cluster or 0 < header.revision < known.revision


def cancel_text(response: rpc.WatchResponse) -> str:
    """Return why a watch was cancelled, with the texts of etcd's client."""
    if response.compact_revision:
        return "etcdserver: mvcc: required revision has been compacted"
    return response.cancel_reason or "etcdserver: mvcc: required revision is a future revision"


def cancel_error(response: rpc.WatchResponse) -> EtcdError:
    """Return the error for a response that ends a watch."""
    if not response.compact_revision:
        text = cancel_text(response)
        return (errors.find_class(text.partition(" desc = ")[2]) or EtcdError)(text)
    compacted = Compacted()
    compacted.revision = response.compact_revision
    return compacted
