"""Isolation: work beside the change of state fails by itself.

Every member applies the same entries, and again after a restart. So if a log line, a metric, a signature or the
encoding of one answer could stop a member, one request would stop the cluster for good.

    with isolated("the log line about a slow read"): ...       or, before a function without a result: @isolated(...)

Hot paths use `try`, which costs nothing, and call `report_failure`.
"""

import asyncio
from contextlib import ContextDecorator

from etcdkit.base.invariant import InvariantError, StorageError


def is_fatal(error: BaseException) -> bool:
    """Return whether `error` says that the state is wrong, so that the member must stop."""
    return isinstance(error, InvariantError | StorageError)


def report_failure(work: str, error: Exception) -> None:
    """Give `error` to the event loop's handler, which logs it. Raise it again if it is fatal."""
    if is_fatal(error):
        raise error
    asyncio.get_running_loop().call_exception_handler({"message": f"{work} failed", "exception": error})


class isolated(ContextDecorator):
    """Reports an exception of the block, and continues after it."""

    def __init__(self, work: str) -> None:
        self._work = work

    def __enter__(self) -> None:
        return None

    def __exit__(self, kind: object, error: BaseException | None, traceback: object) -> bool:
        if not isinstance(error, Exception):
            return False
        report_failure(self._work, error)
        return True
