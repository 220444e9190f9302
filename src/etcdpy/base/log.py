"""Forwards to `etcdkit.base.log`."""

import logging

from etcdkit.base.log import *  # noqa: F403
from etcdkit.base.log import LineHandler, parse_level
from etcdkit.base.log.output import LogPipe, Output
from etcdpy import _warn_moved

_warn_moved(__name__, "etcdkit.base.log")


def logger_to(output: Output, level: str = "info") -> logging.Logger:
    """Return a logger that writes to one given output. With etcdkit, give a member any `logging.Logger` instead."""
    logger = logging.Logger("", parse_level(level))
    logger.addHandler(LineHandler(LogPipe([output])))
    return logger
