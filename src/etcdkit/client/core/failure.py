"""Classifies failed calls, for the clients, the dashboard and the proxy.

etcd's errors are recognized by their texts: one code has many meanings, and codes differ between versions.
"""

from enum import Enum, auto
from typing import Final

from etcdkit.base import errors as etcd
from etcdkit.base.errors import EtcdError
from etcdkit.client.errors import Closed, LeaseLost, NotSent, OutcomeUnknown, Unreachable
from etcdkit.transport.grpc.client_call import NEVER_SENT_TEXT, NO_TRAILERS_TEXT, RESET_TEXT

DEADLINE_TEXT: Final = "context deadline exceeded"
CANCELED_TEXT: Final = "context canceled"
RPC_PREFIX: Final = "rpc error: code = "
CLOSED_REASON: Final = "the client was closed"
# These come with the code Unknown.
_AUTH_TEXTS: Final = ("auth: authentication failed", "auth: permission denied")
_UNCLEAR_TEXTS: Final = (DEADLINE_TEXT, CANCELED_TEXT, RPC_PREFIX, "latest balancer error", "connection error")


class Failure(Enum):
    NOT_SENT = auto()
    NO_LEADER = auto()
    LEARNER = auto()
    UNAVAILABLE = auto()  # the member, its connection or the stream was lost
    INTERNAL = auto()  # for example, the response was cut off
    TIMED_OUT = auto()
    CANCELED = auto()  # by the member or a proxy
    STALE_TOKEN = auto()
    AUTH_CHANGED = auto()  # users or roles have changed since the login, or since the permission check
    RATE_LIMITED = auto()
    FINAL = auto()  # every member would refuse it again
    OTHER = auto()


NEEDS_LOGIN: Final = (Failure.STALE_TOKEN, Failure.AUTH_CHANGED)
NOT_SERVING: Final = (Failure.NOT_SENT, Failure.NO_LEADER, Failure.LEARNER, Failure.UNAVAILABLE)
# After these, other members are preferred for a while.
MEMBER_FAULTS: Final = (*NOT_SERVING, Failure.TIMED_OUT)

_BY_TEXT: Final = {
    NEVER_SENT_TEXT: Failure.NOT_SENT,
    "there is no address available": Failure.NOT_SENT,
    NO_TRAILERS_TEXT: Failure.UNAVAILABLE,
    etcd.NoLeader.text: Failure.NO_LEADER,
    etcd.NotSupportedForLearner.text: Failure.LEARNER,
    etcd.InvalidAuthToken.text: Failure.STALE_TOKEN,
    etcd.UserEmpty.text: Failure.STALE_TOKEN,  # authentication was enabled after the last login
    etcd.AuthOldRevision.text: Failure.AUTH_CHANGED,
    "etcdserver: revision in header is old": Failure.AUTH_CHANGED,  # etcd 3.5.1
    etcd.RequestTooManyRequests.text: Failure.RATE_LIMITED,
}
_CLASSES: Final = {kind.text: kind for kind in etcd.classes_with_text() if kind.__module__ == etcd.__name__}
_BY_CODE: Final = {
    etcd.UNAVAILABLE: Failure.UNAVAILABLE,
    etcd.INTERNAL: Failure.INTERNAL,
    etcd.DEADLINE_EXCEEDED: Failure.TIMED_OUT,
    etcd.CANCELED: Failure.CANCELED,
    etcd.INVALID_ARGUMENT: Failure.FINAL,
    etcd.PERMISSION_DENIED: Failure.FINAL,
    etcd.UNAUTHENTICATED: Failure.FINAL,
    etcd.UNIMPLEMENTED: Failure.FINAL,
}


