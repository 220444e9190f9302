"""The state of one watch. Inputs: responses, silences and lost streams. Outputs: `updates`.

Rules
  * A new stream begins at `next_revision`, so no event is lost or delivered twice. Fragments are joined.
  * A supervised watch notices a member that hangs. After a silence it asks for its progress. Upstream does not answer
    that before the first write, so a health check decides. Members allow HTTP/2 pings only every 5 s.
  * Before 3.5.13, etcd may answer a progress request ahead of events. So such an answer counts only when the next one
    follows without an event between them.
  * If a new stream of a supervised watch is behind, a linearizable read tells a slow member from a restored cluster.
    A restore to a later revision cannot be seen, so recipes read their keys again after RECONNECTED.

Upstream: client/v3/watch.go.
"""

from collections import deque
from enum import Enum
from math import inf
from typing import Final, NamedTuple

from etcdkit.base.errors import Compacted, EtcdError, InvalidAuthToken, PermissionDenied
from etcdkit.client.core.attempts import TOKENS_MAX, WATCH, Attempts
from etcdkit.client.core.failure import NEEDS_LOGIN, classify, find_class, status_text, timeout_error
from etcdkit.client.core.watch_cancel import cancel_text
from etcdkit.client.errors import Restored
from etcdkit.pb import rpc_pb2 as rpc

Phase = Enum("Phase", "CONNECTING OPEN PROBING CHECKING VERIFYING CLOSED")
Input = Enum("Input", "CONFIRMED BEHIND ANSWER SILENCE LOST")
Output = Enum("Output", "EVENTS PROGRESS DISCONNECTED RECONNECTED ENDED")

# Other inputs leave the phase as it is. `close` leads from each phase to CLOSED.
TRANSITIONS: Final = frozendict(
    {
        Phase.CONNECTING: {Input.CONFIRMED: Phase.OPEN, Input.BEHIND: Phase.VERIFYING},
        Phase.OPEN: {Input.SILENCE: Phase.PROBING, Input.LOST: Phase.CONNECTING},
        Phase.PROBING: {Input.ANSWER: Phase.OPEN, Input.SILENCE: Phase.CHECKING, Input.LOST: Phase.CONNECTING},
        Phase.CHECKING: {Input.ANSWER: Phase.OPEN, Input.LOST: Phase.CONNECTING},
        Phase.VERIFYING: {Input.CONFIRMED: Phase.OPEN, Input.LOST: Phase.CONNECTING},
    }
)
# How long a supervised watch waits in each phase. Where the table has no next phase, a silence ends the stream.
SILENCE_SECONDS: Final = frozendict({Phase.CONNECTING: 2.0, Phase.OPEN: 2.0, Phase.PROBING: 0.5, Phase.CHECKING: 1.5})
PATIENCE_FACTOR_MAX: Final = 32
# The watch id in the answer to a progress request.
WHOLE_STREAM: Final = -1


class Update(NamedTuple):
    kind: Output
    response: rpc.WatchResponse = rpc.WatchResponse()
    error: EtcdError | None = None  # the cause of DISCONNECTED, and of ENDED unless the user has closed the watch


