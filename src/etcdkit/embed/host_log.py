"""The logger of a member that runs inside another program: its records go the way of the program's own.

A member writes to the handlers of the logger that it is given, which is quick and enough for the loggers of `base.log`.
One from `logging.getLogger("app.etcd")` often has no handlers: its records go to those of `app` and of the root. So
such a logger is wrapped, and gets each record through `Logger.handle`, with its filters and its parents.

The fields of a record become part of the message, as JSON, because usual formatters show nothing else:

    published local member to cluster through raft {"local-member-id": "8e9e05c52164694d", ...}

They are also the record's attribute `fields`. The logger's level counts as it is when the member is made.
"""

import json
import logging

from etcdkit.base.log import FATAL


def member_logger(log: logging.Logger) -> logging.Logger:
    """Return a logger for a member whose records reach `log`: `log` itself if it is not part of `logging`'s tree."""
    if log.parent is None and log is not logging.getLogger():
        return log
    # Levels are compared by number, and NOTSET would mean all.
    wrapper = logging.Logger("", log.getEffectiveLevel() if not log.disabled else FATAL + 1)
    wrapper.addHandler(_ToHost(log))
    return wrapper


class _ToHost(logging.Handler):
    """Gives each record to the host's logger."""

    def __init__(self, host: logging.Logger) -> None:
        super().__init__()
        self._host = host

    def emit(self, record: logging.LogRecord) -> None:
        if not self._host.isEnabledFor(record.levelno):
            return
        record.name = f"{self._host.name}.{record.name}" if record.name else self._host.name
        fields: dict[str, object] = getattr(record, "fields", {})
        if fields:
            shown = {name.replace("_", "-"): value for name, value in fields.items()}
            record.msg = f"{record.msg} {json.dumps(shown, ensure_ascii=False, default=str)}"
        try:
            self._host.handle(record)
        except Exception:  # the host's handlers and filters must not stop the member
            self.handleError(record)