def classify(error: EtcdError) -> Failure:
    """Return the kind of a gRPC status, or of the client's error for it."""
    if CLOSED_REASON in (error.reason, error.text) or isinstance(error, (Closed, LeaseLost)):
        return Failure.FINAL
    # Some methods of 3.5 begin their texts with "auth:".
    text = status_text(error.text).replace("auth:", "etcdserver:", 1)
    if text in _BY_TEXT:
        return _BY_TEXT[text]
    if error.is_unsent and error.code == etcd.UNAVAILABLE:
        return Failure.NOT_SENT
    if text.startswith(RESET_TEXT):  # a proxy may report a lost member with any code
        return Failure.UNAVAILABLE
    return _BY_CODE.get(error.code, Failure.OTHER)


def is_routine(error: EtcdError) -> bool:
    """Return whether the call only needs a new connection. That is no fault: nginx asks for one every 1,000 calls."""
    return error.is_unsent and error.text == NEVER_SENT_TEXT


def is_transient(error: EtcdError) -> bool:
    """Return whether a read or a watch may succeed later, without anything being changed."""
    return classify(error) in (*MEMBER_FAULTS, Failure.INTERNAL, Failure.CANCELED)


def is_outage(error: BaseException) -> bool:
    """Return whether the cluster failed, and not the program: background work waits for that to end.

    That includes a store that is full or has an alarm. A group of exceptions counts if all its members do.
    """
    if isinstance(error, BaseExceptionGroup):
        return all(is_outage(each) for each in error.exceptions)
    if not isinstance(error, EtcdError):
        return False
    is_refused_for_now = classify(error) in (Failure.RATE_LIMITED, Failure.AUTH_CHANGED)
    return is_transient(error) or is_refused_for_now or isinstance(error, (etcd.NoSpace, etcd.Corrupt))


def status_text(text: str) -> str:
    """Return the text without "rpc error: code = ... desc = "."""
    return text.rpartition(" desc = ")[2]


def timeout_error(reason: str = "") -> EtcdError:
    return with_reason(EtcdError(DEADLINE_TEXT, etcd.DEADLINE_EXCEEDED), reason)


def with_reason(error: EtcdError, reason: str) -> EtcdError:
    """Return the error, after noting what happened in plain words."""
    error.reason = error.reason or reason
    return error


def find_class(text: str) -> type[EtcdError] | None:
    """Return the class with this text: clients recognize etcd's errors by their text.

    A member in the same process has classes of its own, which no client knows.
    """
    return _CLASSES.get(text)


def explain(error: EtcdError, *, is_write: bool = False) -> EtcdError:
    """Return an error that names endpoint and cause, instead of gRPC's words."""
    if isinstance(error, Unreachable):
        return error
    is_broken_off = error.code in (etcd.UNAVAILABLE, etcd.INTERNAL) and error.text.startswith(RPC_PREFIX)
    if not (is_broken_off or (error.reason and error.text.startswith(_UNCLEAR_TEXTS))):
        return _with_base_class(error, is_write=is_write) if type(error) is EtcdError else error
    cause = error.reason or error.text
    if is_write and not error.is_unsent:
        return OutcomeUnknown(f"{cause}; the write may have been carried out", error.code)
    return NotSent(cause, error.code)


def _with_base_class(error: EtcdError, *, is_write: bool) -> EtcdError:
    """Give a status without one of etcd's fixed texts the class that callers decide on."""
    kind: type[EtcdError]
    is_auth = classify(error) in NEEDS_LOGIN or status_text(error.text).startswith(_AUTH_TEXTS)
    if error.code in (etcd.UNAUTHENTICATED, etcd.PERMISSION_DENIED) or is_auth:
        kind = etcd.AuthError
    elif error.code == etcd.INVALID_ARGUMENT or "received message larger than max" in error.text:
        kind = etcd.InvalidRequest
    elif is_write and not error.is_unsent and (is_transient(error) or error.code == etcd.UNKNOWN):
        kind = etcd.PossiblyApplied
    else:
        return error
    specific = kind(error.text, error.code)
    vars(specific).update(vars(error))
    return specific
