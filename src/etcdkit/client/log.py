"""Writes to the logger `etcdkit.client`, which is silent until the program configures logging.

WARNING: an endpoint begins to fail. INFO: it is back, or a call is repeated. Keys and values are never logged.
"""

from __future__ import annotations

from functools import cache
from typing import TYPE_CHECKING

if TYPE_CHECKING:
    import logging

    from etcdkit.base.errors import EtcdError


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


def log_retry(path: bytes, error: EtcdError) -> None:
    logger().info("repeating %s after: %s", path.rpartition(b"/")[2].decode(), error.reason or error.text)
