"""A logger whose lines a test reads."""

import logging

from etcdkit.base.log import LineHandler, parse_level
from etcdkit.base.log.output import LogPipe, Output


def logger_to(output: Output, level: str = "info") -> logging.Logger:
    """Return a logger that writes to one given output."""
    logger = logging.Logger("", parse_level(level))
    logger.addHandler(LineHandler(LogPipe([output])))
    return logger