class WatchState:
    """Invariant: every event with a revision below `next_revision` was put into `updates` (when next_revision > 0)."""

    def __init__(self, request: rpc.WatchCreateRequest, endpoints: int = 1, *, can_log_in: bool = False) -> None:
        self.key = request.key
        self.next_revision = request.start_revision
        self.updates: deque[Update] = deque()
        self.attempts = Attempts(WATCH, endpoints, None, can_log_in=can_log_in)
        self.due = inf  # when to call `note_silence`
        self.is_created = False  # a member has confirmed it: whatever happens from now on is seen
        self.canceled = False  # apart from `_phase`, so that no transition undoes the `close` of another thread
        self.error: EtcdError | None = None  # why the cluster has ended it
        self._first_revision = request.start_revision
        self._phase = Phase.CONNECTING
        self._request = request
        self._fragments: rpc.WatchResponse | None = None
        self.newest: rpc.ResponseHeader | None = None  # None: it is not supervised
        self._was_lost = False
        # Doubles with each stream that was given up for its silence: a slow member, or a slow link, gets its time.
        self._patience_factor = 1
        self._progress = 0  # the revision in the last response, if that was an answer to a progress request

    @property
    def phase(self) -> Phase:
        return Phase.CLOSED if self.canceled else self._phase

    def supervise(self, after: rpc.ResponseHeader) -> None:
        self.newest = after
        self._request.progress_notify = True

    def close(self) -> None:
        self.canceled = True

    def request_after(self, revision: int) -> rpc.WatchCreateRequest:
        """Return the request of a watch that replaces this one after that revision; 0: from its start."""
        request = rpc.WatchCreateRequest()
        request.CopyFrom(self._request)
        request.start_revision = revision + 1 if revision else self._first_revision
        return request

    def create_request(self, now: float) -> rpc.WatchRequest:
        """Return the first request for a new stream; fragments received so far are dropped."""
        self._fragments, self._progress = None, 0
        self._set_timer(now)
        request = rpc.WatchRequest(create_request=self._request)
        request.create_request.start_revision = self.next_revision
        return request

    def note_response(self, response: rpc.WatchResponse, now: float) -> None:
        """Raise InvalidAuthToken for a refusal that a new token may mend."""
        if response.created and response.canceled and self._may_token_help(response.cancel_reason):
            raise InvalidAuthToken
        self.attempts.refusals = 0
        if response.canceled:
            self.error = cancel_error(response)
            self.updates.append(Update(Output.ENDED, response, self.error))
            self.close()
        elif response.created:
            self.is_created = True
            self._first_revision = self._first_revision or response.header.revision + 1
            self.next_revision = self.next_revision or self._first_revision
            if _is_other_history(response.header, self.newest):
                self._move(Input.BEHIND, now)
            else:
                self._confirm(response.header, now)
        else:
            self._patience_factor = 1
            self._move(Input.ANSWER, now)
            self._take(response)

    def note_silence(self, now: float, *, is_healthy: bool) -> None:
        """`is_healthy`: the health check of CHECKING was answered. Raise EtcdError to give the stream up."""
        if is_healthy or (self._phase is Phase.PROBING and self.attempts.endpoints == 1):  # no failover is possible
            self._move(Input.ANSWER, now)
        elif Input.SILENCE in TRANSITIONS[self._phase]:
            self._move(Input.SILENCE, now)
        else:
            self._patience_factor = min(2 * self._patience_factor, PATIENCE_FACTOR_MAX)
            raise timeout_error()

    def note_verified(self, header: rpc.ResponseHeader, now: float) -> None:
        """The read of VERIFYING was answered."""
        if not _is_other_history(header, self.newest):
            return self._confirm(header, now)
        restored = Restored()
        restored.revision = header.revision
        self.error = restored
        self.updates.append(Update(Output.ENDED, error=restored))
        self.close()

    def note_loss(self, error: EtcdError, now: float) -> None:
        """A stream has failed, or could not be opened."""
        if self._phase is not Phase.CONNECTING:
            self._was_lost = True
            self.updates.append(Update(Output.DISCONNECTED, error=error))
        self._move(Input.LOST, now)

    def _move(self, cause: Input, now: float) -> None:
        self._phase = TRANSITIONS[self._phase].get(cause, self._phase)
        self._set_timer(now)

    def _set_timer(self, now: float) -> None:
        if self.newest is not None:
            factor = 1 if Input.SILENCE in TRANSITIONS[self._phase] else self._patience_factor
            self.due = now + factor * SILENCE_SECONDS.get(self._phase, inf)

    def _may_token_help(self, reason: str) -> bool:
        if not self.attempts.can_log_in or self.attempts.refusals + 1 >= TOKENS_MAX:
            return False
        if find_class(status_text(reason)) is PermissionDenied:  # what older members say of a stale token
            return self.attempts.refusals == 0
        return classify(EtcdError(reason)) in NEEDS_LOGIN

    def _confirm(self, header: rpc.ResponseHeader, now: float) -> None:
        self._note_header(header)
        self._move(Input.CONFIRMED, now)
        if self._was_lost:
            self.updates.append(Update(Output.RECONNECTED))

    def _note_header(self, header: rpc.ResponseHeader) -> None:
        if self.newest is not None and header.revision >= self.newest.revision:
            self.newest = header

    def _take(self, response: rpc.WatchResponse) -> None:
        self._note_header(response.header)
        earlier, self._progress = self._progress, 0
        if self.newest is not None and response.watch_id == WHOLE_STREAM and not response.events:
            self._progress = response.header.revision
            self.next_revision = max(self.next_revision, earlier + 1)
            self.updates.append(Update(Output.PROGRESS, response))
        elif (whole := self._join(response)) is not None and whole.events:
            self.next_revision = whole.events[-1].kv.mod_revision + 1
            self.updates.append(Update(Output.EVENTS, whole))
        elif whole is not None:
            self.next_revision = max(self.next_revision, whole.header.revision + 1)
            self.updates.append(Update(Output.PROGRESS, whole))

    def _join(self, response: rpc.WatchResponse) -> rpc.WatchResponse | None:
        if self._fragments is not None:
            self._fragments.events.extend(response.events)
            self._fragments.header.CopyFrom(response.header)
            self._fragments.fragment = response.fragment
            response = self._fragments
        self._fragments = response if response.fragment else None
        return None if response.fragment else response


def _is_other_history(header: rpc.ResponseHeader, known: rpc.ResponseHeader | None) -> bool:
    """Return whether a response is behind an earlier one, or comes from another cluster. A proxy may send zeros."""
    if known is None:
        return False
    is_other_cluster = header.cluster_id != known.cluster_id and 0 not in (header.cluster_id, known.cluster_id)
    return is_other_cluster or 0 < header.revision < known.revision


def cancel_error(response: rpc.WatchResponse) -> EtcdError:
    """Return the error for a response that ends a watch."""
    if not response.compact_revision:
        text = cancel_text(response)
        return (find_class(text.partition(" desc = ")[2]) or EtcdError)(text)
    compacted = Compacted()
    compacted.revision = response.compact_revision
    return compacted
