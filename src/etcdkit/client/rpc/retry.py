"""Retry rules of both clients and of etcdctl: which failed calls are repeated, and after which pause.

    failure                                       write   read   watch   keep-alive
    never sent                                    yes     yes    yes     yes
    UNAVAILABLE: member lost, no leader ...       no      yes    yes     yes
    ended without a status                        no      yes    yes     yes
    other INTERNAL                                no      no     yes     yes
    the member's own deadline or cancellation     no      yes    no      yes
    refused by a learner, with other endpoints    yes     yes    yes     yes
    too many requests, while there is time        yes     yes    no      yes
    users or roles changed after the check        yes     yes    a few   a few
    token expired, with a user                    once    once   a few   a few
    refused for good: permission, password ...    no      no     no      no
    anything else                                 no      no     no      yes

A write is repeated only if it was certainly not carried out. A quorum of the endpoints is tried before the first pause.

Unlike etcd's client, this one does not repeat a write that the member has cancelled (it may have been applied), goes on
with a watch whose member has no leader, and ends a keep-alive that is refused for good.

Upstream: client/v3/retry.go, retry_interceptor.go, isHaltErr in client.go, recvKeepAliveLoop in lease.go.
"""

from __future__ import annotations

from typing import Final

from etcdkit.base.errors import (
    CANCELED,
    DEADLINE_EXCEEDED,
    INTERNAL,
    INVALID_ARGUMENT,
    PERMISSION_DENIED,
    UNAUTHENTICATED,
    UNAVAILABLE,
    UNIMPLEMENTED,
    AuthOldRevision,
    EtcdError,
    InvalidAuthToken,
    NotSupportedForLearner,
    RequestTooManyRequests,
    UserEmpty,
)
from etcdkit.client.core.failure import CLOSED_REASON
from etcdkit.transport.grpc.client_call import NEVER_SENT_TEXT, NO_TRAILERS_TEXT

# As in etcd's client: after so many failures on so many endpoints, a call will not succeed.
ATTEMPTS_MAX: Final = 100
# If a stream is refused so often in a row, each time with a new token, other tokens will not help.
TOKENS_MAX: Final = 3
# A lease is renewed after a third of its TTL: two attempts may fail before it expires.
KEEP_ALIVES_PER_TTL: Final = 3
# As in etcd's client: the pauses before a lost stream is opened again.
WATCH_PAUSE_SECONDS: Final = 0.1
KEEP_ALIVE_PAUSE_SECONDS: Final = 0.5
# A member rounds the deadline of a call. If it reports one that is closer than this to the caller's, it is the same.
SAME_DEADLINE_SECONDS: Final = 0.1
# With less time left, the caller gets "too many requests" itself, and no timeout that hides the cause.
LIMITED_SECONDS_MIN: Final = 1.0
# Tools whose work may take long wait so long for a member's limits: 1 MB is paid for in this time at 2 kB a second.
LIMITED_SECONDS_MAX: Final = 600.0
# In addition to the time for which the member holds a refusal back.
LIMITED_PAUSE_SECONDS: Final = 0.1
PAUSE_SECONDS: Final = 0.025
PAUSE_JITTER_FRACTION: Final = 0.10
# The pauses between attempts to connect. gRPC's grow to two minutes, which is too long for who holds a lease.
RECONNECT_SECONDS_FIRST: Final = 1.0
RECONNECT_GROWTH: Final = 1.6
RECONNECT_SECONDS_MAX: Final = 2.0
# Errors of a write that was never sent.
NEVER_SENT_TEXTS: Final = ("there is no address available", NEVER_SENT_TEXT)
# The codes of refusals that every member would repeat.
_FINAL_CODES: Final = (INVALID_ARGUMENT, PERMISSION_DENIED, UNAUTHENTICATED, UNIMPLEMENTED)


def may_retry(
    error: EtcdError, *, repeatable: bool, attempts: int, endpoints: int = 1, seconds_left: float = 0.0
) -> bool:
    """Return whether to repeat a call that has failed `attempts` times, last with `error`."""
    if attempts >= ATTEMPTS_MAX or error.reason == CLOSED_REASON:
        return False
    if error.text == AuthOldRevision.text or (is_from_learner(error) and endpoints > 1):
        return True
    if error.text == RequestTooManyRequests.text:
        return seconds_left > LIMITED_SECONDS_MIN
    if error.code == UNAVAILABLE:
        return repeatable or error.text in NEVER_SENT_TEXTS
    if error.code in (CANCELED, DEADLINE_EXCEEDED):
        return repeatable and seconds_left > SAME_DEADLINE_SECONDS
    return repeatable and error.text == NO_TRAILERS_TEXT


def had_no_effect(error: EtcdError) -> bool:
    """Return whether an attempt was never sent, or was refused before the member could carry it out."""
    return error.is_unsent or error.text in NEVER_SENT_TEXTS or is_stale_token(error) or is_from_learner(error)


def may_resume(error: EtcdError, *, failures: int, endpoints: int = 1) -> bool:
    """Return whether a watch opens a new stream after `failures` refused tokens in a row."""
    if is_stale_token(error):
        return failures < TOKENS_MAX
    return error.code in (UNAVAILABLE, INTERNAL) or (is_from_learner(error) and endpoints > 1)


def may_renew_again(error: EtcdError, *, failures: int, endpoints: int = 1) -> bool:
    """Return whether a keep-alive opens a new stream after `failures` refused tokens in a row."""
    if is_stale_token(error) or is_from_learner(error):
        return may_resume(error, failures=failures, endpoints=endpoints)
    return error.code not in _FINAL_CODES and error.reason != CLOSED_REASON


def is_fault_of_member(error: EtcdError) -> bool:
    """Return whether other members should be preferred for a while."""
    return error.code in (UNAVAILABLE, DEADLINE_EXCEEDED) or error.text == NO_TRAILERS_TEXT or is_from_learner(error)


def is_from_learner(error: EtcdError) -> bool:
    """By its text: the code is UNAVAILABLE up to etcd 3.5, and FAILED_PRECONDITION from 3.6 on."""
    return error.text == NotSupportedForLearner.text


def is_stale_token(error: EtcdError) -> bool:
    """Return whether the call may succeed with a new token."""
    # "user name is empty": authentication was enabled after the client's last request for a token.
    # The Maintenance service of 3.5 begins these texts with "auth:".
    text = error.text.replace("auth:", "etcdserver:", 1)
    return text in (InvalidAuthToken.text, AuthOldRevision.text, UserEmpty.text)


def pause_seconds(*, attempts: int, endpoints: int, chance: float) -> float:
    """Return how long to wait before the next attempt. `chance` is a random number in [0, 1)."""
    quorum = endpoints // 2 + 1
    if attempts % quorum:
        return 0.0
    return PAUSE_SECONDS * (1 + PAUSE_JITTER_FRACTION * (2 * chance - 1))


def reconnect_seconds(rounds: int) -> float:
    """Return the pause in seconds after all endpoints have failed `rounds` times (first: 0)."""
    # Larger exponents would only overflow; the maximum is reached long before twenty.
    return min(RECONNECT_SECONDS_FIRST * RECONNECT_GROWTH ** min(rounds, 20), RECONNECT_SECONDS_MAX)
