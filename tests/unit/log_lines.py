"""Log lines of a test, kept as the server would write them.

lines = Lines()
log = logger_with(lines)
...
assert lines.lines == [{"level": "info", "msg": "..."}]
"""

import json
import logging
from typing import Any

from etcdkit.base.log import DEBUG, format_line


class Lines(logging.Handler):
    """Keeps log records in `lines`, without the time and the caller."""

    def __init__(self) -> None:
        super().__init__()
        self.lines: list[dict[str, Any]] = []

    def emit(self, record: logging.LogRecord) -> None:
        line = json.loads(format_line(record, record.getMessage()))
        self.lines.append({name: value for name, value in line.items() if name not in ("ts", "caller")})


def logger_with(lines: Lines) -> logging.Logger:
    log = logging.Logger("", DEBUG)
    log.addHandler(lines)
    return log
