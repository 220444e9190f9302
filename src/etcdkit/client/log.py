"""Writes to the logger `etcdkit.client`, which is silent until the program configures logging.

WARNING: an endpoint begins to fail. INFO: it is back, or a call is repeated. Keys and values are never logged.
"""

from functools import cache
from time import monotonic
from typing import TYPE_CHECKING, Final

from etcdkit.base.throttle import Throttle

if TYPE_CHECKING:
    import logging

    from etcdkit.base.errors import EtcdError

REMINDER_SECONDS: Final = 60.0


@cache
def logger() -> logging.Logger:
    import logging  # only after a failure: it takes a large part of a short run of etcdctl

    found = logging.getLogger("etcdkit.client")
    found.addHandler(logging.NullHandler())
    return found


def visible_logger(name: str) -> logging.Logger:
    """It has no handler, so `logging` writes its warnings to standard error until the program configures one."""
    import logging

    return logging.getLogger(name)


class Reminder:
    """Warns visibly of work that fails again and again: at once, and then once a minute."""

    def __init__(self, logger_name: str) -> None:
        self._logger_name = logger_name
        self._throttle = Throttle(REMINDER_SECONDS)

    def warn(self, text: str, *arguments: object) -> None:
        if self._throttle.allow(monotonic()):
            visible_logger(self._logger_name).warning(text, *arguments)


def log_retry(path: bytes, error: EtcdError) -> None:
    logger().info("repeating %s after: %s", path.rpartition(b"/")[2].decode(), error.reason or error.text)
