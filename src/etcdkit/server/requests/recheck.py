"""Rechecks: a permission counts when data is read or a change is proposed, not when the request arrives.

The API gives a request its `Recheck`. Code that lets the request wait calls it afterwards, in the same turn in which it
acts. A change that the raft loop has may be applied at any time, so it is never refused; it is only not retried.

It is always a required argument, so that no caller can forget it. Ranges need none: `reads` checks their auth
revision when it reads the keys.
"""

from collections.abc import Callable

from etcdkit.base.errors import EtcdError, PermissionDenied, unexpected
from etcdkit.base.loop.isolation import report_failure
from etcdkit.base.loop.tracebacks import without_frames

# Raises EtcdError unless the request's client still has its permission.
type Recheck = Callable[[], None]


def always_permitted() -> None:
    """The recheck of the member's own requests."""


def never_permitted() -> None:
    """The recheck where no request is expected."""
    raise PermissionDenied


def find_refusal(recheck: Recheck) -> EtcdError | None:
    """Return the error of a recheck, for callers in which an exception would stop the member."""
    try:
        recheck()
    except EtcdError as error:
        return without_frames(error)
    except Exception as error:
        report_failure("a permission check", error)
        return unexpected(error)
    return None
